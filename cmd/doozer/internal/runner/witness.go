package runner

import (
	"os"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/session"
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
	// idleAt is the latest time at which the witness had certainly not got a signal.
	idleAt time.Duration
}

// witnessScript turns SIGQUIT into a status, because that signal would dump a core.
const witnessScript = "trap 'exit 131' QUIT; read doozer_witness; exit 0"

// join starts the witness in a process group, unless it already runs. Group 0 is a new
// one in the foreground of the terminal.
func (w *witness) join(group int) {
	if w.pid != 0 || w.failed {
		return
	}
	r, input, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	w.idleAt = session.BootTime()
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", witnessScript}, &syscall.ProcAttr{
		Files: []uintptr{r.Fd()},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pgid: group, Foreground: group == 0},
	})
	if err != nil {
		input.Close()
		w.failed = true
		return
	}
	w.pid = pid
	w.input = input
}

// check advances idleAt. A signal wakes the witness at once, but on a busy machine, a trap
// may run long before the witness exits.
func (w *witness) check() {
	now := session.BootTime()
	if w.pid != 0 && sleeps(w.pid) {
		w.idleAt = now
	}
}

// ask makes the witness exit. It first acts on a signal that it has already got.
func (w *witness) ask() {
	if w.pid != 0 {
		w.input.Close()
		syscall.Kill(w.pid, syscall.SIGCONT)
	}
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

// dismiss ends the witness before a signal that the guard sends itself.
func (w *witness) dismiss() {
	if w.pid != 0 {
		syscall.Kill(w.pid, syscall.SIGKILL)
		w.exited(Exit{})
	}
}
