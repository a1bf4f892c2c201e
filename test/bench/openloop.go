package main

import (
	"errors"
	"sync/atomic"
	"syscall"
	"time"
)

// openLoop makes calls at a fixed rate, even if earlier ones are still running,
// like many independent clients. The latency of a call is measured from the time
// when the call was due. So a stall adds to the latency of all calls that were due
// during it. Calls that have not started at the end are included with the time that
// they have waited.
func openLoop(s system, o *options, op string, rate, n, conns int) (figures, error) {
	cs, err := dialAll(s, conns)
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	b := &workload{fileSet: o.loadFiles, call: calls[op]}
	all := newCallers(cs, n)
	p := newPacer(all, rate, o.warmup, o.duration)
	all.start(func(c *caller) { b.pacedLoop(all, c, p) })
	before := usedCPU(s)
	own := ownCPU()
	p.run()
	cpu := usedCPU(s) - before
	own = ownCPU() - own
	total, err := all.wait()
	if err != nil {
		return nil, err
	}
	end := all.now()
	waiting := p.notStarted.Load()
	for at := range p.due { // it is closed
		if at >= p.from {
			total.add(time.Duration(end - at))
			waiting++
		}
	}
	if total.n() == waiting {
		return nil, errors.New("no call ended in time")
	}
	f := latencies(total)
	f["ops/s"] = float64(total.n()-waiting) / o.duration.Seconds()
	f["not begun %"] = 100 * float64(waiting) / float64(total.n())
	f["pacer late p99 ms"] = ms(p.lag.quantile(0.99))
	calls := float64(rate) * (o.warmup + o.duration).Seconds()
	f["server µs/op"] = float64(cpu.Microseconds()) / calls
	f["client µs/op"] = float64(own.Microseconds()) / calls
	return f, nil
}

// pacedLoop makes the calls that are due until the channel is closed.
func (b *workload) pacedLoop(all *callers, c *caller, p *pacer) {
	for at := range p.due {
		if all.phase.Load() == over {
			if at >= p.from {
				all.latency.add(time.Duration(all.now() - at))
				p.notStarted.Add(1)
			}
			return
		}
		c.callStart.Store(all.now())
		err := b.call(c, b)
		end := all.now()
		c.callStart.Store(0)
		if err != nil {
			all.abort(err)
			return
		}
		if at >= p.from {
			all.latency.add(time.Duration(end - at))
		}
	}
}

// pacer schedules calls. It sleeps in the kernel, because the runtime's timers can
// be a millisecond late on an idle machine.
type pacer struct {
	all         *callers
	due         chan int64   // start times of calls on the callers' clock
	from, until int64        // only calls due in this period are measured
	step        float64      // nanoseconds between calls
	notStarted  atomic.Int64 // measured calls that were due but did not start in time
	start       int64
	lag         *histogram // delay of the pacer, which adds to each latency
}

func newPacer(all *callers, rate int, warm, span time.Duration) *pacer {
	begun := all.now()
	return &pacer{
		all: all, lag: newHistogram(), due: make(chan int64, int((warm+span).Seconds()*float64(rate))+1), start: begun,
		from: begun + int64(warm), until: begun + int64(warm+span), step: float64(time.Second) / float64(rate),
	}
}

// run returns after it has scheduled all calls and closed due, or when a caller has
// failed.
func (p *pacer) run() {
	defer p.all.phase.Store(over)
	defer close(p.due)
	for i := 0; p.all.phase.Load() != over; i++ {
		at := p.start + int64(float64(i)*p.step)
		if at >= p.until {
			return
		}
		if wait := at - p.all.now(); wait > 0 {
			t := syscall.NsecToTimespec(wait)
			_ = syscall.Nanosleep(&t, nil) // a signal may interrupt it
		}
		p.lag.add(time.Duration(p.all.now() - at))
		p.due <- at // never blocks, because due has room for all calls
	}
}
