package runner

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/internal/tty"
	"github.com/doozer-store/doozer/internal/sys/bootclock"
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
		// After each blocking read, Go's runtime would watch the thread for 10 ms, in 60 wake-ups.
		_ = syscall.SetNonblock(fd, true)
		pipes[i] = os.NewFile(uintptr(fd), name)
	}
	gp := &guardProcess{orders: make(chan order), reports: gob.NewEncoder(pipes[1])}
	go gp.read(pipes[0])
	return gp.run()
}

// guardProcess is the state of the guard process. The goroutine of run owns it.
type guardProcess struct {
	orders  chan order // closed when doozer has exited
	reports *gob.Encoder

	commandState // zero if no command runs
}

// phase is the progress of a command towards its end. It never decreases.
type phase int

const (
	// undisturbed means that the command has got no signal. It may leave programs behind.
	undisturbed phase = iota
	// signaled means that it has got a signal, or that its status reports one. With
	// Command.EndAfterFailure, any failure counts.
	signaled
	// askedToStop means that doozer has got SIGTERM or SIGINT, and has forwarded it.
	askedToStop
	// stopping means that the guard stops the command. In the end it kills the daemons too.
	stopping
	// released means that the Hold has also ended, so the guard waits only for the first process.
	released
)

// commandState is the state of one command. Its times are on bootclock.Now.
type commandState struct {
	start  *startOrder
	phase  phase
	pid    int // the command's first process
	group  int // its process group; 0 when that is empty, since another may then get its id
	output *outputCopier
	probe  signalProbe
	exit   *Exit // nil until the first process has exited
	// stoppedBy is the first signal that doozer has sent to stop the command, or 0.
	stoppedBy syscall.Signal
	terminal  terminal
	// gotCtrlC is set if the command has the terminal, and its group has got SIGINT. An order to
	// stop clears it, because a console or a REPL goes on after Ctrl-C.
	gotCtrlC bool

	// earlierPids holds the processes that previous commands have left behind.
	earlierPids []int
	// gotTerm holds the processes that have got SIGTERM. Many servers take a second one
	// for an order to skip their shutdown.
	gotTerm map[int]bool
	// workers holds the processes that a server had when it got SIGTERM. It is nil once the
	// whole group has got that.
	workers []int
	// interruptedPids holds the programs that the SIGINT which stops a server should end.
	interruptedPids []int
	// announced holds the processes that announceStop has reported.
	announced map[int]bool
	// deniedPid is the process that warnIfDenied has named, or 0.
	deniedPid int

	// deadline is the time by which the command must have ended, unless start.Forever is set.
	deadline time.Duration
	// lostAt is the time at which the deadline has stopped the command, or 0.
	lostAt time.Duration
	// killAt is the time of SIGKILL.
	killAt time.Duration
	// termAt is the time at which the programs that outlive the first process get SIGTERM.
	termAt time.Duration
	// warnAt is the time at which doozer names one of those programs.
	warnAt time.Duration
	// escalateAt is the time at which SIGTERM follows the SIGINT that stops a server, or 0.
	escalateAt time.Duration
	// termWorkersAt is the time at which the workers of a server without a grace get SIGTERM.
	termWorkersAt time.Duration
	// acceptBy is the time by which the latest recipients of SIGTERM must have unblocked it.
	acceptBy time.Duration
}

// enter advances the phase to at least p.
func (cs *commandState) enter(p phase) { cs.phase = max(cs.phase, p) }

// guardTick is the interval at which the guard looks at a command that starts or stops. On
// a system whose timers all stop while the machine sleeps, it also reads the clock that often.
const guardTick = 50 * time.Millisecond

// read forwards orders to run until doozer exits, which closes the pipe.
func (gp *guardProcess) read(r io.Reader) {
	defer close(gp.orders)
	dec := gob.NewDecoder(r)
	for {
		var o order
		if dec.Decode(&o) != nil {
			return
		}
		gp.orders <- o
	}
}

