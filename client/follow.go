package client

import (
	"context"
	"errors"
	"iter"
	"maps"
	"sync"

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

// Follower keeps a copy of some files in memory. It is safe for concurrent use.
type Follower struct {
	stop context.CancelFunc
	done chan struct{} // closed when its goroutine has returned

	mu      sync.Mutex // guards the fields below
	view    View
	lent    bool  // a caller has view.Files, so the next change needs a new map
	unseen  bool  // Next has not returned view
	err     error // why the Follower has stopped
	changed sleep.Broadcast
}

// Follow reads the files that match glob, and keeps a copy of them up to date until Close. The
// copy is always the state at one rev, so the files of a transaction change together. It remains
// available during an outage, and catches up afterwards, also after a restore from a backup.
//
// ctx applies only to the first read. Follow fails if that read does.
func Follow(ctx context.Context, src Source, glob string) (*Follower, error) {
	first, err := readAll(ctx, src, glob)
	if err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	f := &Follower{stop: stop, done: make(chan struct{})}
	f.apply(first)
	go func() {
		defer close(f.done)
		err := track(life, src, glob, first.Rev+1, f.apply)
		if life.Err() != nil {
			err = &OpError{Op: "follow", Path: glob, Err: ErrClosed}
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.err = err
	}()
	return f, nil
}

func (f *Follower) apply(u update) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lent {
		f.view.Files = maps.Clone(f.view.Files)
		f.lent = false
	}
	f.view.apply(u)
	f.unseen = true
	f.changed.Notify()
	return true
}

// View returns the latest state, without a request to the store. Later changes don't affect the
// result. If the Follower has stopped, for example with ErrDenied, View also returns that error.
func (f *Follower) View() (View, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lent = true
	return f.view, f.err
}

// Next is like View, but waits for a state that Next has not returned yet. So its first call
// returns at once, and a slow caller skips states.
func (f *Follower) Next(ctx context.Context) (View, error) {
	for {
		f.mu.Lock()
		unseen := f.unseen
		f.unseen = false
		changed := f.changed.Next()
		if unseen {
			defer f.mu.Unlock()
			f.lent = true
			return f.view, nil
		}
		f.mu.Unlock()
		select {
		case <-changed:
		case <-f.done:
			return f.View()
		case <-ctx.Done():
			return View{}, ctx.Err()
		}
	}
}

// Close stops the Follower, and waits for that. It can be called more than once.
func (f *Follower) Close() error {
	f.stop()
	<-f.done
	return nil
}

// Views is like Follow for a loop that needs every state. It yields the current one, and then the
// state after each rev that changes it, as far as the history has them. A View is valid only until
// the next one. Views waits while the store is unavailable. If it fails, the error is the last
// element.
func Views(ctx context.Context, src Source, glob string) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		var v View
		err := track(ctx, src, glob, 0, func(u update) bool {
			v.apply(u)
			return yield(v, nil)
		})
		if err != nil {
			yield(View{}, err)
		}
	}
}

// update leads from one View to the next.
type update struct {
	Step
	whole bool // the events are all files, and replace the earlier ones
}

func (v *View) apply(u update) {
	v.Rev = u.Rev
	if u.whole {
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
func readAll(ctx context.Context, src Source, glob string) (update, error) {
	rev, err := src.Rev(ctx)
	if err != nil {
		return update{}, err
	}
	u := update{Step{Rev: rev}, true}
	for f, err := range src.Walk(ctx, glob, AtRev(rev)) {
		if err != nil {
			return update{}, err
		}
		u.Events = append(u.Events, Event{File: f})
	}
	return u, nil
}

// track calls use for each rev that changes the files, beginning at from. If from is 0, and after
// a gap, it begins with all files. It returns nil when use returns false.
func track(ctx context.Context, src Source, glob string, from int64, use func(update) bool) error {
	for ; ; from = 0 {
		err := trackUntilGap(ctx, src, glob, from, use)
		isTransient := Retryable(err) || Unavailable(err) || errors.Is(err, ErrTooLate)
		if !isTransient || errors.Is(err, ctx.Err()) {
			return err
		}
		if err := sleep.For(ctx, followPause); err != nil {
			return err
		}
	}
}

func trackUntilGap(ctx context.Context, src Source, glob string, from int64, use func(update) bool) error {
	if from == 0 {
		u, err := readAll(ctx, src, glob)
		if err != nil || !use(u) {
			return err
		}
		from = u.Rev + 1
	}
	var events []Event
	for ev, err := range src.Watch(ctx, glob, From(from), NoResync()) {
		if err != nil {
			return err
		}
		events = append(events, ev)
		if ev.More {
			continue
		}
		if !use(update{Step: Step{ev.Rev, events}}) {
			return nil
		}
		events = nil
	}
	return ctx.Err()
}
