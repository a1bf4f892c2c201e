package runner

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// The guard ticks only while a command starts or stops. Otherwise it sleeps until wakeAt.
func TestWakeAt(t *testing.T) {
	const now, ticks = time.Hour, 0
	for name, c := range map[string]struct {
		change func(*commandState)
		want   time.Duration
	}{
		"no command":           {func(cs *commandState) { *cs = commandState{} }, never},
		"a deadline":           {func(*commandState) {}, now + 55*time.Second},
		"no deadline":          {func(cs *commandState) { cs.start.Forever = true }, never},
		"a terminal":           {func(cs *commandState) { cs.terminal.isOpen = true }, now + terminalCheck},
		"a terminal, too late": {func(cs *commandState) { cs.terminal.isOpen, cs.deadline = true, now }, now - 5*time.Second},
		"no probe yet":         {func(cs *commandState) { cs.probe.pid = 0 }, ticks},
		"no shell":             {func(cs *commandState) { cs.probe = signalProbe{cannotRun: true} }, now + 55*time.Second},
		"a survived SIGINT":    {func(cs *commandState) { cs.phase, cs.probe.pid = askedToStop, 0 }, now + 55*time.Second},
		"workers to stop":      {func(cs *commandState) { cs.phase, cs.workers = askedToStop, []int{3} }, ticks},
		"a grace":              {func(cs *commandState) { cs.phase = stopping }, ticks},
		"remaining programs":   {func(cs *commandState) { cs.exit = &Exit{} }, ticks},
	} {
		gp := &guardProcess{start: &startOrder{Term: 5 * time.Second}, pid: 1, probe: signalProbe{pid: 2}, deadline: now + time.Minute}
		c.change(&gp.commandState)
		var got time.Duration
		if gp.isIdle() {
			got = gp.wakeAt(now)
		}
		if got != c.want {
			t.Errorf("%s: wakes at %v, want %v", name, got, c.want)
		}
	}
}

// If doozer is suspended, a guard that sleeps still sends SIGTERM before the deadline.
func TestDoozerSuspended(t *testing.T) {
	t.Parallel()
	g, _, _ := start(t)
	exit, err := g.Run(Job{
		Command: shell(t, "exec sleep 1000"), Hold: rollingHold(5500 * time.Millisecond), TTL: time.Hour,
		Started: func(pid int) {
			poll.Until(t, "the command is stopped", func() bool { return syscall.Kill(pid, 0) != nil })
		},
	})
	if err != nil || !exit.Lost || exit.Signal != syscall.SIGTERM {
		t.Errorf("%+v, %v; want a loss and SIGTERM", exit, err)
	}
}

// endingHold is a Hold that lasts until its context is done.
type endingHold struct{ ctx context.Context }

func (h endingHold) Context() context.Context { return h.ctx }

func (h endingHold) Deadline() time.Duration {
	if h.ctx.Err() != nil {
		return 0
	}
	return bootclock.Now() + time.Hour
}

// The end of a Hold is a loss, unless the caller stops the command at the same time.
func TestHoldEnds(t *testing.T) {
	t.Parallel()
	g, _, _ := start(t)
	for i := range 10 { // Run may notice either event first
		ctx, end := context.WithCancel(t.Context())
		job := Job{Command: shell(t, "exec sleep 60"), Hold: endingHold{ctx}, TTL: time.Hour, Started: func(int) { end() }}
		if i > 0 {
			job.Stop = ctx.Done()
		}
		exit, err := g.Run(job)
		if err != nil || exit.Signal != syscall.SIGTERM || exit.Lost != (job.Stop == nil) {
			t.Fatalf("with Stop %t: %+v, %v", job.Stop != nil, exit, err)
		}
	}
}
