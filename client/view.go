package client

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// view combines the messages of successive Watch streams into one sequence of
// events. It does no I/O.
//
// Invariant: if pos >= 0, every change with rev <= pos has been queued, and no
// later one. So nothing is lost when a stream breaks: the next stream starts at
// pos+1.
type view struct {
	pos int64
	// queue[head:] has not been delivered to the consumer yet.
	queue    []step
	head     int
	timeline pipe.Timeline
	begun    bool // a message was processed
	// known contains the files that the consumer will have after the queue is
	// consumed. It is nil unless the watch has the option Snapshot.
	known map[string]knownFile
	round uint32
	// noResync makes a resync an error. resynced is called for each resync unless
	// it is nil.
	noResync bool
	resynced func(from, to int64)
	// inSnapshot: the last popped step belongs to a snapshot or is the mark at its
	// end.
	inSnapshot bool

	// mode determines how SNAPSHOT messages are processed. changed collects their
	// files for a resync. held is the last file of a first snapshot, until it is
	// known whether another file follows.
	mode    viewMode
	changed []Event
	held    *Event
}

// step is one of the following.
type step struct {
	// list has changes as received. It may be shared with other watches.
	list []*doozerpb.Event
	// event was created from a snapshot.
	event *Event
	// mark is a progress mark. ends reports whether it completes a snapshot.
	mark int64
	ends bool
}

// queueKept is the maximum capacity that an empty queue keeps, in steps.
const queueKept = 8

type knownFile struct {
	rev int64
	// round is the last snapshot that contained the file.
	round uint32
}

type viewMode uint8

const (
	// viewChanges: no snapshot is expected.
	viewChanges viewMode = iota
	// viewFirst: deliver the whole snapshot, because the consumer has no files yet.
	viewFirst
	// viewDelta: deliver only the difference from what the consumer has.
	viewDelta
	// viewAll: like viewDelta, but without comparing revs. After a restore, the
	// same rev may be a different change.
	viewAll
)

// unknownPos is the value of pos before it is known.
const unknownPos = -1

// newView returns the view of a new watch. Its pos comes from cfg.From. If From is
// not set, pos comes from the node's first progress mark or from the snapshot.
func newView(cfg WatchConfig) view {
	v := view{pos: unknownPos, noResync: cfg.NoResync, resynced: cfg.Resynced}
	if cfg.From > 0 {
		v.pos = cfg.From - 1
	}
	if cfg.Snapshot {
		v.known = make(map[string]knownFile)
		v.mode = viewFirst
	}
	return v
}

// started reports whether the watch has started.
func (v *view) started() bool { return v.begun && (v.pos != unknownPos || v.mode != viewChanges) }

// request returns the request for the next stream.
func (v *view) request(glob string, cfg WatchConfig) *doozerpb.WatchRequest {
	req := &doozerpb.WatchRequest{
		Glob: glob, Local: cfg.Local, NoResync: cfg.NoResync,
		ProgressMs: uint32(watchProgress.Milliseconds()),
	}
	switch {
	case v.mode != viewChanges:
		req.Snapshot = true
	case v.pos != unknownPos:
		req.From = v.pos + 1
	}
	return req
}

// empty reports whether the queue is empty.
func (v *view) empty() bool { return v.head == len(v.queue) }

// pop removes an event or a mark from the queue, which must not be empty.
func (v *view) pop() (ev Event, mark int64, isMark bool) {
	s := &v.queue[v.head]
	v.inSnapshot = s.event != nil || s.ends
	switch {
	case s.list != nil:
		e := s.list[0]
		ev = eventOf(e)
		s.list = s.list[1:]
		if len(s.list) > 0 {
			ev.More = s.list[0].GetRev() == e.GetRev()
			return ev, 0, false
		}
	case s.event != nil:
		ev = *s.event
	default:
		mark, isMark = s.mark, true
	}
	*s = step{}
	v.head++
	if v.empty() {
		v.head = 0
		if cap(v.queue) > queueKept {
			v.queue = nil
		}
		v.queue = v.queue[:0]
	}
	return ev, mark, isMark
}

// push and pushMark add to the end of the queue. A mark must come after all events
// that it covers.
func (v *view) push(ev Event) { v.queue = append(v.queue, step{event: &ev}) }

func (v *view) pushMark(rev int64) { v.queue = append(v.queue, step{mark: rev}) }

// handle processes one message. first reports whether it is the first of its
// stream.
func (v *view) handle(res *doozerpb.WatchResponse, first bool) error {
	now := pipe.TimelineOf(res.GetHeader())
	if now.Compare(v.timeline) != 0 {
		v.timeline = now
		return &timelineError{rev: res.GetHeader().GetRev()}
	}
	v.timeline = max(v.timeline, now)
	v.begun = true
	switch res.GetKind() {
	case doozerpb.WatchResponse_EVENTS:
		return v.addEvents(res)
	case doozerpb.WatchResponse_SNAPSHOT:
		return v.addSnapshot(res)
	case doozerpb.WatchResponse_SNAPSHOT_END:
		return v.finishSnapshot(res.GetRev())
	case doozerpb.WatchResponse_PROGRESS:
		v.addProgress(res.GetRev(), first)
	case doozerpb.WatchResponse_RESYNC:
		if v.noResync {
			return &TooLateError{Oldest: res.GetRev()}
		}
		v.resync(viewDelta)
	default:
		return fmt.Errorf("%w: unknown kind of watch message: %v", ErrInternal, res.GetKind())
	}
	return nil
}

