package runner

import (
	"os"
	"syscall"
)

// witness is an idle process in the command's process group. A signal to the group
// kills it, and so the guard learns of signals that it has not sent: Ctrl-C, or the
// SIGTERM of timeout(1). The command's status may not show them, because a script with
// a trap exits normally.
type witness struct {
	pid   int      // 0 if none runs
	input *os.File // the witness exits with status 0 when this is closed
	// failed is set if the witness can't run, as in an image without a shell. Such an
	// image has no scripts either.
	failed bool
}

// witnessScript turns SIGQUIT into a status, because that signal would dump a core.
const witnessScript = "trap 'exit 131' QUIT; read doozer_witness; exit 0"

// join starts the witness in a process group, unless it already runs.
func (w *witness) join(group int) {
	if w.pid != 0 || w.failed {
		return
	}
	r, input, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", witnessScript}, &syscall.ProcAttr{
		Files: []uintptr{r.Fd()},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pgid: group},
	})
	if err != nil {
		input.Close()
		w.failed = true
		return
	}
	w.pid = pid
	w.input = input
}

// ask makes the witness exit. It first acts on a signal that it has already got.
func (w *witness) ask() {
	w.input.Close()
	syscall.Kill(w.pid, syscall.SIGCONT)
}

// exited records the exit of the witness, and returns the signal that it has got, or 0.
func (w *witness) exited(e Exit) syscall.Signal {
	w.input.Close()
	w.pid = 0
	if e.Status > 128 {
		return syscall.Signal(e.Status - 128)
	}
	w.failed = e.Status != 0
	return 0
}
