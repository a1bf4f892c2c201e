package sim

import "time"

// clock is the clock of one machine. It runs at its own rate, also while the
// process is paused or down. Its wall time may jump.
type clock struct {
	rate  float64
	base  int64 // local time
	since int64 // simulated time at which local time was base
	wall  int64 // wall time minus local time
}

// epoch is the start of each simulation, in nanoseconds since 1970.
const epoch = 1_800_000_000_000_000_000

func (c *clock) local(now int64) int64 { return c.base + int64(float64(now-c.since)*c.rate) }

func (c *clock) time(now int64) time.Time { return time.Unix(0, epoch+c.local(now)) }

func (c *clock) wallNanos(now int64) int64 { return epoch + c.local(now) + c.wall }

func (c *clock) setRate(now int64, rate float64) {
	c.base = c.local(now)
	c.since = now
	c.rate = rate
}

// real converts a duration on this clock to simulated time.
func (c *clock) real(d time.Duration) time.Duration { return time.Duration(float64(d) / c.rate) }
