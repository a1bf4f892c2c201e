package strace

import "syscall"

// sysProcAttr ends strace with the process that started it, and keeps Ctrl-C from it.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
