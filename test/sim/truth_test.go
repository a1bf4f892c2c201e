package sim

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// truth records what the cluster has committed, as seen by the first node that
// applied each entry, and the outcomes reported to clients.
type truth struct {
	w       *world
	entries []entry          // by index; entries without commands are zero
	last    uint64           // highest index in entries
	base    int64            // rev of changes[0]
	changes [][]*store.Event // by rev; see at
	files   map[string][]*store.Event
	terms   map[uint64]uint64 // leader of each term
	members *membership
	// ops maps the name of a client's write to the rev at which it was applied.
	ops map[string]int64
	// notApplied maps the names of writes that must never be applied to the reason.
	notApplied map[string]string
	// history is the twin of the store's history.
	history *historyTwin
	// acked is the highest rev that any client knows of. Reads and writes that
	// start later must include it.
	acked int64
}

// entry is a hash of a log entry, with the state after it.
type entry struct {
	sum uint64
	summary
}

// summary identifies the state of a store: the hash of its tree, its rev, and the
// extent of its history.
type summary struct {
	tree                uint64
	rev, oldest, window int64
}

func summaryOf(m *state.Machine) (e summary) {
	m.View(func(st *store.Store) { e = summarize(st) })
	return e
}

func summarize(st *store.Store) summary {
	return summary{st.Hash(), st.Rev(), st.Oldest(), st.HistoryBytes()}
}

// newTruth returns the truth of a new cluster, or of a restored one.
func newTruth(w *world) *truth {
	t := &truth{
		w: w, members: newMembership(w), changes: make([][]*store.Event, 1), files: map[string][]*store.Event{},
		terms: map[uint64]uint64{}, ops: map[string]int64{}, notApplied: map[string]string{},
	}
	t.history = newHistoryTwin(t)
	if w.restored != nil {
		t.restore(w.restored)
	}
	return t
}

func (t *truth) rev() int64 { return t.base + int64(len(t.changes)) - 1 }

// at returns the changes of a rev, which must not be before base.
func (t *truth) at(rev int64) []*store.Event { return t.changes[rev-t.base] }

// recordLeader records the leader of a term.
func (t *truth) recordLeader(n *node, term uint64) {
	switch before, ok := t.terms[term]; {
	case !ok:
		t.terms[term] = n.id
		t.w.result.Leaders++
		t.w.mix(6, n.id, term)
		t.w.tracef("node %d leads term %d", n.id, term)
	case before != n.id:
		t.w.fail("nodes %d and %d both lead term %d", before, n.id, term)
	}
}

// ack records that a client knows of rev.
func (t *truth) ack(rev int64) { t.acked = max(t.acked, rev) }

// checkApplied compares an entry that n has applied with the same entry on other
// nodes.
func (t *truth) checkApplied(n *node, index uint64, now int64, commands [][]byte, results []any, before int64) {
	var d xxhash.Digest
	d.Reset()
	var b [8]byte
	put := func(v uint64) {
		binary.LittleEndian.PutUint64(b[:], v)
		_, _ = d.Write(b[:])
	}
	put(uint64(now))
	for _, c := range commands {
		put(uint64(len(c)))
		_, _ = d.Write(c)
	}
	e := entry{d.Sum64() | 1, summaryOf(n.machine.Machine)}
	t.w.mix(7, n.id, index, e.sum, e.tree)
	for uint64(len(t.entries)) <= index {
		t.entries = append(t.entries, entry{})
	}
	switch have := t.entries[index]; {
	case have.sum == 0 && index <= t.last:
		t.w.fail("node %d applies commands at index %d, but others applied none there", n.id, index)
	case have.sum == 0:
		t.addEntry(n, index, e, before)
		if t.w.violation == nil {
			t.checkReplay(n, index, before, now, commands, results)
		}
	case have.sum != e.sum:
		t.w.fail("node %d applies another entry at index %d", n.id, index)
	case have.summary != e.summary:
		t.w.fail("node %d has %v after index %d, others have %v", n.id, e.summary, index, have.summary)
	}
}

// addEntry records an entry when the first node applies it.
func (t *truth) addEntry(n *node, index uint64, e entry, before int64) {
	t.entries[index] = e
	t.last = index
	t.w.result.Entries++
	term, err := n.log.Term(index)
	if err != nil {
		t.w.fail("node %d applies entry %d, which its log lacks: %v", n.id, index, err)
		return
	}
	t.members.checkApplied(n, index, term)
	if t.w.violation != nil {
		return
	}
	if before != t.rev() {
		t.w.fail("node %d was at rev %d before index %d, others at %d", n.id, before, index, t.rev())
		return
	}
}

