package testbed

import "github.com/doozer-store/doozer/drill/strace"

// ErrNoInject means that this machine can't inject faults into system calls.
var ErrNoInject = strace.ErrUnavailable

// Inject attaches strace to the running node and injects a fault into a system call
// until undo is called or the process exits. fault has the format of strace's
// --inject option, such as "fdatasync:error=EIO". If files are given, as absolute
// paths, only calls on them are affected. The error is ErrNoInject if strace is
// missing or can't attach. undo may be called more than once.
func (n *Node) Inject(fault string, files ...string) (undo func(), err error) {
	n.c.t.Helper()
	undo, err = strace.Inject(n.Pid(), fault, files...)
	if err != nil {
		return nil, err
	}
	n.c.t.Cleanup(undo)
	return undo, nil
}
