package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// watchConns is the number of connections that watchers share.
const watchConns = 16

// watchers are n watches, distributed over the connections.
type watchers struct {
	n     int
	conns []conn
	seen  []connEvents // by connection
	stop  context.CancelFunc
	all   sync.WaitGroup
	fail  atomic.Pointer[error]
}

// connEvents counts the events of one connection's watches.
type connEvents struct {
	events atomic.Int64
	_      [64]byte
}

// startWatchers starts n watches and returns when none can miss a change.
func startWatchers(s system, n int, dir func(i int) string) (*watchers, error) {
	cs, err := dialAll(s, min(watchConns, n))
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	w := &watchers{n: n, conns: cs, seen: make([]connEvents, len(cs)), stop: stop}
	var ready sync.WaitGroup
	for i := range n {
		ready.Add(1)
		var once sync.Once
		at := &w.seen[i%len(cs)]
		w.all.Go(func() {
			err := cs[i%len(cs)].watch(ctx, dir(i), func() { once.Do(ready.Done) }, func([]byte) { at.events.Add(1) })
			if ctx.Err() == nil {
				w.fail.CompareAndSwap(nil, &err)
			}
			once.Do(ready.Done)
		})
	}
	ready.Wait()
	if err := w.fail.Load(); err != nil {
		w.close()
		return nil, *err
	}
	return w, nil
}

func (w *watchers) close() {
	w.stop()
	w.all.Wait()
	closeAll(w.conns)
}

// events returns the number of events of all watches.
func (w *watchers) events() (sum int64) {
	for i := range w.seen {
		sum += w.seen[i].events.Load()
	}
	return sum
}

// awaitEvents waits until each watch has received as many events as there were
// writes.
func (w *watchers) awaitEvents(writes int64) error {
	want := writes * int64(w.n)
	if err := waitUntil(2*time.Minute, "every event arrives", func() (bool, error) {
		if err := w.fail.Load(); err != nil {
			return false, *err
		}
		return w.events() >= want, fmt.Errorf("%d of %d", w.events(), want)
	}); err != nil {
		return err
	}
	if got := w.events(); got > want {
		return fmt.Errorf("%d events of %d", got, want)
	}
	return nil
}

// Limits on how far writers may be ahead of the watches: aheadEvents events, but at
// least aheadWrites writes. They make fanout measure how fast events arrive, not
// how fast they can be queued.
const aheadEvents, aheadWrites = 1_000_000, 32

// fanout measures how many events per second reach n watchers of a directory. 16
// writers write to it as fast as the limits allow. Every event must arrive exactly
// once.
func fanout(s system, o *options, n int) (figures, error) {
	before, err := usedMemory(s)
	if err != nil {
		return nil, err
	}
	w, err := startWatchers(s, n, func(int) string { return "/fan" })
	if err != nil {
		return nil, err
	}
	defer w.close()
	after, err := usedMemory(s)
	if err != nil {
		return nil, err
	}
	var writes atomic.Int64
	ahead := max(aheadEvents, int64(aheadWrites*n))
	all := newCallerGroup(w.conns, 16)
	value := make([]byte, o.value)
	next := atomic.Int64{}
	all.start(func(c *caller) {
		key := fmt.Sprintf("/fan/%d", next.Add(1))
		for all.phase.Load() != phaseDone {
			if writes.Load()*int64(n)-w.events() > ahead {
				time.Sleep(200 * time.Microsecond)
				continue
			}
			c.callStart.Store(all.now())
			if err := c.conn.set(c.ctx, key, value); err != nil {
				all.abort(err)
				return
			}
			c.callStart.Store(0)
			writes.Add(1)
		}
	})
	all.sleep(o.warmup)
	defer o.startProfiles(s)()
	start := time.Now()
	events := w.events()
	written := writes.Load()
	cpu := usedCPU(s)
	own := ownCPU()
	all.sleep(o.duration)
	took := time.Since(start).Seconds()
	cpu = usedCPU(s) - cpu
	own = ownCPU() - own
	events = w.events() - events
	written = writes.Load() - written
	all.phase.Store(phaseDone)
	if _, err := all.wait(); err != nil {
		return nil, err
	}
	if err := w.awaitEvents(writes.Load()); err != nil {
		return nil, err
	}
	if events == 0 {
		return nil, errors.New("no event in time")
	}
	return figures{
		"events/s": float64(events) / took, "writes/s": float64(written) / took,
		"server µs/event": float64(cpu.Microseconds()) / float64(events), "client µs/event": float64(own.Microseconds()) / float64(events),
		"watches MB": float64(after-before) / 1e6,
	}, nil
}
