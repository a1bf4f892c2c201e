package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/livestate"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// startOver is the remedy if the store does not continue the history of the archive.
const startOver = "use another directory, and another bucket for its copy"

// resumeRev returns the first rev whose changes are missing from the archive. It
// returns 0 if the archive is empty or can't be continued without a gap.
func (a *Archiver) resumeRev(ctx context.Context, d *Dir) (int64, error) {
	for _, f := range d.damagedFiles {
		if f.rev == math.MaxInt64 { // if only the end of a file is damaged, its changes are read from the store again
			a.log(f.err.Error() + "; restores ignore it")
		}
	}
	oldest, now, err := a.DB.Window(ctx)
	if err != nil {
		return 0, err
	}
	cluster := a.DB.ClusterID()
	if len(bytes.Trim(cluster, "\x00")) == 0 {
		return 0, errors.New("the cluster has no id yet")
	}
	if other := d.otherCluster(hex.EncodeToString(cluster)); other != "" {
		return 0, &FinalError{fmt.Errorf("%s belongs to another cluster; use another directory", other)}
	}
	if len(d.Backups) == 0 {
		return 0, nil
	}
	if err := d.checkOrigin(now, a.DB.Epoch()); err != nil {
		return 0, &FinalError{err}
	}
	to := d.resumeAfter(oldest)
	if to < oldest {
		a.log(fmt.Sprintf("the store's history begins after rev %d, but the archive ends at rev %d: "+
			"the changes in between are missing; starting a new backup", oldest, to))
		return 0, nil
	}
	return to + 1, nil
}

// checkOrigin returns an error if the archive has later revs
// than a store that is at rev now. Each restore raises the revs, so the archive then has
// another timeline. A restore from the archive would use that one.
func (d *Dir) checkOrigin(now int64, epoch uint64) error {
	b, _ := d.newest()
	to, _ := d.reachableEnd(b.Rev)
	switch {
	case to <= now:
		return nil
	case b.Epoch != epoch:
		return fmt.Errorf("the archive continues after a restore (timeline %d, up to rev %d), "+
			"but the store is from before it (timeline %d, rev %d); %s", b.Epoch, to, epoch, now, startOver)
	}
	return fmt.Errorf("the archive has rev %d, but the store is only at rev %d: the store's data was replaced without a restore; %s", to, now, startOver)
}

// otherCluster returns a file of a cluster other than the given one, or "".
func (d *Dir) otherCluster(cluster string) string {
	for _, b := range d.Backups {
		if b.Cluster != cluster {
			return b.Path
		}
	}
	for _, c := range d.changeFiles {
		if c.Cluster != cluster {
			return c.path
		}
	}
	return ""
}

// checkHistory returns a *FinalError if the store's last change up to rev contradicts the
// archive. Otherwise it returns that change, and reports whether the archive has it too.
func (a *Archiver) checkHistory(ctx context.Context, d *Dir, rev int64) (last fingerprint, shared bool, err error) {
	last, err = a.lastChange(ctx, rev)
	if err != nil || last.Rev == 0 {
		return last, false, err
	}
	for _, c := range append(d.fingerprints(), d.fingerprintsAround(last.Rev)...) {
		if c.contradicts(last) {
			return last, false, replacedError(c.path)
		}
		shared = shared || c.fingerprint == last
	}
	return last, shared, a.checkDiscarded(ctx, d, last.Rev+1, rev)
}

func replacedError(path string) error {
	return &FinalError{fmt.Errorf("%s and the store %w: the store's data was replaced without a restore; %s", path, ErrFork, startOver)}
}

// checkDiscarded is for the revs from first to last, in which the store's history has no change. It
// returns a *FinalError if the archive has a change there that the store can't have discarded.
// It skips sessions and leases, which are many, and which a restore ends anyway.
func (a *Archiver) checkDiscarded(ctx context.Context, d *Dir, first, last int64) (err error) {
	checked := map[string]bool{}
	check := func(ch Change) bool {
		if ch.Rev > last {
			return false
		}
		for _, op := range ch.Command.Ops {
			expires := livestate.KindAt(op.Path) == livestate.Sessions || strings.HasPrefix(op.Path, etcdfile.StateDir)
			if err == nil && !expires && !checked[op.Path] {
				checked[op.Path] = true
				err = a.checkRewrite(ctx, op, ch.Rev)
			}
		}
		return err == nil
	}
	for i := range d.changeFiles {
		if c := &d.changeFiles[i]; c.to >= first && err == nil {
			c.each(first, check)
		}
	}
	return err
}

// checkRewrite returns a *FinalError unless op may be a discarded rewrite of a volatile file. Such
// a file existed at rev, and has changed since.
func (a *Archiver) checkRewrite(ctx context.Context, op store.Op, rev int64) error {
	_, err := a.DB.Stat(ctx, op.Path, client.AtRev(rev))
	switch {
	case errors.Is(err, client.ErrDenied), errors.Is(err, client.ErrTooLate), isMissing(err) && op.Del:
		return nil // the store may have hidden or forgotten the change
	case isMissing(err), err == nil && op.Del:
		return replacedError(a.Dir)
	case err != nil:
		return err
	}
	now, err := a.DB.Stat(ctx, op.Path)
	switch {
	case isMissing(err):
		return nil
	case err == nil && !now.IsDir && now.Rev < rev:
		return replacedError(a.Dir)
	}
	return err
}

func isMissing(err error) bool {
	return errors.Is(err, client.ErrNotExist) || errors.Is(err, client.ErrNotDir)
}

// lastChange returns the store's last change up to rev, or zero if its history has none.
func (a *Archiver) lastChange(ctx context.Context, rev int64) (fingerprint, error) {
	events, err := a.readLog(ctx, client.To(rev), client.Last(1))
	if len(events) > 0 {
		rev = events[0].GetRev()
		events, err = a.readLog(ctx, client.From(rev), client.To(rev))
	}
	return lastOf(events, a.DB.Epoch()), err
}

// readLog returns changes of the store, or none if they have left its history.
func (a *Archiver) readLog(ctx context.Context, opts ...client.LogOption) (events []*doozerpb.Event, _ error) {
	for ev, err := range a.DB.Log(ctx, "/**", opts...) {
		switch {
		case errors.Is(err, client.ErrTooLate):
			return nil, nil
		case errors.Is(err, client.ErrDenied):
			return nil, &FinalError{err}
		case err != nil:
			return nil, err
		}
		events = append(events, protoOf(ev))
	}
	return events, nil
}

// recheck returns a *FinalError if the store no longer has the history that was recorded
// up to rev.
func (a *Archiver) recheck(ctx context.Context, rev int64) error {
	d, err := a.open()
	if err != nil {
		return err
	}
	now, err := a.DB.Rev(ctx)
	if err != nil {
		return err
	}
	if err := d.checkOrigin(now, a.DB.Epoch()); err != nil {
		return &FinalError{err}
	}
	_, _, err = a.checkHistory(ctx, d, rev)
	return err
}
