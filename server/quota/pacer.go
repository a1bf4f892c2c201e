package quota

import (
	"sync/atomic"
	"time"
)

// Pacer limits a rate of events. The zero value is ready to use, and safe for
// concurrent use.
type Pacer struct {
	// next is the time at which the next event is due if all events arrive evenly.
	next atomic.Int64
}

// Delay counts an event and returns 0, or returns the time until an event is allowed
// again. now is a monotonic time in nanoseconds. rate is in events per second, and
// also the maximum burst.
func (p *Pacer) Delay(now int64, rate int) time.Duration {
	second := int64(time.Second)
	for {
		next := p.next.Load()
		due := max(next, now-second) + second/int64(rate)
		if due > now {
			return time.Duration(due - now)
		}
		if p.next.CompareAndSwap(next, due) {
			return 0
		}
	}
}