// checkReplay derives the changes from an entry's commands, and compares them with
// the changes that the first node made.
func (t *truth) checkReplay(n *node, index uint64, before, now int64, commands [][]byte, results []any) {
	p := t.history
	e := t.entries[index].summary
	n.machine.View(func(st *store.Store) { p.replay(st, now, commands, results) })
	if t.rev() != e.rev || p.oldest != e.oldest || p.level < 3 && p.bytes != e.window {
		t.w.fail("index %d leads node %d to %v, and its changes to rev %d, oldest %d and %d bytes", index, n.id, e, t.rev(), p.oldest, p.bytes)
		return
	}
	n.machine.View(func(st *store.Store) {
		if why := p.compare(st, before); why != "" {
			t.w.fail("node %d, after index %d and rev %d: %s", n.id, index, before, why)
		}
	})
}

// String describes the state.
func (e summary) String() string {
	return fmt.Sprintf("tree %x at rev %d, %d bytes of changes after rev %d", e.tree, e.rev, e.window, e.oldest)
}

// addEvent records a change. Its rev is at least the last known one.
func (t *truth) addEvent(e *store.Event) {
	for t.rev() < e.Rev {
		t.changes = append(t.changes, nil)
	}
	t.changes[e.Rev-t.base] = append(t.at(e.Rev), e)
	t.files[e.Path()] = append(t.files[e.Path()], e)
	if e.Message() == "" {
		return
	}
	if rev, ok := t.ops[e.Message()]; ok && rev != e.Rev {
		t.w.fail("write %s is applied at rev %d and again at rev %d", e.Message(), rev, e.Rev)
	}
	if why, ok := t.notApplied[e.Message()]; ok {
		t.w.fail("write %s is applied at rev %d, but the client got a definite failure: %s", e.Message(), e.Rev, why)
	}
	t.ops[e.Message()] = e.Rev
}

// recordNotApplied records that a write was not applied and never will be.
func (t *truth) recordNotApplied(name, why string) {
	t.notApplied[name] = why
	if rev, ok := t.ops[name]; ok {
		t.w.fail("write %s was applied at rev %d, but the client got a definite failure: %s", name, rev, why)
	}
}

// entryAt returns the last entry with commands up to index.
func (t *truth) entryAt(index uint64) entry {
	for i := min(index, t.last); i > 0; i-- {
		if t.entries[i].sum != 0 {
			return t.entries[i]
		}
	}
	return entry{}
}

// version returns the file at path as of rev, or nil.
func (t *truth) version(path string, rev int64) *store.Event {
	vs := t.files[path]
	for i := len(vs) - 1; i >= 0; i-- {
		if vs[i].Rev <= rev {
			if vs[i].Del() {
				return nil
			}
			return vs[i]
		}
	}
	return nil
}

// matchesBetween reports whether fn is true for the file at path at some rev from
// lo to hi.
func (t *truth) matchesBetween(path string, lo, hi int64, fn func(*store.Event) bool) bool {
	if fn(t.version(path, lo)) {
		return true
	}
	for _, e := range t.files[path] {
		if e.Rev > lo && e.Rev <= hi {
			if e.Del() {
				e = nil
			}
			if fn(e) {
				return true
			}
		}
	}
	return false
}

// recorder is a node's state machine. It reports every applied entry to truth.
type recorder struct {
	*state.Machine
	n       *node
	entries int
}

func newRecorder(n *node, m *state.Machine) *recorder {
	r := &recorder{Machine: m, n: n}
	r.compare(n.disk.image.meta.Index, "its checkpoint")
	return r
}

// compare checks the whole state of n after it was loaded from a checkpoint or
// snapshot.
func (r *recorder) compare(index uint64, what string) {
	if have, want := summaryOf(r.Machine), r.n.w.truth.entryAt(index).summary; have != want {
		r.n.w.fail("node %d has %v after index %d from %s, others had %v", r.n.id, have, index, what, want)
	}
}

// Apply implements consensus.StateMachine.
func (r *recorder) Apply(index uint64, now int64, commands [][]byte, results []any) {
	before := r.Rev()
	at := now
	r.entries++
	if r.n.w.cfg.Misbehavior.OtherTime && r.n.id == 2 && r.entries%20 == 0 {
		at++
	}
	r.Machine.Apply(index, at, commands, results)
	r.n.w.truth.checkApplied(r.n, index, now, commands, results, before)
}

// StageSnapshot implements consensus.StateMachine.
func (r *recorder) StageSnapshot(m consensus.Meta, stream io.Reader) (install func() error, discard func(), err error) {
	put, discard, err := r.Machine.StageSnapshot(m, stream)
	if err != nil {
		return nil, nil, err
	}
	return func() error {
		before := r.Rev()
		if err := put(); err != nil {
			return err
		}
		r.n.w.result.Snapshots++
		r.n.w.tracef("node %d installed a snapshot at %d", r.n.id, m.Index)
		r.compare(m.Index, "a snapshot")
		if r.Rev() < before {
			r.n.w.fail("node %d went from rev %d back to %d", r.n.id, before, r.Rev())
		}
		return nil
	}, discard, nil
}
