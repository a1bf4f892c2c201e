package fileset

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
)

// askLogTimeout limits the read of the log that orders the events of a watch. Within
// that time, a progress mark gives the same answer.
const askLogTimeout = time.Second

// Watcher is a watch that has started. Its methods are those of client.Watcher.
type Watcher interface {
	Next(ctx context.Context) (client.Event, error)
	Close() error
}

// Watch starts a watch of the files, with the options and guarantees of Client.Watch. The
// caller must close it.
func (f Files) Watch(ctx context.Context, db *client.Client, opts ...client.WatchOption) (Watcher, error) {
	return f.watch(ctx, db, false, opts)
}

// WatchEagerly is like Watch, but its events cost no requests while Path remains a file or remains
// a directory. When Path changes between the two, Event.More and progress marks may be wrong. If it
// changes back at once, so may the order between the file and the files below it.
func (f Files) WatchEagerly(ctx context.Context, db *client.Client, opts ...client.WatchOption) (Watcher, error) {
	return f.watch(ctx, db, true, opts)
}

// Wait is like Client.Wait.
func (f Files) Wait(ctx context.Context, db *client.Client, from int64) (client.Event, error) {
	w, err := f.Watch(ctx, db, client.From(from), client.NoResync())
	if err != nil {
		return client.Event{}, err
	}
	defer w.Close()
	return w.Next(ctx)
}

func (f Files) watch(ctx context.Context, db *client.Client, eager bool, opts []client.WatchOption) (Watcher, error) {
	if len(f.Globs) == 1 {
		w := db.Watcher(f.Globs[0], opts...)
		if err := w.Start(ctx); err != nil {
			w.Close()
			return nil, err
		}
		return w, nil
	}
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	p := &watchPair{files: f, db: db, cfg: client.WatchConfigOf(opts...), eager: eager, stop: stop}
	err := f.forEachGlob(ctx, db, func(glob string) error { return p.start(ctx, lifetime, glob, opts) })
	if err == nil && len(p.sides) == 2 {
		return p, nil
	}
	p.Close()
	if err != nil {
		return nil, err
	}
	return Files{Globs: []string{p.sides[0].glob}}.Watch(ctx, db, opts...) // the caller may read only this one
}

// watchPair merges the watch of a file with the watch of the files below its path. No single glob
// matches both: /app** also matches /apple, needs the right to read it, and reaches back only as
// far as the whole parent directory.
//
// An event waits until the other side is known to have none before it. That is known at once if the
// event overwrites a file. Otherwise it costs a look at the other side's log. An eager watchPair
// looks only once: it assumes that an idle side stays idle until that side reports an event.
//
// The events of a snapshot or resync don't wait. No progress is reported until both sides have
// reached its rev.
//
// Only the caller of Next uses the fields.
type watchPair struct {
	files Files
	db    *client.Client
	cfg   client.WatchConfig
	eager bool
	sides []*watchSide // the file, and the files below it

	unfinishedSide *watchSide // the side whose last event had More set, or nil
	minProgressRev int64      // the rev of the latest snapshot or resync
	resyncing      bool       // a resync was reported, and no progress since

	stop    context.CancelFunc
	readers sync.WaitGroup
}

// unknownRev is the position of a side that has not reported one, and endRev that of a side
// that has ended.
const (
	unknownRev = -1
	endRev     = math.MaxInt64
)

// watchSide is the watch of one glob.
type watchSide struct {
	glob    string
	reports chan sideReport // from the goroutine that reads the watch

	head         *client.Event // the next event, or nil if it has not arrived
	deliveredRev int64         // all events up to this rev were delivered
	catchingUp   bool          // in a snapshot or resync, which the next mark ends
	hasAskedLog  bool          // the other side's log was read for head
	idle         bool          // its log had no further event, and none has arrived since
}

// sideReport is an event, an error or, if it has neither, a progress mark.
type sideReport struct {
	event *client.Event
	err   error
	mark  int64
	// resync is not nil if this is the first report of a resync.
	resync *resync
}

type resync struct{ from, to int64 }

// start adds a side. Its goroutine runs until lifetime is done.
func (p *watchPair) start(ctx, lifetime context.Context, glob string, opts []client.WatchOption) error {
	reports := make(chan sideReport)
	s := &watchSide{glob: glob, reports: reports, deliveredRev: p.cfg.From - 1, catchingUp: p.cfg.Snapshot}
	var pending *resync
	send := func(r sideReport) {
		r.resync = pending
		pending = nil
		select {
		case reports <- r:
		case <-lifetime.Done():
		}
	}
	opts = append(slices.Clip(opts), client.Progress(func(rev int64) { send(sideReport{mark: rev}) }))
	if !p.cfg.NoResync {
		opts = append(opts, client.Resynced(func(from, to int64) { pending = &resync{from, to} }))
	}
	w := p.db.Watcher(glob, opts...)
	if err := w.Start(ctx); err != nil {
		w.Close()
		return err
	}
	p.sides = append(p.sides, s)
	p.readers.Go(func() {
		defer w.Close()
		for lifetime.Err() == nil {
			ev, err := w.Next(lifetime)
			send(sideReport{event: &ev, err: err})
		}
	})
	return nil
}

func (p *watchPair) Close() error {
	p.stop()
	p.readers.Wait()
	return nil
}

