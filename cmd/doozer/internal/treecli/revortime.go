package treecli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// TimeHelp describes the times that a RevOrTime accepts.
const TimeHelp = `A time is local unless it has a zone. It can be 14:00, 'yesterday 14:00', a
date, what date and git log print, or a time span before now: 10m, 2h, 3d.`

// RevOrTime is a flag whose value is a rev or a time.
type RevOrTime struct {
	archive.Target
	// Local makes a single node convert the time to a rev.
	Local bool
	// Partial accepts a time before the reach of the files. Only those that are known at the
	// resulting rev are then as they were at that time.
	Partial bool

	name     string    // of the flag, with its dashes
	text     string    // its value, as the user has typed it
	parsedAt time.Time // the "now" to which text refers
	// futureErr is the error for a time in the future. The store may have later times if a
	// clock was ahead, so it applies only if the files have no change at that time or later.
	futureErr error
}

// Add adds rt to the flags of cmd.
func (rt *RevOrTime) Add(cmd *cobra.Command, name, usage string) {
	rt.name = "--" + name
	cmd.Flags().Var(rt, name, usage)
}

func (rt *RevOrTime) Type() string { return "rev|time" }

func (rt *RevOrTime) String() string { return rt.text }

func (rt *RevOrTime) Set(s string) error {
	rt.text = s
	return rt.parse(time.Now())
}

func (rt *RevOrTime) parse(now time.Time) (err error) {
	rt.Target, err = archive.ParseTarget(rt.text, now)
	rt.parsedAt = now
	rt.futureErr = nil
	if errors.Is(err, archive.ErrFuture) {
		rt.futureErr = cli.Usagef("%s: %w", rt.name, err)
		return nil
	}
	return err
}

// useStoreTime returns the store's time, or zero if its nodes don't report it. If
// this machine's clock differs from it, useStoreTime parses the flag again: "10m"
// means ten minutes ago by the clocks that the changes have their times from.
func (rt *RevOrTime) useStoreTime(ctx context.Context, db *client.Client) (time.Time, error) {
	now, err := archive.StoreTime(ctx, db)
	if err != nil || now.IsZero() || time.Until(now).Abs() <= archive.ClockLimit {
		return now, err
	}
	return now, rt.parse(now.Local())
}

// Start returns the time at which a period from rt on begins, or zero if rt is not a time.
func (rt *RevOrTime) Start(ctx context.Context, db *client.Client) (time.Time, error) {
	if rt.Time.IsZero() {
		return time.Time{}, nil
	}
	if _, err := rt.useStoreTime(ctx, db); err != nil {
		return time.Time{}, err
	}
	// ParseTarget moves a time in whole seconds to the end of that second, or to now.
	if rt.Time.Add(time.Nanosecond).Nanosecond() == 0 || rt.Time.Equal(rt.parsedAt) {
		return rt.Time.Truncate(time.Second), rt.futureErr
	}
	return rt.Time, rt.futureErr
}

// Given reports whether the command line has the flag.
func (rt *RevOrTime) Given() bool { return rt.text != "" }

// FirstRev returns the rev from which to watch files for all changes from rt on, or 0 if the flag
// was not given. If the history may lack one of them, it lacks that rev too.
func (rt *RevOrTime) FirstRev(ctx context.Context, db *client.Client, files fileset.Files) (int64, error) {
	start, err := rt.Start(ctx, db)
	if err != nil || start.IsZero() {
		return rt.Rev, err
	}
	first, err := db.Rev(ctx, rt.readOptions()...)
	if err != nil {
		return 0, err
	}
	first++
	var earlier int64 // rev of the last change before start
	for ev, err := range files.Log(ctx, db, rt.logOptions()...) {
		if err != nil {
			return 0, err
		}
		if !ev.Time.Before(start) {
			first = min(first, ev.Rev)
			break
		}
		earlier = ev.Rev
	}
	// Ask only now, because the history may have lost changes before the log began.
	reach, err := files.Reach(ctx, db, rt.readOptions()...)
	complete := earlier >= reach.Oldest || !reach.Since.IsZero() && reach.Since.Before(start)
	if !complete {
		first = min(first, reach.Oldest)
	}
	return first, err
}

// RevOf returns the rev of rt, or 0 if the flag was not given. For a time, it returns a rev
// at which the files that match glob are as they were then. Other files may not be.
func (rt *RevOrTime) RevOf(ctx context.Context, db *client.Client, glob string) (int64, error) {
	return rt.resolve(ctx, db, glob, "")
}

// RevOfPath is like RevOf for the files that arg names: see fileset.Of.
func (rt *RevOrTime) RevOfPath(ctx context.Context, db *client.Client, arg string) (int64, error) {
	globs := fileset.Of(arg).Globs
	if len(globs) == 1 {
		return rt.RevOf(ctx, db, globs[0])
	}
	return rt.resolve(ctx, db, globs[0], globs[1])
}

