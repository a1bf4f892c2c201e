// Package audit records the callers that a node accepts or rejects.
// It is not meant for use outside doozer.
//
// Recorder counts rejections, logs them, combining equal ones into one line, and
// passes a Notice of each connection, first use of an identity and rejection to the
// node's audit log. It never blocks a caller.
package audit
