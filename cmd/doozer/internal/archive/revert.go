package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/archive"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/tree"
	"github.com/doozer-store/doozer/internal/livestate"
)

// revertFlags are the flags of revert.
type revertFlags struct {
	to      targetFlag
	from    string
	dryRun  bool
	live    bool
	message string
}

func (c *command) addRevert(root *cobra.Command) {
	var flags revertFlags
	cmd := c.Add(root, cli.Verb{
		Use:      "revert GLOB --to REV|TIME [--from ADDR]",
		Synonyms: []string{"rollback", "undo"},
		Short:    "Restore files to an earlier rev or time",
		Long: `Revert restores the files that match a glob to an earlier state. Files that have changed
get their old values, deleted files are restored, and new files are deleted. Revert
prints the rev of the change, which you can revert like any other. --to is a rev, a time
(local unless it has a zone), or a time span before now: 10m, 2h, 3d. A time can also be
14:00, 'yesterday 14:00', a date, or what date and git log print.

Up to 128 files with a total of 1 MiB change in one transaction. Larger reverts take
several transactions. Revert then prints their number first, and other clients may see
only some of the files reverted. If a file changes in the meantime, revert does not
change it and stops with an error. After an error, repeat the same command for the
remaining files, but use the rev that was printed instead of a time span.

Revert does not change sessions, files below /ctl and other live state: files by which
running programs coordinate, such as locks, services, jobs and sequences. They are
included if GLOB begins with their directory, or with --live-state. A sequence never goes
back, but a deleted one returns with its last number.

'doozer log' shows how far back the history goes. Where it is not complete, revert one
file at a time, to a rev that log prints for it. For an older state, use a backup:
'doozerd look BACKUP' serves it, and --from copies the files from there, in the last
state of the backup or as of --to.`,
		Examples: []string{
			"doozer revert '/app/**' --to 120 --dry-run",
			"doozer revert '/app/**' --to 10m -m 'the new limits were wrong'",
			"doozer revert '/app/**' --from /tmp/doozerd-look-1201338104/key --dry-run",
		},
		Args: cli.Args("GLOB"),
		Exit: `  0   done, or nothing to revert
  1   another client changed a file; nothing was reverted
  2   any other error; the message reports whether some files were reverted
  3   no file matches, now or at the earlier rev
  64  usage`,
		Writes: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			if flags.to.Target == (archive.Target{}) && flags.from == "" {
				return cli.Usagef("missing flag --to: the rev or time to restore")
			}
			return c.WithCalls(ctx, func(ctx context.Context, db *client.Client) error {
				from := db
				if flags.from != "" {
					var err error
					if from, err = c.OpenOther(ctx, "--from", flags.from); err != nil {
						return backupHint(err, flags.from)
					}
					defer from.Close()
				}
				return c.revert(ctx, db, from, args[0], &flags)
			})
		},
	})
	cmd.Flags().Var(&flags.to, "to", "rev or time to restore")
	cmd.Flags().StringVar(&flags.from, "from", "", "copy the files from the store at these `addresses`, or with this key file; 'doozerd look' prints its own")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "print and check what would change, without changing it")
	addLiveState(cmd, &flags.live)
	cli.AddMessage(cmd, &flags.message)
}

// backupHint adds advice to the error of a --from that names a file or directory
// without a key, because it may be a backup.
func backupHint(err error, from string) error {
	_, usage := errors.AsType[*cli.UsageError](err)
	if _, none := os.Stat(from); usage && none == nil {
		return cli.Usagef("%w; if this is a backup, run 'doozerd look %s', and use the key that it prints with --from", err, from)
	}
	return err
}