// resolve is like RevOf. It also covers the glob below, if that is not empty and the caller
// may read it. The reach of glob must include that of below.
func (rt *RevOrTime) resolve(ctx context.Context, db *client.Client, glob, below string) (int64, error) {
	if rt.Time.IsZero() {
		return rt.Rev, nil
	}
	now, err := rt.useStoreTime(ctx, db)
	if err != nil {
		return 0, err
	}
	current, err := db.Rev(ctx, rt.readOptions()...)
	if err != nil {
		return 0, err
	}
	s := revSearch{RevOrTime: rt, now: now, until: current}
	err = s.scan(ctx, db, glob)
	if below != "" && errors.Is(err, client.ErrDenied) { // the right to DIR/** doesn't cover DIR
		return rt.resolve(ctx, db, below, "")
	}
	if err != nil {
		return 0, err
	}
	if below != "" {
		if err := s.scan(ctx, db, below); err != nil && !errors.Is(err, client.ErrDenied) {
			return 0, err
		}
	}
	if rt.futureErr != nil && rt.Time.Truncate(time.Second).After(s.latest) {
		return 0, rt.futureErr
	}
	// Ask only now, because the history may have lost changes before the scan began.
	reach, err := db.Reach(ctx, glob, rt.readOptions()...)
	switch {
	case err != nil:
		return 0, err
	case s.lastChange > reach.Oldest:
		return s.lastChange, nil
	case reach.Since.IsZero():
		return rt.oldestRev(ctx, db, reach)
	case rt.Time.Before(reach.Since) && rt.Partial:
		return s.partialRev(ctx, db, reach, glob, below)
	case rt.Time.Before(reach.Since):
		return 0, tooEarly(reach.Since, reach.Oldest)
	}
	return s.until, nil // reach.Oldest has the same files, but may leave the history at any moment
}

// revSearch finds the revs at which some files are as they were at a time.
type revSearch struct {
	*RevOrTime
	now        time.Time // of the store, or zero
	lastChange int64     // rev of their last change up to the time; 0 if the history has none
	until      int64     // last rev before their next change
	latest     time.Time // of all changes that were read
}

// scan adds the files that match glob to the search.
func (s *revSearch) scan(ctx context.Context, db *client.Client, glob string) error {
	var changed int64
	var last time.Time // of the last change that was read
	var since int64    // first rev with that time
	for ev, err := range db.Log(ctx, glob, s.logOptions()...) {
		if err != nil {
			return err
		}
		if !ev.Time.Equal(last) {
			since = ev.Rev
			last = ev.Time
		}
		if last.After(s.Time) {
			s.until = min(s.until, ev.Rev-1)
			break
		}
		changed = ev.Rev
	}
	if !s.now.IsZero() && since != changed { // there is a later change, or another one at the same time
		if err := archive.CheckTime(since, last, s.now); err != nil {
			return fmt.Errorf("%s %s: %w", s.name, s.text, err)
		}
	}
	s.lastChange = max(s.lastChange, changed)
	if last.After(s.latest) {
		s.latest = last
	}
	return nil
}

// partialRev is resolve for a time before reach. The log has holes there, so it asks the store.
func (s *revSearch) partialRev(ctx context.Context, db *client.Client, reach client.Reach, glob, below string) (int64, error) {
	if !s.now.IsZero() {
		if err := archive.CheckTime(reach.Oldest, reach.Since, s.now); err != nil {
			return 0, fmt.Errorf("%s %s: %w", s.name, s.text, err)
		}
	}
	rev, err := db.RevAt(ctx, glob, s.Time, s.readOptions()...)
	if err == nil && below != "" {
		var higher int64
		higher, err = db.RevAt(ctx, below, s.Time, s.readOptions()...)
		if errors.Is(err, client.ErrDenied) {
			return rev, nil
		}
		rev = max(rev, higher)
	}
	if errors.Is(err, client.ErrTooLate) {
		return 0, tooEarly(reach.Since, reach.Oldest)
	}
	return rev, err
}

// oldestRev returns the first rev of the store's history, unless rt is before it. It is for
// files whose reach has no time, because they have lost no history.
func (rt *RevOrTime) oldestRev(ctx context.Context, db *client.Client, reach client.Reach) (int64, error) {
	opts := rt.logOptions()
	if reach.Oldest == 0 { // it doesn't matter what other directories have lost
		opts = append(opts, client.Thinned(func(int64) {}))
	}
	for ev, err := range db.Log(ctx, "/**", opts...) {
		switch {
		case errors.Is(err, client.ErrDenied):
			return 0, errors.New("the history has no change of these files up to that time: use a rev from 'doozer log' instead")
		case err == nil && ev.Time.After(rt.Time):
			return 0, tooEarly(ev.Time, ev.Rev)
		}
		return ev.Rev, err
	}
	return 0, errors.New("the store has no history")
}

// tooEarlyError is the error for a time before the history.
type tooEarlyError struct {
	start time.Time
	rev   int64
}

func tooEarly(start time.Time, rev int64) error { return &tooEarlyError{start, rev} }

func (e *tooEarlyError) Error() string {
	return fmt.Sprintf("the history starts at %s with rev %d; for an earlier state, "+
		"use a rev that 'doozer log' shows, an archive or a backup", cli.Stamp(e.start), e.rev)
}

func (rt *RevOrTime) readOptions() []client.ReadOption {
	if rt.Local {
		return []client.ReadOption{client.Local()}
	}
	return nil
}

func (rt *RevOrTime) logOptions() []client.LogOption {
	if rt.Local {
		return []client.LogOption{client.NoValues(), client.Local()}
	}
	return []client.LogOption{client.NoValues()}
}
