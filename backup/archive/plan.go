package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"strings"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// Plan describes how to restore a Target: load a backup and apply the changes after
// it. If the backup is newer than the target, its own history has the target, and
// there are no changes to apply.
type Plan struct {
	Backup Backup
	Target Target

	dir *Dir
	to  int64 // the last rev that can be replayed
}

// BackupHasTarget reports whether the backup's own history has the target, so that there are
// no changes to apply.
func (p *Plan) BackupHasTarget() bool { return p.to == 0 }

// Plan returns the plan to restore t. If that is impossible, the error lists what
// the archive has.
func (d *Dir) Plan(t Target) (*Plan, error) {
	if len(d.Backups) == 0 {
		return nil, d.withDamagedFiles(errors.New("it has no backup: 'doozer archive' makes one when it starts"))
	}
	var before *Backup // the newest backup at or before the target
	for i := range d.Backups {
		b := &d.Backups[i]
		if t.Rev == 0 && t.Time.IsZero() || t.Rev != 0 && b.Rev <= t.Rev || !t.Time.IsZero() && !b.Time.After(t.Time) {
			before = b
		}
	}
	if before == nil {
		// Only the history of the first backup can help. The restore checks whether
		// it reaches back far enough.
		return d.planFromHistory(d.Backups[0], t)
	}
	to, last := d.reachableEnd(before.Rev)
	plan := &Plan{Backup: *before, Target: t, dir: d, to: to}
	next := d.backupAfter(to)
	switch {
	case t.Rev != 0 && t.Rev <= to, !t.Time.IsZero() && last >= t.start().UnixNano():
		return plan, nil
	case t.Rev == 0 && next == nil:
		return plan, d.checkNothingAfter(to)
	}
	// Some changes are missing. The history of the next backup may have them.
	if next != nil && (t.Rev == 0 || t.Rev <= next.Rev) && next.Oldest <= max(to, t.Rev) {
		return d.planFromHistory(*next, t)
	}
	return nil, d.withDamagedFiles(d.missingError(t))
}

// planFromHistory returns the plan to restore t from the history of a backup.
func (d *Dir) planFromHistory(b Backup, t Target) (*Plan, error) {
	if !t.Time.IsZero() {
		if err := CheckTime(b.Rev, b.Time, b.Taken); err != nil {
			return nil, err
		}
	}
	return &Plan{Backup: b, Target: t, dir: d}, nil
}

// checkNothingAfter returns an error if a file may have changes after rev to, the last readable
// rev. Such a file is damaged, or lies behind a hole.
func (d *Dir) checkNothingAfter(to int64) error {
	for _, f := range d.damagedFiles {
		if f.rev > to {
			return unrestorableAfter(to, f.err)
		}
	}
	for _, c := range d.changeFiles {
		if c.From > to+1 {
			return unrestorableAfter(to, fmt.Errorf("the changes from rev %d to %d are missing, so %s can't be used", to+1, c.From-1, c.path))
		}
	}
	return nil
}

// unrestorableAfter adds the remedy to the reason why the changes after rev can't be restored.
func unrestorableAfter(rev int64, why error) error {
	return fmt.Errorf("%w; wait if the archiver is making a backup, find another copy, or accept the loss of all changes after rev %d: restore with --to %[2]d", why, rev)
}

// withDamagedFiles adds the damaged files to err.
func (d *Dir) withDamagedFiles(err error) error {
	for _, f := range d.damagedFiles {
		err = fmt.Errorf("%w; ignored: %w", err, f.err)
	}
	return err
}

// PlanFrom returns a plan for the changes from a backup up to rev to, or all of them if
// to is 0. It returns false if some are missing; the plan then ends before the gap.
func (d *Dir) PlanFrom(b Backup, to int64) (*Plan, bool) {
	end, _ := d.reachableEnd(b.Rev)
	return &Plan{Backup: b, Target: Target{Rev: to}, dir: d, to: end}, end >= to
}

// backupAfter returns the oldest backup after rev, or nil if no backup is newer.
func (d *Dir) backupAfter(rev int64) *Backup {
	for i := range d.Backups {
		if d.Backups[i].Rev > rev {
			return &d.Backups[i]
		}
	}
	return nil
}

// missingError returns the error for a target that the archive does not have.
func (d *Dir) missingError(t Target) error {
	var parts []string
	for _, r := range d.Ranges() {
		parts = append(parts, fmt.Sprintf("rev %d to %d (%s to %s)", r.From, r.To, r.Since.UTC().Format(time.RFC3339), r.Until.UTC().Format(time.RFC3339)))
	}
	return fmt.Errorf("%s is not in the archive, which has %s", t, strings.Join(parts, ", "))
}

