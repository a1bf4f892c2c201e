package testbed

import "syscall"

// sysProcAttr makes the kernel kill a node when the process that started it exits.
// It also puts the node into a separate process group, so that Ctrl-C in the
// terminal doesn't reach it. The run handles the interrupt instead.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
