package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/store"
)

const (
	// clockLimit is the largest difference between two clocks that needs no action.
	// With NTP, the difference is a fraction of a second.
	clockLimit = 5 * time.Second
	// clockInterval is the interval at which a node reads the clocks of the other
	// voters.
	clockInterval = 30 * time.Second
)

// clockMonitor compares this node's clock with the clocks of the other voters. The times
// of changes never decrease. So if a leader proposed one entry with a time in the
// future, all later changes would get the same time until then.
//
// The cluster's time is the time on which a majority of the voters agree. If this
// node's clock differs from it by more than clockLimit, the node warns, and
// proposes entries with the cluster's time. A node can only become the leader after
// it has connected to a majority, and it reads a peer's clock when it connects.
type clockMonitor struct {
	*Member
	wake chan struct{} // wakes run

	mu sync.Mutex // held by update
	// agreed is the last cluster time that was determined. It is nil if this node
	// is the only voter, or has not read enough clocks.
	agreed atomic.Pointer[clusterTime]
	// clockIsWrong is set while run has reported that this node's clock is wrong.
	clockIsWrong atomic.Bool
}

// clusterTime is the time of the cluster when this node's monotonic clock showed
// at.
type clusterTime struct{ time, at time.Time }

// Now returns the time for a new entry: this node's clock, or the cluster's time if
// the clock is wrong.
func (m *Member) Now() time.Time {
	c := m.clocks
	now := c.cfg.Clock()
	offset := c.offset(now)
	wrong := offset.Abs() > clockLimit
	if wrong != c.clockIsWrong.Load() {
		sleep.Wake(c.wake) // a clock was set: read the others again
	}
	if wrong {
		return now.Add(-offset)
	}
	return now
}

// offset returns the difference between now, a time of this node's clock, and the
// cluster's time. It is 0 if the cluster's time is unknown.
func (c *clockMonitor) offset(now time.Time) time.Duration {
	agreed := c.agreed.Load()
	if agreed == nil {
		return 0
	}
	return now.Round(0).Sub(agreed.time.Add(time.Since(agreed.at)))
}

// TimeAhead returns how far the time of the last change is in the future, or 0.
func (m *Member) TimeAhead() time.Duration { return max(0, m.clocks.lastChange().Sub(m.Now())) }

// lastChange returns the log time, which the next change gets if it is later than
// the leader's clock.
func (c *clockMonitor) lastChange() (t time.Time) {
	c.machine.View(func(st *store.Store) { t = time.Unix(0, st.Time()).UTC() })
	return t
}

// update determines the cluster's time from the clocks of the connected voters.
func (c *clockMonitor) update() {
	c.mu.Lock()
	defer c.mu.Unlock()
	voters := *c.verifier.voters.Load()
	if len(voters) == 1 && voters[0] == c.id.ID {
		c.agreed.Store(nil)
		return
	}
	at := time.Now()
	now := c.cfg.Clock().Round(0)
	var offsets []time.Duration // of the voters' clocks from this node's clock
	for _, id := range voters {
		if id == c.id.ID {
			offsets = append(offsets, 0)
		} else if clock, tolerance, ok := c.transport.Clock(id); ok {
			offset := clock.Sub(now)
			if offset.Abs() <= clockLimit+tolerance {
				offset = 0
			}
			offsets = append(offsets, offset)
		}
	}
	if len(offsets) <= len(voters)/2 {
		return
	}
	offset, agreeing := medianOffset(offsets)
	if agreeing <= len(voters)/2 && c.agreed.Load() != nil {
		return // keep the time on which a majority agreed before
	}
	c.agreed.Store(&clusterTime{now.Add(offset), at})
}

// medianOffset returns the median of offsets, and how many of them agree with it.
// If two are in the middle, it returns the lower one: a time that is too late would
// stay in the log, but the next change corrects a time that is too early.
func medianOffset(offsets []time.Duration) (median time.Duration, agreeing int) {
	slices.Sort(offsets)
	median = offsets[(len(offsets)-1)/2]
	for _, o := range offsets {
		if (o - median).Abs() <= clockLimit {
			agreeing++
		}
	}
	return median, agreeing
}

// read reads the clocks of the other voters. It ignores errors: an unreachable peer
// has no clock until it is connected again.
func (c *clockMonitor) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, clockLimit)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range *c.verifier.voters.Load() {
		if id != c.id.ID {
			wg.Go(func() { _ = c.transport.ReadClock(ctx, id) })
		}
	}
	wg.Wait()
}

// run regularly reads the clocks of the other voters, and logs when a problem with
// the time begins and ends. It returns when ctx is done.
func (c *clockMonitor) run(ctx context.Context) {
	ticker := time.NewTicker(clockInterval)
	defer ticker.Stop()
	frozen := false
	for {
		c.read(ctx)
		c.update()
		if w := c.offsetWarning(); (w != "") != c.clockIsWrong.Load() {
			c.clockIsWrong.Store(w != "")
			c.report(w, "the clock agrees with the cluster's time again")
		}
		if w := c.futureTimeWarning(); (w != "") != frozen {
			frozen = w != ""
			c.report(w, "the time of the last change is no longer in the future")
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-c.wake:
		}
	}
}

// report logs a warning or, if it is "", that the problem is over.
func (c *clockMonitor) report(warning, over string) {
	if warning != "" {
		c.log.Warn(warning)
	} else {
		c.log.Info(over)
	}
}

// ClockOffset returns this node's clock minus the cluster's time, or 0 if that is unknown.
func (m *Member) ClockOffset() time.Duration { return m.clocks.offset(m.cfg.Clock()) }

// ClockWarning returns what the operator should know about the time, or "".
func (m *Member) ClockWarning() string {
	return cmp.Or(m.clocks.offsetWarning(), m.clocks.futureTimeWarning())
}

func (c *clockMonitor) offsetWarning() string {
	offset := c.ClockOffset()
	if offset.Abs() <= clockLimit {
		return ""
	}
	direction := "ahead of"
	if offset < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("its clock is %v %s the clocks of a majority of the voters: synchronize the clocks with NTP", offset.Abs().Round(time.Second), direction)
}

// futureTimeWarning returns a warning if the last change has a time in the future, or "". The text
// is the same on all nodes.
func (c *clockMonitor) futureTimeWarning() string {
	if c.TimeAhead() <= clockLimit {
		return ""
	}
	return fmt.Sprintf("the last change has the time %s, which is in the future: if the clocks of the nodes are behind, set them; "+
		"otherwise all changes until then get the same time, so name revs instead of times, as in 'doozer revert --to REV'",
		c.lastChange().Format(time.RFC3339))
}
