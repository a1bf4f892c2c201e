package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// callLimit is the timeout of a call. A call that exceeds it fails the workload.
const callLimit = 30 * time.Second

// caller makes one call after another. Only its own goroutine uses it, except
// callStart.
//
// The caller's own work is part of the measurement, because it shares the machine
// with the servers. So it creates no context, timer or value for a call, and reuses
// its buffer for keys. A watchdog checks all callers once a second instead.
type caller struct {
	ctx  context.Context // canceled if a call exceeds callLimit
	stop context.CancelCauseFunc
	conn conn
	seed rand.PCG
	rand rand.Rand // uses seed; next to it, so that a call touches few cache lines
	// callStart is the approximate start of the current call on the callers' clock,
	// or 0. The watchdog reads it.
	callStart    atomic.Int64
	lastReported int64    // callStart as last set by reportStart
	_            [64]byte // keeps the next caller, which another goroutine owns, off this cache line
}

// callerGroup has the callers of one measurement.
type callerGroup struct {
	runState
	// latency is shared, because a thousand histograms would evict the measured
	// code from the processors' caches.
	latency  *histogram
	list     []*caller
	base     time.Time // zero of the callers' clock
	active   sync.WaitGroup
	watching sync.WaitGroup // runs the watchdog
	done     chan struct{}  // closed after all callers have returned
	aborted  chan struct{}  // closed when a caller fails
	once     sync.Once
}

// runState is the shared state of the callers of a measurement.
type runState struct {
	phase    atomic.Int32
	firstErr atomic.Pointer[error] // the first error
}

// Phases of a measurement.
const (
	phaseWarmup = iota
	phaseMeasure
	phaseDone
)

func (g *runState) recordErr(err error) { g.firstErr.CompareAndSwap(nil, &err) }

// newCallerGroup returns n callers that share the connections.
func newCallerGroup(cs []conn, n int) *callerGroup {
	g := &callerGroup{latency: newHistogram(), base: time.Now().Add(-time.Second), done: make(chan struct{}), aborted: make(chan struct{})}
	for i := range n {
		c := &caller{conn: cs[i%len(cs)], seed: *rand.NewPCG(uint64(i), 1)}
		c.rand = *rand.New(&c.seed)
		c.ctx, c.stop = context.WithCancelCause(context.Background())
		g.list = append(g.list, c)
	}
	return g
}

// reportStart records that a call begins right after the previous one. It updates
// callStart only now and then, which is enough for the watchdog.
func (c *caller) reportStart(now int64) {
	if now-c.lastReported > int64(callLimit/100) {
		c.lastReported = now
		c.callStart.Store(now)
	}
}

// now returns the time on the callers' clock. It is always positive.
func (g *callerGroup) now() int64 { return int64(time.Since(g.base)) }

// abort ends the measurement with an error.
func (g *callerGroup) abort(err error) {
	g.recordErr(err)
	g.phase.Store(phaseDone)
	g.once.Do(func() { close(g.aborted) })
}

func (g *callerGroup) err() error {
	if err := g.firstErr.Load(); err != nil {
		return *err
	}
	return nil
}

// start runs loop in one goroutine per caller.
func (g *callerGroup) start(loop func(*caller)) {
	for _, c := range g.list {
		g.active.Go(func() { loop(c) })
	}
	g.watching.Go(g.watchdog)
}

// wait waits for all callers. It returns the latencies and the first error.
func (g *callerGroup) wait() (*histogram, error) {
	g.active.Wait()
	close(g.done)
	g.watching.Wait()
	for _, c := range g.list {
		c.stop(nil)
	}
	return g.latency, g.err()
}

// watchdog cancels calls that exceed callLimit, until all callers have returned.
func (g *callerGroup) watchdog() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-g.done:
			return
		case <-tick.C:
		}
		for _, c := range g.list {
			if s := c.callStart.Load(); s != 0 && g.now()-s > int64(callLimit) {
				c.stop(fmt.Errorf("a call took longer than %v", callLimit))
			}
		}
	}
}

// sleep waits for d, or until a caller fails.
func (g *callerGroup) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-g.aborted:
	}
}
