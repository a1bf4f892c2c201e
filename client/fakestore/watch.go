package fakestore

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// progressEvery is the interval of calls to the function of the option Progress.
const progressEvery = time.Second

// Watch yields the changes of files that match glob. Changes that occur while the
// client is cut off are read from the history after Heal. Some changes of volatile
// files may then be missing. If the history no longer has all of the changes, the
// watch fails or resyncs, like a real client's.
func (c *Client) Watch(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Event, error] {
	return func(yield func(client.Event, error) bool) {
		w := newWatch(c, glob, client.WatchConfigOf(opts...))
		for {
			ev, err := w.next(ctx)
			if !yield(ev, errorOf("watch", glob, err)) || err != nil {
				return
			}
		}
	}
}

// WatchSteps is like Watch, but yields the events of each rev together. A snapshot or
// a resync is one step, even if it has no events.
func (c *Client) WatchSteps(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Step, error] {
	return func(yield func(client.Step, error) bool) {
		w := newWatch(c, glob, client.WatchConfigOf(opts...))
		for {
			step, err := w.step(ctx)
			if !yield(step, errorOf("watch", glob, err)) || err != nil {
				return
			}
		}
	}
}

// Wait returns the first change with a rev of at least from to a file that matches
// glob. If from is 0, it returns the next change.
func (c *Client) Wait(ctx context.Context, glob string, from int64) (client.Event, error) {
	ev, err := newWatch(c, glob, client.WatchConfig{From: from, NoResync: true}).next(ctx)
	return ev, errorOf("wait", glob, err)
}

// watch is one watch. Only the goroutine that calls next uses it.
type watch struct {
	c    *Client
	cfg  client.WatchConfig
	glob *store.Glob
	err  error // from checking the request

	// nextCut is closed by the next Cut. It is nil without the option Interrupted, and while
	// the watch is not connected.
	nextCut <-chan struct{}

	begun bool
	// caughtUp: the watch has processed log[:at]. Otherwise it has to catch up from
	// pos.
	caughtUp bool
	at       int
	// pos: every change with rev <= pos in the store's timeline has been queued.
	pos   int64
	epoch uint64
	queue []client.Event
	// queueIsSnapshot is set if queue is a snapshot or a resync, which may be empty.
	queueIsSnapshot bool
	// known contains the revs of the consumer's files. It is nil without Snapshot.
	known map[string]int64
	// resyncFrom is the last rev before the changes that a resync replaces, or -1 without
	// a resync.
	resyncFrom int64
}

func newWatch(c *Client, glob string, cfg client.WatchConfig) *watch {
	w := &watch{c: c, cfg: cfg, resyncFrom: -1}
	w.glob, w.err = store.CompileGlob(glob)
	if cfg.Snapshot {
		w.known = make(map[string]int64)
		if cfg.From != 0 {
			w.err = fmt.Errorf("%w: Snapshot excludes From", client.ErrBadRequest)
		}
	}
	return w
}

// next returns the next event.
func (w *watch) next(ctx context.Context) (client.Event, error) {
	for len(w.queue) == 0 {
		if err := w.await(ctx); err != nil {
			return client.Event{}, err
		}
	}
	return w.pop(), nil
}

// step returns the next step.
func (w *watch) step(ctx context.Context) (step client.Step, err error) {
	if len(w.queue) == 0 {
		if err := w.await(ctx); err != nil {
			return step, err
		}
	}
	step.Rev = w.pos
	if !w.queueIsSnapshot {
		step.Rev = w.queue[0].Rev
	}
	for len(w.queue) > 0 && (w.queueIsSnapshot || w.queue[0].Rev == step.Rev) {
		step.Events = append(step.Events, w.pop())
	}
	return step, nil
}

func (w *watch) pop() client.Event {
	ev := w.queue[0]
	w.queue = w.queue[1:]
	w.c.s.count(func(n *Counts) { n.Wakes++ })
	return ev
}

// await refills the empty queue. It remains empty only for a snapshot or a resync.
func (w *watch) await(ctx context.Context) error {
	w.queueIsSnapshot = false
	for w.err == nil && len(w.queue) == 0 && !w.queueIsSnapshot {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		w.reportCut()
		cut, err := w.c.waitHealed(ctx)
		if err != nil {
			return err
		}
		w.caughtUp = w.caughtUp && !cut
		if w.nextCut == nil && w.cfg.Interrupted != nil {
			w.nextCut = w.c.cuts.Next()
		}
		wait, err := w.fill()
		if err != nil {
			w.err = err
		}
		if w.resyncFrom >= 0 && w.cfg.Resynced != nil {
			w.cfg.Resynced(w.resyncFrom, w.pos)
		}
		w.resyncFrom = -1
		if wait == nil {
			continue
		}
		if err := w.sleep(ctx, wait); err != nil {
			return err
		}
	}
	return w.err
}

