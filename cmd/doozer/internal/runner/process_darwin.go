package runner

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// macOS gives orphans to launchd. So the guard finds only the processes in the command's
// process group.

// zombie is SZOMB, the state of a process that has exited.
const zombie = 5

func orphans(group int) (pids []int) {
	members, _ := unix.SysctlKinfoProcSlice("kern.proc.pgrp", group)
	for _, m := range members {
		if m.Proc.P_stat != zombie {
			pids = append(pids, int(m.Proc.P_pid))
		}
	}
	return pids
}

func descendants(group int, _ []int) []int { return orphans(group) }

func ignores(pid int, sig syscall.Signal) bool {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	return err == nil && info.Proc.P_sigignore&(1<<(sig-1)) != 0
}

// readsNull can't find out, so a program that ignores Ctrl-C gets SIGTERM.
func readsNull(int) bool { return true }

func describe(pid int) string {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return fmt.Sprint("process ", pid)
	}
	return fmt.Sprintf("process %d (%s)", pid, unix.ByteSliceToString(info.Proc.P_comm[:]))
}
