package drill

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

// restoreRecord describes a restore during a run. It has discarded all changes after rev, and
// the revs of the restored store are higher by offset.
//
// The checks treat such a run as one continuous history. adjust converts the data of the run: it
// subtracts offset from the revs of the restored store, treats discarded writes as failed, and
// drops reads that may have returned discarded data.
type restoreRecord struct {
	first  *testbed.Node // node that was restored
	epoch  uint64
	rev    int64 // last rev that was kept
	offset int64 // difference between new and old revs
	// rivals has the offsets of other stores that were restored at the same time.
	// They must never serve.
	rivals []int64
	// These are times on the load's clock. The restored store has all changes that
	// callers had seen by safeUntil. Only the restored store may respond to calls
	// made after start. For pinned readers this holds from allJoined on.
	safeUntil, start, allJoined time.Duration
}

// impossibleRev replaces a rev that the restored store can't have returned. No
// history contains it.
const impossibleRev = math.MaxInt64 / 4

// beforeRestore replaces every rev from 1 to offset in a request to the restored store. These are
// the revs of the old store, and offset itself, at which the restored store counts as empty.
// beforeRestore is lower than the rev of any file.
const beforeRestore = -1

// isDiscarded reports whether the restore has discarded a rev of the old store.
func (r *restoreRecord) isDiscarded(rev int64) bool { return rev > r.rev && rev < r.offset }

// normalize converts a rev of either store to a rev of the continuous history.
func (r *restoreRecord) normalize(rev int64) int64 {
	if rev >= r.offset {
		return rev - r.offset
	}
	return rev
}

// normalizeResult converts a rev that only the restored store may have returned.
func (r *restoreRecord) normalizeResult(rev int64) int64 {
	if rev != 0 && rev < r.offset {
		return impossibleRev
	}
	return r.normalize(rev)
}

// normalizeRequest converts a rev in a request to the restored store.
func (r *restoreRecord) normalizeRequest(rev int64) int64 {
	if rev != 0 && rev <= r.offset { // the restored store was empty at this rev
		return beforeRestore
	}
	return r.normalize(rev)
}

// timelineOf identifies the store that issued rev: the old one, the restored one or a rival. It
// returns that store's offset. The offset of the old store is 0.
func (r *restoreRecord) timelineOf(rev int64) int64 {
	offset := int64(0)
	for _, o := range append([]int64{r.offset}, r.rivals...) {
		if o <= rev {
			offset = max(offset, o)
		}
	}
	return offset
}

// checkServed returns an error if a rival served a client, or if the old store
// served a client that had already reached the restored one. It must be called
// before adjust changes e.
func (r *restoreRecord) checkServed(e *runData) error {
	var p check.Problems
	reached := map[string]bool{}
	add := func(who string, rev int64) {
		switch offset := r.timelineOf(rev); {
		case rev == 0:
		case offset == r.offset:
			reached[who] = true
		case offset != 0:
			p = append(p, fmt.Sprintf("%s received rev %d from another restored store", who, rev))
		case reached[who]:
			p = append(p, fmt.Sprintf("%s received rev %d from the old store after it had reached the restored one", who, rev))
		}
	}
	for _, o := range e.ops {
		who := fmt.Sprint("caller ", o.Client)
		add(who, o.Rev)
		for _, f := range o.Files {
			add(who, f.Rev)
		}
	}
	for i, w := range e.watched {
		who := fmt.Sprintf("%s, watch %d", w.who, i)
		reached[who] = w.epoch == r.epoch
		for _, it := range w.Items {
			add(who, it.Event.Rev)
		}
	}
	for i, s := range e.segments {
		for _, ev := range s.Events {
			add(fmt.Sprintf("observer of %s, stream %d", s.From, i), ev.Rev)
		}
	}
	if len(p) > 0 {
		return p
	}
	return nil
}

// adjust converts e to the continuous history. isPinned reports whether the caller
// of an operation uses only one node.
func (r *restoreRecord) adjust(e *runData, isPinned func(check.Op) bool) {
	var ops []check.Op
	for _, o := range e.ops {
		switch {
		case o.Return <= r.safeUntil:
			ops = append(ops, o)
		case o.Call >= r.start && isPinned(o) && o.Call < r.allJoined:
			// This caller may not know the new timeline yet.
		case o.Call >= r.start:
			ops = append(ops, r.adjustNew(o))
		case o.Writes():
			ops = append(ops, r.adjustWrite(o))
		}
	}
	e.ops = ops
	e.rev = r.normalize(e.rev)
	for i := range e.segments {
		e.segments[i].Events = r.adjustEvents(e.segments[i].Events)
	}
	for i := range e.watched {
		r.adjustRecording(&e.watched[i])
	}
	for name := range e.trees {
		e.trees[name] = r.adjustEvents(e.trees[name])
		e.histories[name] = r.adjustEvents(e.histories[name])
	}
}

// adjustWrite converts a write that the restore may have discarded.
func (r *restoreRecord) adjustWrite(o check.Op) check.Op {
	if o.Outcome == check.Unknown || o.Outcome == check.OK && !r.isDiscarded(o.Rev) {
		o.Rev = r.normalize(o.Rev)
		return o
	}
	o.Outcome = check.Failed
	o.Rev = 0
	o.Index = 0
	return o
}

// adjustNew converts an operation on the restored store.
func (r *restoreRecord) adjustNew(o check.Op) check.Op {
	o.Rev = r.normalizeResult(o.Rev)
	o.If = r.normalizeRequest(o.If)
	o.At = r.normalizeRequest(o.At)
	o.Files, o.Parts = slices.Clone(o.Files), slices.Clone(o.Parts)
	for i := range o.Files {
		o.Files[i].Rev = r.normalizeResult(o.Files[i].Rev)
	}
	for i := range o.Parts {
		o.Parts[i].If = r.normalizeRequest(o.Parts[i].If)
	}
	return o
}

// adjustEvents removes discarded events.
func (r *restoreRecord) adjustEvents(list []check.Event) []check.Event {
	var left []check.Event
	for _, ev := range list {
		if !r.isDiscarded(ev.Rev) {
			ev.Rev = r.normalize(ev.Rev)
			left = append(left, ev)
		}
	}
	return left
}

// adjustRecording truncates the recording of a watch at the first discarded rev. The
// recording of a mirror continues. The mirror's copy can't be checked at discarded revs,
// but it must not keep any discarded data.
func (r *restoreRecord) adjustRecording(w *recording) {
	var items []check.Item
	before := w.From < r.offset
	for _, it := range w.Items {
		rev := max(it.Rev, it.Event.Rev)
		if r.isDiscarded(rev) && !w.mirror {
			w.TooLate = 0
			break
		}
		if r.isDiscarded(rev) && it.Kind == check.Mark {
			continue
		}
		before = before && rev < r.offset
		it.Rev = r.normalize(it.Rev)
		it.Event.Rev = r.normalize(it.Event.Rev)
		items = append(items, it)
	}
	if before && (w.TooLate >= r.offset || r.isDiscarded(w.TooLate)) {
		w.TooLate = 0 // expected: all revs from before the restore are too late
	}
	w.Items = items
	w.From = r.normalize(w.From)
	w.TooLate = r.normalize(w.TooLate)
}
