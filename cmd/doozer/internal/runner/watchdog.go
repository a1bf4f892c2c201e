package runner

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// RunGuard is the main function of the guard process. guardArg describes its
// arguments. The command does not inherit the two descriptors.
func RunGuard(args []string) int {
	var pipes [2]*os.File
	for i, name := range []string{"orders", "reports"} {
		fd, err := strconv.Atoi(args[2+i])
		if err != nil {
			return cli.StatusUsage
		}
		syscall.CloseOnExec(fd)
		pipes[i] = os.NewFile(uintptr(fd), name)
	}
	w := &watchdog{orders: make(chan order), exits: make(chan Exit), reports: gob.NewEncoder(pipes[1])}
	go w.read(pipes[0])
	return w.run()
}

// watchdog is the state of the guard process. The goroutine of run owns it.
type watchdog struct {
	orders  chan order // closed when doozer has exited
	exits   chan Exit  // exits of the command
	reports *gob.Encoder

	start    *launch
	deadline time.Duration
	pid      int // process id and process group of the command; 0 if none runs
	// earlier holds the processes that previous commands have left behind.
	earlier []int
	// termed and killed report whether the command got SIGTERM or SIGKILL. lost is
	// set if the deadline was the reason. ending is set if doozer has requested the
	// stop or has exited; SIGKILL then follows at killAt.
	termed, killed, lost bool
	ending               bool
	killAt               time.Duration
}

// watchdogTick is the interval at which the watchdog checks the clock. A timer
// would not advance while the machine sleeps.
const watchdogTick = 50 * time.Millisecond

// read forwards orders to run until doozer exits, which closes the pipe.
func (w *watchdog) read(r io.Reader) {
	defer close(w.orders)
	dec := gob.NewDecoder(r)
	for {
		var o order
		if dec.Decode(&o) != nil {
			return
		}
		w.orders <- o
	}
}

// run executes orders and watches the deadline. It returns when doozer has exited
// and no command runs.
func (w *watchdog) run() int {
	// Signals from a terminal or a service manager reach the command through
	// doozer. The guard must outlive the command, so it does not exit. It forwards
	// only SIGTERM.
	passed, stop := Signals(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	defer stop()
	adoptOrphans()
	tick := time.NewTicker(watchdogTick)
	defer tick.Stop()
	orders := w.orders
	for {
		select {
		case o, ok := <-orders:
			switch {
			case ok:
				w.execute(o)
			case w.pid == 0:
				return cli.StatusDone
			default:
				// doozer has exited, so the deadline is no longer extended. The lock is
				// held until then, which leaves time to send SIGTERM first.
				orders = nil
				w.endWithin(cli.ChildGrace)
			}
		case sig := <-passed:
			if sig == syscall.SIGTERM {
				w.signal(syscall.SIGTERM)
			}
		case e := <-w.exits:
			w.checkDeadlines(session.BootTime()) // doozer kills the command if the guard is late
			w.reportExit(e)
			if orders == nil {
				return cli.StatusDone
			}
			w.reset()
		case <-tick.C:
		}
		w.checkDeadlines(session.BootTime())
	}
}

// execute executes one order.
func (w *watchdog) execute(o order) {
	w.deadline = max(w.deadline, o.Deadline)
	if o.Signal != 0 {
		w.signal(syscall.Signal(o.Signal))
	}
	if o.Stop && w.pid != 0 {
		w.endWithin(w.start.Grace)
	}
	if o.Lost && w.pid != 0 {
		w.deadline = min(w.deadline, session.BootTime()+w.start.Term)
	}
	if o.Start == nil || w.pid != 0 {
		return
	}
	w.start = o.Start
	w.deadline = o.Deadline
	w.earlier = children()
	started := make(chan notice)
	go w.spawn(started)
	r := <-started
	w.pid = r.Pid
	_ = w.reports.Encode(r)
}

// spawn starts the command and waits for it. It locks its thread, because the
// kernel kills the command when the thread that started it exits (Pdeathsig).
func (w *watchdog) spawn(started chan<- notice) {
	runtime.LockOSThread()
	s := w.start
	cmd := &exec.Cmd{Path: s.Path, Args: s.Args, Env: s.Env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: s.Foreground} // Ctty 0 is stdin
	killWithParent(cmd.SysProcAttr)
	if s.HasInput {
		cmd.Stdin = bytes.NewReader(s.Input)
	}
	out, err := newCopier(cmd, s.OutputTail)
	if err == nil {
		err = cmd.Start()
		out.started()
	}
	if err != nil {
		if errors.Is(err, syscall.ENOEXEC) {
			err = fmt.Errorf("%w: a script needs a first line like #!/bin/sh", err)
		}
		started <- notice{Error: err.Error()}
		return
	}
	started <- notice{Pid: cmd.Process.Pid}
	exit := reap(cmd.Process.Pid, s.Foreground)
	exit.Output = out.tail()
	w.exits <- exit
}

// endWithin sends SIGTERM immediately, and SIGKILL after grace or before the
// deadline, whichever is earlier.
func (w *watchdog) endWithin(grace time.Duration) {
	endBy := session.BootTime() + grace
	if !w.start.Forever {
		endBy = min(endBy, w.deadline-w.start.Kill)
	}
	if !w.ending || endBy < w.killAt {
		w.killAt = endBy
	}
	w.ending = true
	w.term()
}

// reset resets the watchdog for the next command.
func (w *watchdog) reset() {
	w.pid, w.killAt = 0, 0
	w.termed = false
	w.killed = false
	w.lost = false
	w.ending = false
}

// checkDeadlines sends the signals that are due at now.
func (w *watchdog) checkDeadlines(now time.Duration) {
	if w.pid == 0 {
		return
	}
	if w.ending && now >= w.killAt {
		w.kill()
	}
	if w.start.Forever {
		return
	}
	if !w.lost && now >= w.deadline-w.start.Term {
		w.lost = true
		w.term()
	}
	if w.lost && now >= w.deadline-w.start.Kill {
		w.kill()
	}
}

func (w *watchdog) term() {
	if !w.termed {
		w.termed = true
		w.signal(syscall.SIGTERM)
	}
}

// kill kills the command's process group. run repeats it until the command has
// exited.
func (w *watchdog) kill() {
	w.killed = true
	syscall.Kill(-w.pid, syscall.SIGKILL)
}

// signal sends sig to the command's process group. After SIGTERM it also sends
// SIGCONT, because a stopped process can't react to SIGTERM.
func (w *watchdog) signal(sig syscall.Signal) {
	if w.pid == 0 {
		return
	}
	syscall.Kill(-w.pid, sig)
	if sig == syscall.SIGTERM {
		syscall.Kill(-w.pid, syscall.SIGCONT)
	}
}

// reportExit reports that the command has exited. If the guard stopped the command,
// or the command is Clean, it first kills all remaining processes of the command,
// inside and outside the process group.
func (w *watchdog) reportExit(e Exit) {
	if w.termed || w.killed || w.start.Clean {
		syscall.Kill(-w.pid, syscall.SIGKILL)
		endDescendants(w.earlier)
	}
	e.Lost = w.lost
	_ = w.reports.Encode(notice{Ended: true, Exit: e})
}
