package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/archive"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// targetFlag is a rev or a time. future is the error for a time that is in the
// future. The store may have later times if a clock was ahead, so revAt returns
// this error only if the files have no change at that time or later.
type targetFlag struct {
	archive.Target
	text   string
	future error
}

func (t *targetFlag) Type() string { return "rev|time" }

func (t *targetFlag) String() string {
	if t.Target == (archive.Target{}) {
		return ""
	}
	return t.Target.String()
}

func (t *targetFlag) Set(s string) error {
	t.text = s
	return t.parse(time.Now())
}

func (t *targetFlag) parse(now time.Time) (err error) {
	t.Target, err = archive.ParseTarget(t.text, now)
	t.future = nil
	if errors.Is(err, archive.ErrFuture) {
		t.future, err = err, nil
	}
	return err
}

// useStoreTime returns the store's time, or zero if its nodes don't report it. If
// this machine's clock differs from it, useStoreTime parses the flag again: "10m"
// means ten minutes ago by the clocks that the changes have their times from.
func (t *targetFlag) useStoreTime(ctx context.Context, db *client.Client) (time.Time, error) {
	now, err := archive.StoreTime(ctx, db)
	if err != nil || now.IsZero() || time.Until(now).Abs() <= archive.ClockLimit {
		return now, err
	}
	return now, t.parse(now.Local())
}

// revAt returns the rev of a target. For a time, it is the rev of the last change
// up to that time of a file that matches glob.
func (t *targetFlag) revAt(ctx context.Context, db *client.Client, glob string) (int64, error) {
	if t.Rev != 0 {
		return t.Rev, nil
	}
	now, err := t.useStoreTime(ctx, db)
	if err != nil {
		return 0, err
	}
	// last is the time of the last change that was read, and since the first rev
	// with this time.
	rev, since, last := int64(0), int64(0), time.Time{}
	for ev, err := range db.Log(ctx, glob, client.NoValues()) {
		if err != nil {
			return 0, err
		}
		if !ev.Time.Equal(last) {
			since, last = ev.Rev, ev.Time
		}
		if last.After(t.Time) {
			break
		}
		rev = ev.Rev
	}
	if !now.IsZero() && since != rev { // there is a later change, or another one at the same time
		if err := archive.CheckTime(since, last, now); err != nil {
			return 0, fmt.Errorf("--to %s: %w", t.text, err)
		}
	}
	if t.future != nil && t.Time.Truncate(time.Second).After(last) {
		return 0, cli.Usagef("--to: %w", t.future)
	}
	if rev != 0 {
		return rev, nil
	}
	// The files did not change between the start of the history and t. Use the
	// first rev, unless t is before it.
	for ev, err := range db.Log(ctx, "/**", client.NoValues()) {
		if err != nil {
			return 0, err
		}
		if !ev.Time.After(t.Time) {
			return ev.Rev, nil
		}
		return 0, fmt.Errorf("the history starts at %s with rev %d; for an earlier state, use a rev that 'doozer log' shows, an archive or a backup", cli.Stamp(ev.Time), ev.Rev)
	}
	return 0, errors.New("the store has no history")
}
