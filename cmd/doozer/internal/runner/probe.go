package runner

import (
	"os"
	"syscall"
)

// signalProbe is an idle process in the command's process group. A signal to the group
// kills it, and so the guard learns of signals that it has not sent: Ctrl-C, or the
// SIGTERM of timeout(1). The command's status may not show them, because a script with
// a trap exits normally.
type signalProbe struct {
	pid   int      // 0 if none runs
	input *os.File // the probe exits with status 0 when this is closed
	// cannotRun is set if the probe can't run, as in an image without a shell. Such an
	// image has no scripts either.
	cannotRun bool
}

// probeScript turns SIGQUIT into a status, because that signal would dump a core. The name of its
// variable identifies the probe in a list of processes.
const probeScript = "trap 'exit 131' QUIT; read doozer_probe; exit 0"

// join starts the probe in a process group, unless it already runs.
func (p *signalProbe) join(group int) {
	if p.pid != 0 || p.cannotRun {
		return
	}
	r, input, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", probeScript}, &syscall.ProcAttr{
		Files: []uintptr{r.Fd()},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pgid: group},
	})
	if err != nil {
		input.Close()
		p.cannotRun = true
		return
	}
	p.pid = pid
	p.input = input
}

// askToExit makes the probe exit. It first acts on a signal that it has already got.
func (p *signalProbe) askToExit() {
	p.input.Close()
	syscall.Kill(p.pid, syscall.SIGCONT)
}

// noteExit records the exit of the probe, and returns the signal that it has got, or 0.
func (p *signalProbe) noteExit(e Exit) syscall.Signal {
	p.input.Close()
	p.pid = 0
	if e.Status > 128 {
		return syscall.Signal(e.Status - 128)
	}
	p.cannotRun = e.Status != 0
	return 0
}
