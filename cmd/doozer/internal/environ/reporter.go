package environ

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/client/tree"
)

// reporter shows an instance in 'doozer rollout'. The updater owns it.
type reporter struct {
	program   string
	publisher *rollout.Publisher // nil until the store has accepted it

	// seen are the settings of the last report. They are replaced only if a file has changed, since
	// each new rev would cost a write.
	seen settings
	// mayMissFiles is set if the key's rule has exceptions in one of the directories. No watch
	// reports a change of such a file, although a reader of the report may see it.
	mayMissFiles bool
}

// publish completes a report about the stored settings, and publishes it.
func (r *reporter) publish(ctx context.Context, db *client.Client, stored settings, report rollout.Report) (err error) {
	if r.publisher == nil {
		r.publisher, err = rollout.NewPublisher(ctx, db, r.program)
		if errors.Is(err, client.ErrDenied) || errors.Is(err, client.ErrTooLarge) {
			return nil // the next turn meets the same error, and prints it
		}
		if err != nil {
			return err
		}
	}
	if r.mayMissFiles || stored.written != r.seen.written || !slices.Equal(stored.dirs, r.seen.dirs) {
		visibility, err := tree.VisibilityOf(ctx, db)
		if err != nil {
			return err
		}
		r.seen = stored
		r.mayMissFiles = slices.ContainsFunc(stored.dirs, func(d rollout.Dir) bool { return visibility.MayHide(d.Path) })
	}
	report.Seen = r.seen.rev
	for _, d := range r.seen.dirs {
		if r.mayMissFiles {
			d.Files = rollout.UnknownFiles
		}
		report.Dirs = append(report.Dirs, d)
	}
	r.publisher.Publish(report)
	return nil
}

// due returns a channel that receives a value when a report is needed without any event, or nil.
func (r *reporter) due() <-chan time.Time {
	if !r.mayMissFiles {
		return nil
	}
	return time.After(rollout.NoticeLimit / 2)
}

// close removes the instance from the list. If that fails, its session expires.
func (r *reporter) close() {
	if r.publisher != nil {
		_ = r.publisher.Close()
	}
}
