package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// leaderFault is a fault of the leader, and its repair.
type leaderFault struct {
	inject func(*process)
	repair func(s system, i int) error
	// hangs is set if connections to the leader stay open. A client of the leader
	// would then wait for its own timeout, which can be a minute and says nothing
	// about the system. So the writers use only the other servers.
	hangs bool
}

// killLeader measures outages after kill -9 of the leader.
func killLeader(s system, o *options) (figures, error) {
	return leaderOutages(s, o, leaderFault{inject: (*process).Kill, repair: restart})
}

// freezeLeader measures outages after SIGSTOP of the leader. Its connections stay
// open, as they do when a machine hangs, so the other servers notice the fault only
// by a timeout.
func freezeLeader(s system, o *options) (figures, error) {
	return leaderOutages(s, o, leaderFault{
		inject: func(p *process) { p.Signal(syscall.SIGSTOP) },
		repair: func(s system, i int) error {
			if err := s.nodes()[i].Signal(syscall.SIGCONT); err != nil {
				return err
			}
			return awaitCaughtUp(s, i)
		},
		hangs: true,
	})
}

// leaderOutages injects a fault several times and returns the median and the
// longest outage.
func leaderOutages(s system, o *options, f leaderFault) (figures, error) {
	var outages []float64
	for range o.faults {
		d, err := leaderOutage(s, o, f)
		if err != nil {
			return nil, err
		}
		outages = append(outages, ms(d))
		o.progress.note("leader fault %d of %d: %.1f ms", len(outages), o.faults, ms(d))
	}
	slices.Sort(outages)
	return figures{"outage p50 ms": outages[len(outages)/2], "outage max ms": outages[len(outages)-1]}, nil
}

// leaderOutage injects a fault into the leader while 12 writers share 4
// connections. It repairs the node, and returns the longest time between two
// successful writes.
func leaderOutage(s system, o *options, f leaderFault) (time.Duration, error) {
	lead, err := leading(s)
	if err != nil {
		return 0, err
	}
	avoid := -1
	callTimeout := func() time.Duration { return 2 * time.Second }
	if f.hangs {
		// Calls that the leader received never return. The timeout is short, so
		// that writers notice the end of the outage, and random, so that they don't
		// all retry at the same time.
		avoid = lead
		callTimeout = func() time.Duration { return 100*time.Millisecond + rand.N(100*time.Millisecond) }
	}
	cs, err := dialEach(4, func(i int) (conn, error) { return s.dialMoving(i, avoid) })
	if err != nil {
		return 0, err
	}
	defer closeAll(cs)
	ctx, stop := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	defer func() { stop(); writers.Wait() }()
	var done, last, gap atomic.Int64
	start := time.Now()
	for i := range 12 {
		writers.Go(func() {
			value := make([]byte, o.value)
			for ctx.Err() == nil {
				call, cancel := context.WithTimeout(ctx, callTimeout())
				err := cs[i%len(cs)].set(call, fmt.Sprintf("/kill/%d", i), value)
				cancel()
				if err != nil {
					continue // the outage ends when a write succeeds
				}
				now := int64(time.Since(start))
				storeMax(&gap, now-last.Swap(now))
				done.Add(1)
			}
		})
	}
	more := func(n int64) error {
		from := done.Load()
		return waitUntil(time.Minute, "writes continue", func() (bool, error) { return done.Load() >= from+n, nil })
	}
	if err := more(1000); err != nil {
		return 0, err
	}
	now, err := leading(s)
	if err != nil {
		return 0, err
	}
	if f.hangs && now != lead {
		return 0, errors.New("the leader changed before the fault")
	}
	gap.Store(0)
	f.inject(s.nodes()[now])
	if err := more(1000); err != nil {
		return 0, err
	}
	outage := time.Duration(gap.Load())
	return outage, f.repair(s, now)
}

// idle measures the processor time and memory of empty servers without clients.
func idle(s system, o *options) (figures, error) {
	time.Sleep(2 * time.Second) // let the work of the start finish
	span := max(4*o.duration, 10*time.Second)
	before := usedCPU(s)
	time.Sleep(span)
	used := usedCPU(s) - before
	mem, err := usedMemory(s)
	return figures{"all nodes, % of a core": 100 * float64(used) / float64(span), "memory MB": float64(mem) / 1e6}, err
}
