package archive

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
)

// ClockLimit is the largest difference between two clocks that is considered
// normal.
const ClockLimit = 5 * time.Second

// StoreTime returns the time of the store: the median of its nodes' clocks, so that
// one wrong clock has no effect. It is never ahead of the median. It is zero if no
// node reports its clock.
func StoreTime(ctx context.Context, db *client.Client) (time.Time, error) {
	nodes, err := db.Status(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return medianClock(nodes, db.ClusterID()), nil
}

// medianClock returns the median of the clocks of a cluster's nodes, or zero.
func medianClock(nodes []client.NodeStatus, cluster []byte) time.Time {
	var clocks []time.Time
	for _, n := range nodes {
		if !n.Clock.IsZero() && bytes.Equal(n.ClusterID, cluster) {
			clocks = append(clocks, n.Clock)
		}
	}
	if len(clocks) == 0 {
		return time.Time{}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2]
}

// CheckTime returns an error if the change with the given rev has a time after now.
// This happens if the clock of a leader was ahead. All later changes then have the
// same time, whenever they were made. So an earlier time may select a state that is
// too old.
func CheckTime(rev int64, changed, now time.Time) error {
	if changed.Sub(now) <= ClockLimit {
		return nil
	}
	return fmt.Errorf("a time can't select the right state, because a clock was ahead: rev %d has the time %s, which was in the future; use a rev, as 'doozer log' shows it",
		rev, changed.UTC().Format(time.RFC3339))
}

// now estimates the store's clock: the time that the nodes reported, plus the time since
// then by the monotonic clock of this machine. It is never ahead of the store's clock.
// ok is false until a node has reported its clock.
func (a *Archiver) now(ctx context.Context) (_ time.Time, ok bool) {
	if a.storeTime.IsZero() || time.Since(a.clockRead) > readClockEvery {
		// If this fails, the clock continues from its last reading.
		if t, err := StoreTime(ctx, a.DB); err == nil && !t.IsZero() {
			a.storeTime, a.clockRead = t, time.Now()
		}
	}
	return a.storeTime.Add(time.Since(a.clockRead)), !a.storeTime.IsZero()
}
