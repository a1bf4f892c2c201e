package client

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// An eventMerger turns the messages of one watch into one sequence of events. A watch gets a new
// stream whenever it moves to another node, and the merger hides these breaks. It does no I/O.
//
// Invariant: if pos >= 0, every change with rev <= pos has been queued, and no
// later one. So nothing is lost when a stream breaks: the next stream starts at
// pos+1.
type eventMerger struct {
	pos int64
	// queue[head:] has not been delivered to the consumer yet.
	queue    []queuedItem
	head     int
	timeline pipe.Timeline
	begun    bool // a message was processed
	// known contains the files that the consumer will have after the queue is
	// consumed. It is nil unless the watch has the option Snapshot.
	known map[string]knownFile
	// snapshotNumber counts the resyncs. A known file with an older number is gone.
	snapshotNumber uint32
	// noResync makes a resync an error.
	noResync bool
	// resynced is called for each resync, unless it is nil.
	resynced func(from, to int64)
	// inSnapshot: the last popped item belongs to a snapshot or is the mark at its
	// end.
	inSnapshot bool

	// mode determines how SNAPSHOT messages are processed.
	mode snapshotMode
	// changed collects the files of a resync that differ from what the consumer has.
	changed []Event
	// pendingFile is the latest file of a first snapshot. It is queued when it is known whether
	// another file follows.
	pendingFile *Event
}

// A queuedItem waits for the consumer. It is a list of changes, a single event or a progress mark.
type queuedItem struct {
	// list has changes as received. It may be shared with other watches.
	list []*doozerpb.Event
	// event was created from a snapshot.
	event *Event
	// mark is the rev of a progress mark.
	mark int64
	// endsSnapshot reports whether the mark completes a snapshot.
	endsSnapshot bool
}

// maxIdleQueue is the maximum capacity that an empty queue keeps, in items.
const maxIdleQueue = 8

type knownFile struct {
	rev int64
	// snapshotNumber is the last snapshot that contained the file.
	snapshotNumber uint32
}

// A snapshotMode says whether a snapshot is expected, and how its files are delivered.
type snapshotMode uint8

const (
	// noSnapshot: no snapshot is expected.
	noSnapshot snapshotMode = iota
	// snapshotFirst: deliver the whole snapshot, because the consumer has no files yet.
	snapshotFirst
	// snapshotDelta: deliver only the difference from what the consumer has.
	snapshotDelta
	// snapshotAll: like snapshotDelta, but without comparing revs. After a restore, the
	// same rev may be a different change.
	snapshotAll
)

// unknownPos is the value of pos before it is known.
const unknownPos = -1

// newEventMerger returns the merger of a new watch. Its pos comes from cfg.From. If From is
// not set, pos comes from the node's first progress mark or from the snapshot.
func newEventMerger(cfg WatchConfig) eventMerger {
	m := eventMerger{pos: unknownPos, noResync: cfg.NoResync, resynced: cfg.Resynced}
	if cfg.From > 0 {
		m.pos = cfg.From - 1
	}
	if cfg.Snapshot {
		m.known = make(map[string]knownFile)
		m.mode = snapshotFirst
	}
	return m
}

// started reports whether the watch has started.
func (m *eventMerger) started() bool { return m.begun && (m.pos != unknownPos || m.mode != noSnapshot) }

// request returns the request for the next stream.
func (m *eventMerger) request(glob string, cfg WatchConfig) *doozerpb.WatchRequest {
	req := &doozerpb.WatchRequest{
		Glob: glob, Local: cfg.Local, NoResync: cfg.NoResync,
		ProgressMs: uint32(watchProgress.Milliseconds()),
	}
	switch {
	case m.mode != noSnapshot:
		req.Snapshot = true
	case m.pos != unknownPos:
		req.From = m.pos + 1
	}
	return req
}

// empty reports whether the queue is empty.
func (m *eventMerger) empty() bool { return m.head == len(m.queue) }

// pop removes an event or a mark from the queue, which must not be empty.
func (m *eventMerger) pop() (ev Event, mark int64, isMark bool) {
	item := &m.queue[m.head]
	m.inSnapshot = item.event != nil || item.endsSnapshot
	switch {
	case item.list != nil:
		e := item.list[0]
		ev = eventOf(e)
		item.list = item.list[1:]
		if len(item.list) > 0 {
			ev.More = item.list[0].GetRev() == e.GetRev()
			return ev, 0, false
		}
	case item.event != nil:
		ev = *item.event
	default:
		mark, isMark = item.mark, true
	}
	*item = queuedItem{}
	m.head++
	if m.empty() {
		m.head = 0
		if cap(m.queue) > maxIdleQueue {
			m.queue = nil
		}
		m.queue = m.queue[:0]
	}
	return ev, mark, isMark
}

// push and pushMark add to the end of the queue. A mark must come after all events
// that it covers.
func (m *eventMerger) push(ev Event) { m.queue = append(m.queue, queuedItem{event: &ev}) }

func (m *eventMerger) pushMark(rev int64) { m.queue = append(m.queue, queuedItem{mark: rev}) }

// handle processes one message. first reports whether it is the first of its
// stream.
func (m *eventMerger) handle(res *doozerpb.WatchResponse, first bool) error {
	now := pipe.TimelineOf(res.GetHeader())
	if now.Compare(m.timeline) != 0 {
		m.timeline = now
		return &timelineError{rev: res.GetHeader().GetRev()}
	}
	m.timeline = max(m.timeline, now)
	m.begun = true
	switch res.GetKind() {
	case doozerpb.WatchResponse_EVENTS:
		return m.addEvents(res)
	case doozerpb.WatchResponse_SNAPSHOT:
		return m.addSnapshot(res)
	case doozerpb.WatchResponse_SNAPSHOT_END:
		return m.finishSnapshot(res.GetRev())
	case doozerpb.WatchResponse_PROGRESS:
		m.addProgress(res.GetRev(), first)
	case doozerpb.WatchResponse_RESYNC:
		if m.noResync {
			return &TooLateError{Oldest: res.GetRev()}
		}
		m.resync(snapshotDelta)
	default:
		return fmt.Errorf("%w: unknown kind of watch message: %v", ErrInternal, res.GetKind())
	}
	return nil
}

