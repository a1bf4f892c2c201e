// Package route decides which node of a cluster serves a call.
//
// A [Target] is the cluster that the caller names. [Nodes] is the table of its addresses,
// and [Cluster] checks that every node belongs to it. A [Link] is the stream that a call
// uses. The caller reports what it observes there, and then gets another link.
//
// policy.go has the rules, and does no I/O. The goroutine of the [Router] shows it the
// state of the links, and carries out its decisions. Whatever may block runs as a task
// (search.go). A late call asks the policy on its own goroutine (late.go).
package route
