package redistest

import "syscall"

// sysProcAttr makes the kernel kill a server when the test process exits. A server has
// its own process group, so that Kill reaches its child processes.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