// addEvents queues changes. All changes of a rev are in the same message, so pos
// can advance to the rev of the last change.
func (m *eventMerger) addEvents(res *doozerpb.WatchResponse) error {
	if m.mode != noSnapshot {
		return fmt.Errorf("%w: changes before the end of the snapshot", ErrInternal)
	}
	list := res.GetEvents()
	for len(list) > 0 && list[0].GetRev() <= m.pos {
		list = list[1:] // the node started earlier than requested
	}
	if len(list) == 0 {
		return nil
	}
	if m.known != nil {
		for _, e := range list {
			m.updateKnown(e.GetPath(), e.GetRev(), e.GetKind() == doozerpb.Event_DEL)
		}
	}
	m.queue = append(m.queue, queuedItem{list: list})
	m.pos = list[len(list)-1].GetRev()
	return nil
}

// updateKnown records a change in known.
func (m *eventMerger) updateKnown(path string, rev int64, del bool) {
	switch {
	case m.known == nil:
	case del:
		delete(m.known, path)
	default:
		m.known[path] = knownFile{rev: rev, snapshotNumber: m.snapshotNumber}
	}
}

// addProgress processes a progress mark. The first mark of a stream only reports
// where the stream starts. That is new information only if the request did not
// specify a rev.
func (m *eventMerger) addProgress(rev int64, first bool) {
	switch {
	case m.mode != noSnapshot:
		return
	case m.pos == unknownPos:
		m.pos = rev
	case first && rev > m.pos:
		return
	}
	m.pos = max(m.pos, rev)
	m.pushMark(rev)
}

// resync prepares for a snapshot that will be delivered according to mode.
func (m *eventMerger) resync(mode snapshotMode) {
	m.mode = max(m.mode, mode)
	if m.mode == snapshotFirst {
		m.mode = snapshotDelta
	}
	m.changed, m.pendingFile = nil, nil
	m.snapshotNumber++
}

// abort is called when a stream has ended, and prepares for the next one. Queued events remain. An
// incomplete snapshot starts over, and is then compared with the part that was already delivered.
// If the argument mode is not noSnapshot, the next stream starts with a snapshot that is delivered
// in that mode.
func (m *eventMerger) abort(mode snapshotMode) {
	switch {
	case mode != noSnapshot:
		m.resync(mode)
	case m.mode == snapshotFirst:
		if len(m.known) > 0 {
			m.resync(snapshotDelta)
		}
		m.pendingFile = nil
	case m.mode != noSnapshot:
		m.resync(m.mode)
	}
}

// addSnapshot processes files of a snapshot.
func (m *eventMerger) addSnapshot(res *doozerpb.WatchResponse) error {
	if m.mode == noSnapshot {
		return fmt.Errorf("%w: unexpected snapshot", ErrInternal)
	}
	for _, e := range res.GetEvents() {
		ev := eventOf(e)
		if m.mode == snapshotFirst {
			m.deferFile(&ev)
			continue
		}
		differs := m.mode == snapshotAll || ev.Rev > m.pos
		if m.known != nil {
			have, ok := m.known[ev.Path]
			differs = m.mode == snapshotAll || !ok || have.rev != ev.Rev
			have.snapshotNumber = m.snapshotNumber
			if ok {
				m.known[ev.Path] = have
			}
		}
		if differs {
			m.changed = append(m.changed, ev)
		}
	}
	return nil
}

// deferFile queues the pending file, and makes ev the pending one. ev may be nil. The delay is
// needed because More depends on whether another event follows.
func (m *eventMerger) deferFile(ev *Event) {
	if m.pendingFile != nil {
		m.pendingFile.More = ev != nil
		m.updateKnown(m.pendingFile.Path, m.pendingFile.Rev, false)
		m.push(*m.pendingFile)
	}
	m.pendingFile = ev
}

// finishSnapshot completes a snapshot at rev.
func (m *eventMerger) finishSnapshot(rev int64) error {
	switch m.mode {
	case noSnapshot:
		return fmt.Errorf("%w: unexpected end of a snapshot", ErrInternal)
	case snapshotFirst:
		m.deferFile(nil)
	default:
		if m.resynced != nil && m.pos != unknownPos {
			m.resynced(m.pos, rev)
		}
		m.deliverDelta(rev)
	}
	m.mode, m.pos = noSnapshot, rev
	m.queue = append(m.queue, queuedItem{mark: rev, endsSnapshot: true})
	return nil
}

// deliverDelta queues the difference between the consumer's files and the snapshot
// at rev, sorted by rev.
func (m *eventMerger) deliverDelta(rev int64) {
	list := m.changed
	m.changed = nil
	for path, have := range m.known {
		if have.snapshotNumber != m.snapshotNumber {
			list = append(list, Event{Path: path, Rev: rev, Del: true})
		}
	}
	slices.SortFunc(list, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.Rev, b.Rev), cmp.Compare(a.Path, b.Path))
	})
	for i, ev := range list {
		ev.More = i+1 < len(list)
		m.updateKnown(ev.Path, ev.Rev, ev.Del)
		m.push(ev)
	}
}