// run executes orders and watches the deadline. It returns when doozer has exited
// and no command runs.
func (gp *guardProcess) run() int {
	// The kernel kills the command when the thread that started it exits (Pdeathsig).
	runtime.LockOSThread()
	// Signals from a terminal or a service manager reach the command through
	// doozer. The guard must outlive the command, so it does not exit. It forwards
	// only SIGTERM.
	received, _ := Signals(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	childChanged := make(chan os.Signal, 1)
	signal.Notify(childChanged, syscall.SIGCHLD)
	adoptOrphans()
	tick := time.NewTicker(guardTick)
	defer tick.Stop()
	alarm := bootclock.NewAlarm(guardTick)
	defer alarm.Close()
	orders := gp.orders
	for orders != nil || gp.pid != 0 {
		ticks := tick.C
		if gp.isIdle() {
			ticks = nil
		}
		if at := gp.wakeAt(bootclock.Now()); ticks == nil && at != never {
			alarm.Set(at)
		}
		select {
		case o, ok := <-orders:
			if o.Start != nil {
				tick.Reset(guardTick)
			}
			if ok {
				gp.execute(o)
				break
			}
			// doozer has exited, so the deadline is no longer extended. The lock is
			// held until then, which leaves time to send SIGTERM first.
			orders = nil
			if gp.pid != 0 {
				gp.stop(cli.ChildGrace)
			}
		case sig := <-received:
			gp.receive(sig)
		case <-childChanged:
			// systemd sends SIGTERM to all processes at once. An exit that follows is a stop.
			for len(received) > 0 {
				gp.receive(<-received)
			}
			gp.reap()
		case <-alarm.Rings():
		case <-ticks:
			if gp.lacksProbe() {
				gp.probe.join(gp.pid) // not at the start, so that a short command needs none
			}
		}
		if gp.pid != 0 {
			gp.advance(bootclock.Now())
		}
	}
	return cli.StatusDone
}

// isIdle reports whether only an event or the time of wakeAt can give the guard work. A server
// may run for months, and should cost no processor time.
func (gp *guardProcess) isIdle() bool {
	isEnding := gp.exit != nil || gp.phase >= stopping || len(gp.workers) > 0
	return !isEnding && !gp.lacksProbe()
}

// lacksProbe reports whether a command runs that needs a signalProbe, and has none.
func (gp *guardProcess) lacksProbe() bool {
	needsOne := gp.pid != 0 && gp.exit == nil && gp.phase < askedToStop
	return needsOne && gp.probe.pid == 0 && !gp.probe.cannotRun
}

// wakeAt returns the time at which an idle guard must call advance.
func (gp *guardProcess) wakeAt(now time.Duration) time.Duration {
	at := never
	if gp.pid != 0 && !gp.start.Forever {
		at = gp.deadline - gp.start.Term
	}
	if gp.pid != 0 && gp.terminal.isOpen {
		at = min(at, now+terminalCheck)
	}
	return at
}

// receive handles a signal that the guard itself has got.
func (gp *guardProcess) receive(sig os.Signal) {
	if sig == syscall.SIGTERM && gp.pid != 0 {
		gp.signal(syscall.SIGTERM)
	}
}

// execute executes one order.
func (gp *guardProcess) execute(o order) {
	if gp.pid == 0 {
		if o.Start != nil {
			gp.begin(o)
		}
		return
	}
	gp.deadline = max(gp.deadline, o.Deadline)
	if o.Signal != 0 {
		gp.signal(syscall.Signal(o.Signal))
	}
	if o.Interrupt {
		gp.interrupt()
	}
	if o.Stop {
		gp.gotCtrlC = false
		gp.stop(gp.start.Grace)
	}
	if o.Lost || o.Released && gp.phase < stopping {
		now := bootclock.Now()
		gp.deadline = min(gp.deadline, now+gp.start.Term)
		gp.checkDeadline(now)
	}
	if o.Released {
		gp.enter(released)
	}
}

// begin starts the command of an order, and reports the result.
func (gp *guardProcess) begin(o order) {
	gp.commandState = commandState{
		start: o.Start, deadline: o.Deadline, killAt: never, termWorkersAt: never,
		terminal:    terminal{isOpen: tty.IsOpen()},
		earlierPids: children(), gotTerm: map[int]bool{}, announced: map[int]bool{},
	}
	if err := gp.spawn(); err != nil {
		_ = gp.reports.Encode(report{Error: err.Error()})
		return
	}
	_ = gp.reports.Encode(report{Pid: gp.pid})
}

// spawn starts the command.
func (gp *guardProcess) spawn() (err error) {
	s := gp.start
	cmd := &exec.Cmd{Path: s.Path, Args: s.Args, Env: s.Env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: s.Foreground} // Ctty 0 is stdin
	killWithParent(cmd.SysProcAttr)
	if s.HasInput {
		cmd.Stdin = bytes.NewReader(s.Input)
	}
	gp.output, err = newOutputCopier(cmd, s.OutputTail)
	if err != nil {
		return err
	}
	err = cmd.Start()
	gp.output.closeCommandEnds()
	if errors.Is(err, syscall.ENOEXEC) {
		return fmt.Errorf("%w: a script needs a first line like #!/bin/sh", err)
	}
	if err != nil {
		return err
	}
	gp.pid = cmd.Process.Pid
	gp.group = gp.pid
	return nil
}

// reap collects all children that have exited. If a foreground command is stopped from
// the terminal, reap continues it: doozer itself keeps running, so the shell would not
// notice the stop, and the lock would be lost.
func (gp *guardProcess) reap() {
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, unix.WNOHANG|unix.WUNTRACED, nil)
		switch {
		case err == unix.EINTR:
		case pid <= 0:
			return
		case ws.Stopped():
			if gp.pid != 0 && gp.start.Foreground && ws.StopSignal() == unix.SIGTSTP {
				gp.signalGroup(syscall.SIGCONT)
				syscall.Kill(pid, syscall.SIGCONT) // the terminal may belong to a job of the command
			}
		case pid == gp.probe.pid:
			if sig := gp.probe.noteExit(exitOf(ws)); sig != 0 {
				gp.gotCtrlC = gp.gotCtrlC || sig == syscall.SIGINT && gp.start.Foreground
				gp.noteSignal(sig)
			}
		case pid == gp.pid && gp.exit == nil:
			gp.noteExit(exitOf(ws), bootclock.Now())
		}
	}
}