// revert restores files in db to an earlier state in from, which is db unless
// --from was given.
func (c *command) revert(ctx context.Context, db, from *client.Client, glob string, flags *revertFlags) error {
	now, err := db.Rev(ctx)
	if err != nil {
		return err
	}
	last := now
	if from != db {
		if last, err = from.Rev(ctx); err != nil {
			return err
		}
	}
	rev := last
	if flags.to.Target != (archive.Target{}) {
		rev, err = flags.to.revAt(ctx, from, glob)
	}
	if err != nil {
		return err
	}
	if !flags.to.Time.IsZero() {
		c.Warn(fmt.Sprintf("%s was rev %d", cli.Stamp(flags.to.Time), rev))
	}
	if rev > last {
		return cli.Usagef("--to is in the future: the store is only at rev %d", last)
	}
	if from != db { // reverting to a wrong store would delete all files
		if err := anyFile(ctx, from, glob, rev, "--from: "); err != nil {
			return err
		}
	}
	plan, err := tree.PlanRevert(ctx, glob, tree.Moment{DB: from, Rev: rev}, tree.Moment{DB: db, Rev: now}, neverReverted)
	if err != nil {
		return err
	}
	since := rev + 1
	if from != db {
		since = 0
	}
	if plan, err = c.keepLiveState(ctx, db, plan, newSelection(glob, flags.live), since); err != nil {
		return err
	}
	if len(plan) == 0 {
		if err := anyFile(ctx, db, glob, now, ""); err != nil {
			return err
		}
		if flags.dryRun {
			return nil
		}
		c.Warn(fmt.Sprintf("nothing to revert: the files are the same as at rev %d", rev))
		return c.Print(fmt.Sprint(now), revJSON{now})
	}
	if flags.message == "" {
		if flags.message = fmt.Sprintf("revert to rev %d", rev); from != db {
			flags.message += " of another store"
		}
	}
	if flags.dryRun {
		if err := c.printPlan(plan); err != nil {
			return err
		}
		return revertError(plan.Check(ctx, db, flags.message), tree.Done{}, rev)
	}
	if n := plan.Transactions(); n > 1 {
		c.Warn(fmt.Sprintf("reverting %d files to rev %d in %d transactions", len(plan), rev, n))
	}
	done, err := plan.Do(ctx, db, flags.message)
	if err != nil {
		return revertError(err, done, rev)
	}
	c.warnDeleted(plan, rev, now)
	return c.PrintRev(done.Rev)
}

// warnDeleted reports the files that a revert to rev has deleted, since a rev that is too
// early deletes all of them. before is the rev before the revert.
func (c *command) warnDeleted(plan tree.Plan, rev, before int64) {
	var paths []string
	for _, d := range plan {
		if d.A == nil {
			paths = append(paths, d.Name)
		}
	}
	if len(paths) == 0 {
		return
	}
	what := paths[0]
	if len(paths) > 1 {
		what += fmt.Sprintf(" and %d more", len(paths)-1)
	}
	c.Warn(fmt.Sprintf("deleted %s, which did not exist at rev %d; to undo this, revert --to %d", what, rev, before))
}

// neverReverted reports whether a file has no meaning at another time.
func neverReverted(f client.File) bool {
	return strings.HasPrefix(f.Path, "/ctl/") || kindOf(&f) == livestate.Sessions
}

// keepLiveState removes the changes that the user did not select. It also removes
// changes of sequences that exist, since they would give out numbers twice. A
// deleted sequence gets the last number that it had in db from the rev since on, or
// in the whole history if since is 0.
func (c *command) keepLiveState(ctx context.Context, db *client.Client, plan tree.Plan, selected *selection, since int64) (tree.Plan, error) {
	kept := plan[:0]
	for _, d := range plan {
		if selected.omits(d.Name, d.A, d.B) {
			continue
		}
		if kindOf(d.A, d.B) == livestate.Sequences {
			if d.B != nil {
				c.Warn(d.Name + " was not changed: a sequence never goes back")
				continue
			}
			for ev, err := range db.Log(ctx, d.Name, client.From(since)) {
				if err != nil {
					return nil, err
				}
				if kindOf(&ev.File) == livestate.Sequences {
					d.A.Value = ev.Value
				}
			}
		}
		kept = append(kept, d)
	}
	c.warnOmitted(selected)
	return kept, nil
}

type revJSON struct {
	Rev int64 `json:"rev"`
}

// anyFile returns an error that begins with where if glob matches no file at rev.
func anyFile(ctx context.Context, db *client.Client, glob string, rev int64, where string) error {
	for _, err := range db.Walk(ctx, glob, client.NoValues(), client.Limit(1), client.AtRev(rev)) {
		return err
	}
	return cli.Exit(cli.StatusNoFile, fmt.Errorf("%s%w", where, noMatch(glob)))
}

// printPlan prints a line or a JSON object for each file.
func (c *command) printPlan(plan tree.Plan) error {
	for _, d := range plan {
		kind := "set"
		if d.A == nil {
			kind = "del"
		}
		err := c.Print(kind+" "+d.Name, struct {
			Kind string `json:"kind"`
			Path string `json:"path"`
		}{kind, d.Name})
		if err != nil {
			return err
		}
	}
	return nil
}

// revertError adds to err how many files were reverted before the failure.
func revertError(err error, done tree.Done, rev int64) error {
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok && done.Files == 0 {
		return cli.Exit(cli.StatusCondition, fmt.Errorf("%s was changed by another client; nothing was reverted; try again", mismatch.Path))
	}
	return done.Stopped(err, "files were reverted", fmt.Sprintf("repeat the command with --to %d", rev))
}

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
		if errors.Is(err, client.ErrDenied) {
			return 0, errors.New("the history has no change of these files up to that time: use a rev from 'doozer log' instead")
		}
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
