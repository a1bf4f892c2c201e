package main

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"
)

// scheduledTimeout limits each call of a schedule. It is the default of doozer's client.
const scheduledTimeout = 10 * time.Second

// callSchedule starts calls at fixed times. Callers that waited for their responses would
// make few calls during an outage, and so hide it from the share of successful calls.
type callSchedule struct {
	every time.Duration
	calls int  // number of calls that start together
	size  int  // of the value, in bytes
	reads bool // every second call is a read
}

// callOutcome is the result of a call. Times count from the start of the schedule.
type callOutcome struct {
	read, ok   bool
	start, end time.Duration
}

// run starts calls for the given time, and waits for all of them.
func (s callSchedule) run(c conn, length time.Duration) []callOutcome {
	outcomes := make([]callOutcome, s.calls*max(1, int(length/s.every)))
	began := time.Now()
	var calls sync.WaitGroup
	for i := range outcomes {
		o := &outcomes[i]
		o.read = s.reads && i%2 == 1
		o.start = time.Duration(i/s.calls) * s.every
		time.Sleep(o.start - time.Since(began))
		calls.Go(func() {
			o.ok = s.call(c, o.read) == nil
			o.end = time.Since(began)
		})
	}
	calls.Wait()
	return outcomes
}

// call reads or writes the schedule's file.
func (s callSchedule) call(c conn, read bool) error {
	const key = "/scheduled"
	ctx, cancel := context.WithTimeout(context.Background(), scheduledTimeout)
	defer cancel()
	if read {
		return c.get(ctx, key)
	}
	value := make([]byte, s.size)
	rand.Read(value)
	return c.set(ctx, key, value)
}

// callSummary sums up one or more runs of a schedule.
type callSummary struct {
	calls, ok int
	// outage is the longest time from the start of a write until any write succeeded, or
	// the same for reads. If none did, it lasts until the last call started,
	// because nothing is known about the time after that.
	outage    time.Duration
	elections int
}

func summarize(outcomes []callOutcome) callSummary {
	summary := callSummary{calls: len(outcomes)}
	var last time.Duration
	for _, o := range outcomes {
		last = max(last, o.start)
		if o.ok {
			summary.ok++
		}
	}
	for _, o := range outcomes {
		var successes []time.Duration
		for _, other := range outcomes {
			if other.ok && other.read == o.read && other.end >= o.start {
				successes = append(successes, other.end)
			}
		}
		next := last
		if len(successes) > 0 {
			next = slices.Min(successes)
		}
		summary.outage = max(summary.outage, next-o.start)
	}
	return summary
}

func (summary *callSummary) add(other callSummary) {
	summary.calls += other.calls
	summary.ok += other.ok
	summary.outage = max(summary.outage, other.outage)
	summary.elections += other.elections
}