func (p *watchPair) Next(ctx context.Context) (client.Event, error) {
	for {
		s := p.first()
		switch {
		case s != nil && p.isDue(s):
			return p.deliver(s), nil
		case s != nil && !s.hasAskedLog && p.other(s).deliveredRev != unknownRev:
			s.hasAskedLog = true
			p.askLog(ctx, p.other(s), s.head.Rev)
		default:
			if err := p.receive(ctx); err != nil {
				return client.Event{}, err
			}
		}
	}
}

func (p *watchPair) other(s *watchSide) *watchSide {
	if s == p.sides[0] {
		return p.sides[1]
	}
	return p.sides[0]
}

// first returns the side whose head comes next among those that have arrived, or nil.
func (p *watchPair) first() *watchSide {
	file, below := p.sides[0], p.sides[1]
	s := below
	switch {
	case p.unfinishedSide != nil:
		s = p.unfinishedSide
	case file.head == nil:
	case below.head == nil || file.catchingUp:
		s = file
	case !below.catchingUp && precedes(file.head, below.head):
		s = file
	}
	if s.head == nil {
		return nil
	}
	return s
}

// isDue reports whether the head of s, the first side, can be delivered.
func (p *watchPair) isDue(s *watchSide) bool {
	other := p.other(s)
	if s == p.unfinishedSide || s.catchingUp || other.head != nil {
		return true
	}
	if p.eager && other.idle {
		return true
	}
	if !s.head.Del && s.head.Created != 0 { // while a file exists, the other side can't change
		return other.deliveredRev >= s.head.Created
	}
	return other.deliveredRev >= s.head.Rev
}

// deliver removes the head of s, and returns it.
func (p *watchPair) deliver(s *watchSide) client.Event {
	ev := *s.head
	s.head = nil
	p.unfinishedSide = nil
	if ev.More {
		p.unfinishedSide = s
	}
	if s.catchingUp || ev.More {
		return ev
	}
	s.deliveredRev = ev.Rev
	if other := p.other(s); other.head != nil {
		ev.More = other.head.Rev == ev.Rev
		other.hasAskedLog = other.hasAskedLog && !ev.Del // this may have been the last event before its head
	} else {
		other.deliveredRev = max(other.deliveredRev, ev.Rev)
	}
	return ev
}

// askLog advances s towards rev without waiting for its next mark. After an error it does
// nothing, since that mark gives the same answer.
func (p *watchPair) askLog(ctx context.Context, s *watchSide, rev int64) {
	ctx, cancel := context.WithTimeout(ctx, askLogTimeout)
	defer cancel()
	now, err := commonRev(ctx, p.db, 0, p.cfg.Local)
	if err != nil {
		return
	}
	if now < rev { // the store was restored, so no mark will reach rev, and both sides will fail or resync
		s.deliveredRev = rev
		return
	}
	opts := []client.LogOption{client.From(s.deliveredRev + 1), client.To(now), client.NoValues()}
	if p.cfg.Local {
		opts = append(opts, client.Local())
	}
	for ev, err := range p.db.Log(ctx, s.glob, opts...) {
		if err == nil {
			s.deliveredRev = ev.Rev - 1
		}
		return
	}
	s.deliveredRev = now
	s.idle = true
}

// receive waits for a report of a side that has no head.
func (p *watchPair) receive(ctx context.Context) error {
	var from [2]chan sideReport
	for i, s := range p.sides {
		if s.head == nil && (p.unfinishedSide == nil || p.unfinishedSide == s) {
			from[i] = s.reports
		}
	}
	select {
	case r := <-from[0]:
		return p.handle(ctx, p.sides[0], r)
	case r := <-from[1]:
		return p.handle(ctx, p.sides[1], r)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// handle processes a report of s.
func (p *watchPair) handle(ctx context.Context, s *watchSide, r sideReport) error {
	if r.err != nil {
		if p.other(s).deliveredRev == endRev || !p.files.canOmit(ctx, p.db, s.glob, r.err) {
			return r.err
		}
		*s = watchSide{glob: s.glob, deliveredRev: endRev} // the caller's rule has become narrower
		return nil
	}
	if r.resync != nil {
		p.beginResync(s, r.resync)
	}
	if r.event != nil {
		s.head = r.event
		s.hasAskedLog = false
		s.idle = false
		if !s.catchingUp {
			s.deliveredRev = max(s.deliveredRev, r.event.Rev-1)
		}
		return nil
	}
	if s.catchingUp {
		s.catchingUp = false
		s.deliveredRev = r.mark
		p.minProgressRev = max(p.minProgressRev, r.mark)
	}
	s.deliveredRev = max(s.deliveredRev, r.mark)
	other := p.other(s)
	if rev := min(s.deliveredRev, other.deliveredRev); rev >= p.minProgressRev && !other.catchingUp {
		p.resyncing = false
		if p.cfg.Progress != nil {
			p.cfg.Progress(rev)
		}
	}
	return nil
}

// beginResync drops both positions, because a restore makes revs go back. If both sides resync
// together, it reports that once.
func (p *watchPair) beginResync(s *watchSide, r *resync) {
	s.catchingUp = true
	s.idle = false
	s.deliveredRev = unknownRev
	if other := p.other(s); other.deliveredRev != endRev {
		other.deliveredRev = unknownRev
		other.idle = false
	}
	if p.resyncing {
		return
	}
	p.resyncing = true
	p.minProgressRev = r.to
	if p.cfg.Resynced != nil {
		p.cfg.Resynced(r.from, r.to)
	}
}