// Change has the operations of one rev.
type Change struct {
	Rev, Time int64 // Time is in nanoseconds since 1970
	// Command has the operations, the author and the message, for store.Replay.
	Command store.Command
}

// Changes yields the changes between the backup and the target in order. If it
// fails, the error is the last element. A damaged file is only an error if no other
// file has the same changes.
func (p *Plan) Changes() iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		damaged := map[string]bool{}
		var why, wrongTime error
		for rev := p.Backup.Rev; rev < p.to && !p.isAfterTarget(rev+1, 0); {
			c := p.dir.fileCovering(rev+1, damaged)
			if c == nil {
				yield(Change{}, unrestorableAfter(rev, why))
				return
			}
			done, err := c.read(rev, func(ch Change) bool {
				if p.isAfterTarget(ch.Rev, ch.Time) {
					wrongTime = p.checkTime(ch)
					return false
				}
				return yield(ch, nil)
			}, &rev)
			if wrongTime != nil {
				yield(Change{}, wrongTime)
				return
			}
			if done {
				return
			}
			if err != nil {
				damaged[c.path] = true
				why = fmt.Errorf("%s: %w", c.path, err)
			}
		}
	}
}

// ChangesBetween yields all readable changes after rev and up to end, even those behind a hole. They
// may be out of order, and repeat. It yields an error for a damaged file, and continues with the next.
func (d *Dir) ChangesBetween(rev, end int64) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		for _, c := range d.changeFiles {
			if c.to <= rev || c.From > end {
				continue
			}
			done, err := c.read(rev, func(ch Change) bool { return ch.Rev > end || yield(ch, nil) }, new(c.From-1))
			if done || err != nil && !yield(Change{}, fmt.Errorf("%s: %w", c.path, err)) {
				return
			}
		}
	}
}

// Replay applies the changes to st, which was loaded from the backup, and returns their
// number. It fails if the files belong to different histories.
func (p *Plan) Replay(ctx context.Context, st *store.Store) (n int, err error) {
	if err := p.dir.CheckBackup(p.Backup, st, p.Backup.Rev); err != nil {
		return 0, err
	}
	for c, err := range p.Changes() {
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = st.Replay(c.Rev, c.Time, &c.Command)
		}
		if err != nil {
			return n, err
		}
		n++
	}
	return n, p.dir.checkOverlaps(p.Backup, st)
}

// isAfterTarget reports whether a change is after the target.
func (p *Plan) isAfterTarget(rev, time int64) bool {
	return p.Target.Rev != 0 && rev > p.Target.Rev || !p.Target.Time.IsZero() && time > p.Target.Time.UnixNano()
}

// checkTime returns an error if the target is a time, but the first change after it
// has a time in the future.
func (p *Plan) checkTime(next Change) error {
	if p.Target.Time.IsZero() {
		return nil
	}
	return CheckTime(next.Rev, time.Unix(0, next.Time), time.Now())
}

// read calls fn for each change with rev > after, until fn returns false. It sets
// upTo to the last rev that was read completely.
func (c *changeFile) read(after int64, fn func(Change) bool, upTo *int64) (done bool, err error) {
	f, err := os.Open(c.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	for at := c.start; at < c.size; {
		b, ok, err := readBlock(f, at, c.size)
		if err != nil {
			return false, err
		}
		if !ok {
			return false, fmt.Errorf("%w: the block at %d has no end", ErrDamaged, at)
		}
		at = b.end()
		payload, err := b.payload(f)
		if err != nil {
			return false, err
		}
		if b.rev <= after {
			continue
		}
		events, err := eventsOf(payload)
		if err != nil {
			return false, err
		}
		for len(events) > 0 {
			n := 1
			for n < len(events) && events[n].GetRev() == events[0].GetRev() {
				n++
			}
			if events[0].GetRev() > after && !fn(changeOf(events[:n])) {
				return true, nil
			}
			events = events[n:]
		}
		after, *upTo = b.rev, b.rev
	}
	if *upTo < c.to {
		return false, errors.New("the file was truncated")
	}
	return false, nil
}

// changeOf combines the events of one rev into a Change.
func changeOf(events []*doozerpb.Event) Change {
	first := events[0]
	c := Change{Rev: first.GetRev(), Time: first.GetTime(), Command: store.Command{
		Kind: store.Write, Author: first.GetAuthor(), Message: first.GetMessage(),
	}}
	for _, e := range events {
		if strings.HasPrefix(e.GetPath(), "/ctl/") {
			c.Command.Kind = store.System
		}
		c.Command.Ops = append(c.Command.Ops, store.Op{Path: e.GetPath(), Value: e.GetValue(), Del: e.GetKind() == doozerpb.Event_DEL})
	}
	return c
}
