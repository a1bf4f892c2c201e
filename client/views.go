package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Source is the part of Client that Follow and Views use. The client of package fakestore
// has it too.
type Source interface {
	Rev(ctx context.Context, opts ...ReadOption) (int64, error)
	Walk(ctx context.Context, glob string, opts ...ReadOption) iter.Seq2[File, error]
	Watch(ctx context.Context, glob string, opts ...WatchOption) iter.Seq2[Event, error]
}

// View is the state of some files at one rev. Its readers must not change it.
type View struct {
	Rev   int64
	Files map[string]File // by path
}

// Views yields the current state of the files that match glob, and then the state after each rev
// that changes it, as far as the history has them. A View is valid only until the next one. Views
// waits while the store is unavailable. If it fails, the error is the last element.
func Views(ctx context.Context, src Source, glob string) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		if err := newYieldTracker(src, glob, yield).track(ctx); err != nil {
			yield(View{}, err)
		}
	}
}

// FollowViews is like Views, but never gives up, like a Follower. It yields the error of each failed
// attempt, such as ErrDenied, and tries again after a pause. It ends when ctx is done, and after
// ErrClosed.
func FollowViews(ctx context.Context, src Source, glob string) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		newYieldTracker(src, glob, yield).trackForever(ctx, func(err error) bool { return yield(View{}, err) })
	}
}

// newYieldTracker returns a viewTracker that passes each state to yield.
func newYieldTracker(src Source, glob string, yield func(View, error) bool) *viewTracker {
	var v View
	return &viewTracker{src: src, glob: glob, use: func(u viewUpdate) bool {
		v.apply(u)
		return yield(v, nil)
	}}
}

// viewUpdate leads from one View to the next.
type viewUpdate struct {
	Step
	replacesAll bool // the events are all files, and replace the earlier ones
}

func (v *View) apply(u viewUpdate) {
	v.Rev = u.Rev
	if u.replacesAll {
		v.Files = make(map[string]File, len(u.Events))
	}
	for _, ev := range u.Events {
		if ev.Del {
			delete(v.Files, ev.Path)
		} else {
			v.Files[ev.Path] = ev.File
		}
	}
}

// readAll returns the files that match glob. Its rev is at least that of every write acknowledged
// before the call.
func readAll(ctx context.Context, src Source, glob string) (viewUpdate, error) {
	rev, err := src.Rev(ctx)
	if err != nil {
		return viewUpdate{}, err
	}
	u := viewUpdate{Step{Rev: rev}, true}
	for f, err := range src.Walk(ctx, glob, AtRev(rev)) {
		if err != nil {
			return viewUpdate{}, err
		}
		u.Events = append(u.Events, Event{File: f})
	}
	return u, nil
}

// refuseDir fails if glob is the path of a directory, which matches no file. u has the files that
// match glob.
func refuseDir(ctx context.Context, src Source, glob string, u viewUpdate) error {
	if len(u.Events) > 0 || strings.ContainsAny(glob, "*?") {
		return nil
	}
	below := strings.TrimSuffix(glob, "/") + "/**"
	for _, err := range src.Walk(ctx, below, AtRev(u.Rev), Limit(1), NoValues()) {
		if err == nil { // after an error, the caller may have rights only for a file at this path
			return &OpError{Op: "follow", Path: glob, Err: fmt.Errorf("%w: for the files below it, follow %s", ErrIsDir, below)}
		}
	}
	return nil
}

// viewTracker reads the changes of the files that match glob. Follow, Views and FollowViews all use
// it.
type viewTracker struct {
	src  Source
	glob string
	opts []WatchOption
	// use gets each rev that changes the files. If it returns false, the tracker stops.
	use func(viewUpdate) bool
	// from is the rev at which the next attempt begins. If it is 0, that begins with all files.
	from int64
	// retryBackoff sets the pauses of trackForever after errors.
	retryBackoff backoff.Backoff
}

// trackForever is like track, but doesn't give up after an error, because a right that was revoked
// may be granted again. It passes each error to report, and tries again after a pause. It stops
// when ctx is done, the client is closed, or use or report returns false.
func (t *viewTracker) trackForever(ctx context.Context, report func(error) bool) {
	t.retryBackoff = backoff.Backoff{Min: followPause, Max: maxFollowPause}
	t.opts = append(t.opts, rareMarksOption{}) // a program may follow its settings for months
	for {
		err := t.track(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !report(err) || errors.Is(err, ErrClosed) || sleep.For(ctx, t.retryBackoff.Fail()) != nil {
			return
		}
	}
}

// track runs until an error that is neither an outage nor a gap. It returns nil if use has stopped it.
func (t *viewTracker) track(ctx context.Context) error {
	for {
		err := t.attempt(ctx)
		t.from = 0
		isTransient := isOutage(err) || errors.Is(err, ErrTooLate)
		if !isTransient || errors.Is(err, ctx.Err()) {
			return err
		}
		if err := sleep.For(ctx, followPause); err != nil {
			return err
		}
	}
}

// isOutage reports whether a read has failed only because the store did not serve it. An error can
// match both a timeout and ErrDenied, if the nodes have denied the client from its start. That is
// no outage.
func isOutage(err error) bool {
	return (Retryable(err) || Unavailable(err)) && !errors.Is(err, ErrDenied)
}

// attempt reads the files if necessary, and then runs one watch.
func (t *viewTracker) attempt(ctx context.Context) error {
	if t.from == 0 {
		u, err := readAll(ctx, t.src, t.glob)
		if err != nil || !t.use(u) {
			return err
		}
		t.from = u.Rev + 1
		t.retryBackoff.Reset()
	}
	var events []Event
	for ev, err := range t.src.Watch(ctx, t.glob, append(t.opts, From(t.from), NoResync())...) {
		if err != nil {
			return err
		}
		events = append(events, ev)
		if ev.More {
			continue
		}
		if !t.use(viewUpdate{Step: Step{ev.Rev, events}}) {
			return nil
		}
		events = nil
	}
	return ctx.Err()
}