// addEvents queues changes. All changes of a rev are in the same message, so pos
// can advance to the rev of the last change.
func (v *view) addEvents(res *doozerpb.WatchResponse) error {
	if v.mode != viewChanges {
		return fmt.Errorf("%w: changes before the end of the snapshot", ErrInternal)
	}
	list := res.GetEvents()
	for len(list) > 0 && list[0].GetRev() <= v.pos {
		list = list[1:] // the node started earlier than requested
	}
	if len(list) == 0 {
		return nil
	}
	if v.known != nil {
		for _, e := range list {
			v.updateKnown(e.GetPath(), e.GetRev(), e.GetKind() == doozerpb.Event_DEL)
		}
	}
	v.queue = append(v.queue, step{list: list})
	v.pos = list[len(list)-1].GetRev()
	return nil
}

// updateKnown records a change in known.
func (v *view) updateKnown(path string, rev int64, del bool) {
	switch {
	case v.known == nil:
	case del:
		delete(v.known, path)
	default:
		v.known[path] = knownFile{rev: rev, round: v.round}
	}
}

// addProgress processes a progress mark. The first mark of a stream only reports
// where the stream starts. That is new information only if the request did not
// specify a rev.
func (v *view) addProgress(rev int64, first bool) {
	switch {
	case v.mode != viewChanges:
		return
	case v.pos == unknownPos:
		v.pos = rev
	case first && rev > v.pos:
		return
	}
	v.pos = max(v.pos, rev)
	v.pushMark(rev)
}

// resync prepares for a snapshot that will be delivered according to mode.
func (v *view) resync(mode viewMode) {
	v.mode = max(v.mode, mode)
	if v.mode == viewFirst {
		v.mode = viewDelta
	}
	v.changed, v.held = nil, nil
	v.round++
}

// abort prepares for another stream. An incomplete snapshot starts over, and is
// then compared with the part that was already delivered. If mode is not
// viewChanges, the next stream starts with a snapshot that is delivered in that
// mode.
func (v *view) abort(mode viewMode) {
	switch {
	case mode != viewChanges:
		v.resync(mode)
	case v.mode == viewFirst:
		if len(v.known) > 0 {
			v.resync(viewDelta)
		}
		v.held = nil
	case v.mode != viewChanges:
		v.resync(v.mode)
	}
}

// addSnapshot processes files of a snapshot.
func (v *view) addSnapshot(res *doozerpb.WatchResponse) error {
	if v.mode == viewChanges {
		return fmt.Errorf("%w: unexpected snapshot", ErrInternal)
	}
	for _, e := range res.GetEvents() {
		ev := eventOf(e)
		if v.mode == viewFirst {
			v.hold(&ev)
			continue
		}
		differs := v.mode == viewAll || ev.Rev > v.pos
		if v.known != nil {
			have, ok := v.known[ev.Path]
			differs = v.mode == viewAll || !ok || have.rev != ev.Rev
			have.round = v.round
			if ok {
				v.known[ev.Path] = have
			}
		}
		if differs {
			v.changed = append(v.changed, ev)
		}
	}
	return nil
}

// hold queues the event that is currently held, and then holds ev, which may be
// nil. The delay is needed because More depends on whether another event follows.
func (v *view) hold(ev *Event) {
	if v.held != nil {
		v.held.More = ev != nil
		v.updateKnown(v.held.Path, v.held.Rev, false)
		v.push(*v.held)
	}
	v.held = ev
}

// finishSnapshot completes a snapshot at rev.
func (v *view) finishSnapshot(rev int64) error {
	switch v.mode {
	case viewChanges:
		return fmt.Errorf("%w: unexpected end of a snapshot", ErrInternal)
	case viewFirst:
		v.hold(nil)
	default:
		if v.resynced != nil && v.pos != unknownPos {
			v.resynced(v.pos, rev)
		}
		v.deliverDelta(rev)
	}
	v.mode, v.pos = viewChanges, rev
	v.queue = append(v.queue, step{mark: rev, ends: true})
	return nil
}

// deliverDelta queues the difference between the consumer's files and the snapshot
// at rev, sorted by rev.
func (v *view) deliverDelta(rev int64) {
	list := v.changed
	v.changed = nil
	for path, have := range v.known {
		if have.round != v.round {
			list = append(list, Event{Path: path, Rev: rev, Del: true})
		}
	}
	slices.SortFunc(list, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.Rev, b.Rev), cmp.Compare(a.Path, b.Path))
	})
	for i, ev := range list {
		ev.More = i+1 < len(list)
		v.updateKnown(ev.Path, ev.Rev, ev.Del)
		v.push(ev)
	}
}