// advance sends the signals that are due at now, and reports the end of the command.
func (gp *guardProcess) advance(now time.Duration) {
	gp.terminal.check(now)
	gp.checkDeadline(now) // also after an exit: doozer kills the command if the guard is late
	if gp.phase >= stopping && now >= gp.killAt {
		gp.kill()
	}
	if gp.exit != nil && gp.probe.pid != 0 {
		gp.probe.askToExit()
		return
	}
	gp.advanceServer(now)
	if gp.exit == nil || gp.escalateAt != 0 {
		return
	}
	if syscall.Kill(-gp.pid, 0) == syscall.ESRCH {
		gp.group = 0
	}
	if pids := gp.remaining(now); len(pids) > 0 {
		gp.stopPrograms(pids, now)
		return
	}
	gp.reportExit()
}

// checkDeadline stops the command if its deadline is near.
func (gp *guardProcess) checkDeadline(now time.Duration) {
	if gp.start.Forever {
		return
	}
	if gp.lostAt == 0 && now >= gp.deadline-gp.start.Term {
		gp.lostAt = now
		gp.stop(max(gp.grace(), gp.start.Term)) // a late heartbeat may still extend the deadline
	}
	if now >= gp.deadline-gp.start.Kill {
		gp.killAt = min(gp.killAt, now)
	}
}

// stop sends SIGTERM, unless it has done so before. SIGKILL follows within grace.
func (gp *guardProcess) stop(grace time.Duration) {
	gp.killAt = min(gp.killAt, bootclock.Now()+grace)
	if gp.phase < stopping {
		gp.enter(stopping)
		gp.signal(syscall.SIGTERM)
	}
}

// kill kills the command's process group and its orphans. advance repeats it until the
// command has ended.
func (gp *guardProcess) kill() {
	gp.signalGroup(syscall.SIGKILL)
	for _, pid := range children() {
		if !slices.Contains(gp.earlierPids, pid) {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	gp.warnIfDenied()
}

// signal sends sig to the command. A signal that asks it to stop goes to its process group. Any
// other goes only to the first process, because it would kill or suspend the workers of many
// servers.
func (gp *guardProcess) signal(sig syscall.Signal) {
	if sig == syscall.SIGTERM || sig == syscall.SIGINT {
		gp.enter(askedToStop)
		gp.stoppedBy = cmp.Or(gp.stoppedBy, sig)
	}
	isHangup := sig == syscall.SIGHUP && gp.terminal.hasHungUp(bootclock.Now())
	switch {
	case sig == syscall.SIGTERM && gp.start.IsServer && gp.lostAt == 0:
		gp.termServer()
	case isHangup || slices.Contains(stopSignals, sig):
		gp.noteSignal(sig) // first, because a trap may start a program at once
		gp.signalGroup(sig)
	default:
		if sig != syscall.SIGWINCH { // docker run passes it on when its window has a new size
			gp.noteSignal(sig)
		}
		if gp.exit == nil {
			sendSignal(gp.pid, sig)
		}
	}
	gp.warnIfDenied()
}

var stopSignals = []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT}

// noteSignal records that the command gets sig.
func (gp *guardProcess) noteSignal(sig syscall.Signal) {
	gp.enter(signaled)
	if sig == syscall.SIGTERM && (!gp.gotTerm[gp.pid] || gp.workers != nil) {
		gp.workers = nil
		gp.noteTerm(gp.pid)
	}
}

func (gp *guardProcess) signalGroup(sig syscall.Signal) {
	if gp.group != 0 {
		sendSignal(-gp.group, sig)
	}
}

// reportExit reports that the command has ended. If the guard stopped the command,
// or the command is Clean, it first kills all remaining processes of the command,
// inside and outside the process group.
func (gp *guardProcess) reportExit() {
	if gp.start.Clean {
		gp.announceStop(gp.leftBehind())
	}
	if gp.phase >= stopping || gp.start.Clean {
		gp.enter(stopping)
		gp.kill()
		endDescendants(gp.earlierPids)
	}
	e := *gp.exit
	e.Lost = gp.lostAt != 0
	e.Interrupted = gp.gotCtrlC
	e.Output = gp.output.tail()
	_ = gp.reports.Encode(report{Ended: true, Exit: e})
	gp.commandState = commandState{}
}
