package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// mark is the content of a mark file: the archive has every change up to Rev, and
// at Time the store had no later change. Marks distinguish a time without changes
// from a time without an archiver.
type mark struct {
	Format int         `json:"doozer_mark"`
	Rev    int64       `json:"rev"`
	Time   time.Time   `json:"time"`
	After  fingerprint `json:"after,omitzero"` // the last change up to Rev

	path  string
	asked time.Time // Time, by this machine's clock
}

// write replaces the mark file.
func (m mark) write() error {
	m.Format = format
	line, err := encodeLine(m)
	if err != nil {
		return err
	}
	return wholefile.Write(m.path, m.path+backup.PartSuffix, line)
}

// addMark reads a mark file. A damaged one is no error, since it contains no changes.
func (d *Dir) addMark(path string) error {
	line, err := wholefile.Read(path)
	if err != nil && !errors.Is(err, wholefile.ErrTooLarge) {
		return err
	}
	m := mark{path: path}
	switch {
	case !validSum(line), json.Unmarshal(line, &m) != nil, m.Format == 0:
		d.badMarks = append(d.badMarks, path)
	case m.Format == format:
		d.marks = append(d.marks, m)
	}
	return nil
}

// quietUntil returns the last time at which rev is known to have been the store's
// newest rev, or 0.
func (d *Dir) quietUntil(rev int64) (last int64) {
	for _, m := range d.marks {
		if m.Rev == rev {
			last = max(last, m.Time.UnixNano())
		}
	}
	return last
}

// oldMarks returns the mark files that no longer matter, because the archive has
// later changes or marks.
func (d *Dir) oldMarks() (paths []string) {
	if len(d.Backups) == 0 {
		return nil
	}
	for _, m := range d.marks {
		if d.fileCovering(m.Rev+1, nil) != nil || m.Time.UnixNano() < d.quietUntil(m.Rev) || m.Rev < d.Backups[0].Rev {
			paths = append(paths, m.path)
		}
	}
	return paths
}

// isPart reports whether the file name belongs to an incomplete file.
func isPart(name string) bool {
	return strings.HasSuffix(name, backupSuffix+backup.PartSuffix) || strings.HasSuffix(name, markSuffix+backup.PartSuffix)
}

// confirm regularly asks a majority for the current rev. record writes a mark once
// all changes up to that rev are in the archive. If the request fails, there is no
// new mark, and the archive still ends at the last one.
func (r *recorder) confirm(ctx context.Context) error {
	var previous int64
	for sleep.For(ctx, markEvery) == nil {
		asked := time.Now()
		now, ok := r.a.storeNow(ctx) // before the rev, so that the store had no later change at this time
		if !ok {
			continue
		}
		rev, err := r.a.DB.Rev(ctx)
		if err != nil {
			continue
		}
		if rev < previous { // the next attempt compares the store with the archive
			return fmt.Errorf("the store has returned from rev %d to rev %d", previous, rev)
		}
		previous = rev
		select {
		case r.confirmed <- mark{Rev: rev, Time: now.UTC(), asked: asked}:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// writeMark writes a mark if all changes up to the confirmed rev are in the
// archive.
func (r *recorder) writeMark() error {
	m := r.latest
	caughtUp := r.rev >= m.Rev && len(r.pending) == 0
	if m.Rev == 0 || !caughtUp || time.Since(r.lastStepAt) > maxSilence {
		return nil
	}
	r.latest = mark{}
	if err := r.checkFiles(); err != nil {
		return err
	}
	if r.a.markPath == "" {
		r.a.markPath = r.a.newPath() + markSuffix
	}
	m.Rev, m.path = r.from-1, r.a.markPath
	m.After = r.last
	if err := m.write(); err != nil {
		return err
	}
	r.a.confirmed.Store(&m.asked)
	return nil
}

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
	return fmt.Errorf("a time can't select the right state, because a clock was ahead: "+
		"rev %d has the time %s, which was in the future; use a rev, as 'doozer log' shows it",
		rev, changed.UTC().Format(time.RFC3339))
}

// storeNow estimates the store's clock: the time that the nodes reported, plus the time since
// then by the monotonic clock of this machine. It is never ahead of the store's clock.
// ok is false until a node has reported its clock.
func (a *Archiver) storeNow(ctx context.Context) (_ time.Time, ok bool) {
	if a.storeTime.IsZero() || time.Since(a.clockRead) > readClockEvery {
		// If this fails, the clock continues from its last reading.
		if t, err := StoreTime(ctx, a.DB); err == nil && !t.IsZero() {
			a.storeTime = t
			a.clockRead = time.Now()
		}
	}
	return a.storeTime.Add(time.Since(a.clockRead)), !a.storeTime.IsZero()
}