// reportCut calls the function of the option Interrupted if the client was cut off.
func (w *watch) reportCut() {
	select {
	case <-w.nextCut:
		w.nextCut = nil
		w.cfg.Interrupted()
	default:
	}
}

// sleep waits for a matching change and reports progress to the consumer.
func (w *watch) sleep(ctx context.Context, wait *changeWaiter) error {
	var tick <-chan time.Time
	if w.cfg.Progress != nil {
		w.cfg.Progress(w.pos)
		t := time.NewTicker(progressEvery)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-wait.woken:
			return nil
		case <-w.nextCut:
			w.c.s.giveUp(wait)
			return nil
		case <-tick:
			w.c.s.giveUp(wait)
			return nil
		case <-ctx.Done():
			w.c.s.giveUp(wait)
			return ctx.Err()
		}
	}
}

// fill queues new events. If there are no new events, it returns a waiter for the
// next change.
func (w *watch) fill() (*changeWaiter, error) {
	s := w.c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	epoch := s.tree.Config().Epoch
	w.caughtUp = w.caughtUp && w.epoch == epoch
	w.epoch = epoch
	var err error
	switch {
	case !w.begun && w.known != nil:
		err = w.resync()
	case !w.begun && w.cfg.From <= 0:
		w.pos = s.tree.Rev()
	case !w.caughtUp:
		if !w.begun {
			w.pos = w.cfg.From - 1
		}
		err = w.catchUp()
	default:
		for _, ev := range s.log[w.at:] {
			if ev.Rev > w.pos && w.glob.Match(ev.Path) {
				ev.More = false // the rest of its transaction may not match
				w.queue = append(w.queue, ev)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	w.begun = true
	w.caughtUp = true
	w.at = len(s.log)
	w.pos = max(w.pos, s.tree.Rev())
	linkRevs(w.queue)
	w.updateKnown()
	if len(w.queue) > 0 || w.queueIsSnapshot {
		return nil, nil
	}
	return s.wait(w.glob), nil
}

// catchUp queues the changes after pos, or resyncs if the history no longer has all
// of them. The caller holds s.mu.
func (w *watch) catchUp() (err error) {
	s := w.c.s
	if oldest := s.oldestOf(w.glob); w.pos < oldest {
		if w.cfg.NoResync {
			return &store.Error{Code: store.TooLate, Rev: oldest}
		}
		w.resyncFrom = w.pos
		return w.resync()
	}
	if w.pos < s.tree.Rev() {
		w.queue, err = s.changes(w.glob, w.pos+1, 0)
	}
	return err
}

// resync queues the difference between the consumer's files and the current files.
// Without Snapshot, the consumer's files are unknown, and resync queues all files
// that changed since pos. The caller holds s.mu.
func (w *watch) resync() error {
	files, err := w.c.s.find(w.glob, 0)
	if err != nil {
		return err
	}
	w.queueIsSnapshot = true
	there := make(map[string]bool)
	for _, f := range files {
		there[f.Path] = true
		if rev, ok := w.known[f.Path]; w.known == nil && f.Rev > w.pos || w.known != nil && (!ok || rev != f.Rev) {
			w.queue = append(w.queue, client.Event{File: f})
		}
	}
	for path := range w.known {
		if !there[path] {
			w.queue = append(w.queue, client.Event{Path: path, Rev: w.c.s.tree.Rev(), Del: true})
		}
	}
	if w.begun || w.known == nil { // a first snapshot stays in order of the paths
		slices.SortFunc(w.queue, func(a, b client.Event) int {
			return cmp.Or(cmp.Compare(a.Rev, b.Rev), cmp.Compare(a.Path, b.Path))
		})
	}
	for i := range w.queue {
		w.queue[i].More = i+1 < len(w.queue)
	}
	return nil
}

// updateKnown records the files that the consumer will have after the queue.
func (w *watch) updateKnown() {
	if w.known == nil {
		return
	}
	for _, ev := range w.queue {
		if ev.Del {
			delete(w.known, ev.Path)
		} else {
			w.known[ev.Path] = ev.Rev
		}
	}
}

// linkRevs sets More for consecutive events of the same rev.
func linkRevs(list []client.Event) {
	for i := range list {
		if i+1 < len(list) && list[i+1].Rev == list[i].Rev {
			list[i].More = true
		}
	}
}
