//go:build !linux

package runner

import (
	"os"
	"syscall"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

func ownProgram() string {
	path, err := os.Executable()
	if err != nil {
		return os.Args[0]
	}
	return path
}

func adoptOrphans() {}
func lockThread()   {}

// childAttr gives the command its own process group. Only on Linux does the kernel
// kill the command when the guard is killed.
func childAttr(bool) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func reap(pid int, _ bool) Exit {
	for {
		var ws syscall.WaitStatus
		_, err := syscall.Wait4(pid, &ws, 0, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return Exit{Status: cli.StatusError}
		case ws.Signaled():
			return Exit{Status: 128 + int(ws.Signal()), Signal: ws.Signal()}
		case ws.Exited():
			return Exit{Status: ws.ExitStatus()}
		}
	}
}

func endDescendants([]int) {}
func children() []int      { return nil }
func foreground(any) bool  { return false }
func retakeTerminal(any)   {}
