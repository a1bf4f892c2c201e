// Package archive has the verbs that copy files through time or between clusters.
// They are dump and load for text, revert for an earlier rev, and archive for
// continuous archiving.
//
// dump --follow prints a stream of steps (steps.go), which load applies to a copy
// (copy.go). Neither keeps state: after a restart, the stream begins with all files,
// and load writes the differences.
package archive
