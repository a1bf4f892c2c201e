package sim

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/timeline"
	"github.com/doozer-store/doozer/store"
)

// timelineStart is the beginning of a restored timeline.
type timelineStart struct {
	image *image
	state *store.Store
	// from is the timeline that was restored.
	from *world
}

// backup is a copy of a node's state.
type backup struct {
	w       *world
	rev     int64
	index   uint64
	epoch   uint64
	records []record
}

func (n *node) backUp() *backup {
	b := &backup{w: n.w}
	n.machine.View(func(st *store.Store) {
		b.rev = st.Rev()
		b.index = st.Index()
		b.epoch = st.Config().Epoch
		b.records = recordsOf(st)
	})
	return b
}

func recordsOf(st *store.Store) (records []record) {
	_ = st.Snapshot(func(k, v []byte) error {
		records = append(records, record{bytes.Clone(k), append([]byte{}, v...)})
		return nil
	})
	return records
}

// load passes records to add.
func load(records []record) func(add func(k, v []byte) error) error {
	return func(add func(k, v []byte) error) error {
		for _, r := range records {
			if err := add(r.key, r.value); err != nil {
				return err
			}
		}
		return nil
	}
}

// restore begins a new timeline with a backup, like 'doozerd restore'. The first
// node runs at s, whose clock shows now.
func (b *backup) restore(s *site, now int64) {
	st, err := state.LoadRecords(&store.Restore{Now: now, Salt: b.w.rng.Uint64()}, b.index, load(b.records))
	if err != nil {
		b.w.fail("a backup can't be restored: %v", err)
		return
	}
	for path := range b.w.truth.files {
		want := b.w.truth.version(path, b.rev)
		got, _ := st.Get(path, 0)
		if (got == nil) != (want == nil) || got != nil && (got.Message() != want.Message() || !bytes.Equal(got.Value(), want.Value())) {
			b.w.fail("a backup of rev %d was restored with %v at %s, want %v", b.rev, got, path, want)
			return
		}
	}
	b.w.result.Restores++
	b.w.continueWith(st, timeline.OriginOf(st, b.epoch), s, now)
}

// recover begins a new timeline with the data of n, which is stopped, like 'doozerd
// recover'. The first node runs at n's site, whose clock shows now.
func (n *node) recover(now int64) {
	st, err := n.loadStopped()
	if err == nil && st.Config().ClusterID == [16]byte{} {
		return // the node has just joined; doozerd rejects its data
	}
	if err == nil {
		origin := timeline.OriginOf(st, st.Config().Epoch)
		st, err = state.LoadRecords(&store.Restore{Now: now, Salt: n.w.rng.Uint64()}, st.Index(), st.Snapshot)
		if err == nil {
			n.w.result.Recoveries++
			n.w.continueWith(st, origin, n.site, now)
		}
	}
	if err != nil {
		n.w.fail("the data of node %d can't be recovered: %v", n.id, err)
	}
}

// loadStopped loads the state of a stopped node, including log entries that may not
// have been committed. It checks that the committed entries lead to the same state
// as on other nodes.
func (n *node) loadStopped() (*store.Store, error) {
	im := n.disk.image
	st, err := state.LoadRecords(nil, im.meta.Index, load(im.records))
	if err != nil {
		return nil, err
	}
	log, err := wal.Open(wal.Options{Dir: "/log", Node: n.id, BootstrapID: n.w.bootstrap, FS: n.disk.fileSystem(), Foreground: true})
	if err != nil {
		return nil, err
	}
	committed := log.HardState().GetCommit()
	_, _, err = consensus.Replay(log, consensus.Meta(im.meta), store.Readable, func(index uint64, now int64, commands [][]byte) {
		for _, c := range commands {
			st.Apply(index, now, c)
		}
		if have, want := summarize(st), n.w.truth.entryAt(index).summary; index <= committed && have != want {
			n.w.fail("the data of node %d leads to %v after index %d, others had %v", n.id, have, index, want)
		}
	})
	if err == nil {
		err = log.Close()
	}
	return st, err
}

// continueWith begins a new timeline that continues w with the state st. Its first
// node runs at s.
func (w *world) continueWith(st *store.Store, origin *timeline.Origin, s *site, now int64) {
	meta, err := timeline.Begin(st, s.addr(), origin, now)
	if err != nil {
		w.fail("%v", err)
		return
	}
	h := w.timelines
	next := &world{engine: w.engine, set: w.set, timelines: h, restored: &timelineStart{&image{meta, recordsOf(st)}, st, w}}
	next.set.nodes = 1
	next.set.watches = 0
	next.set.membersChange = true
	next.set.faultKinds = nil
	for i := range next.bootstrap {
		next.bootstrap[i] = byte(w.rng.IntN(256))
	}
	next.truth = newTruth(next)
	next.net = newNet(next)
	next.disks = make([]*disk, 1)
	n := newNode(next, 1)
	n.origin = origin
	next.nodes = []*node{n}
	if err := n.disk.restore(next.restored.image); err != nil {
		w.fail("the log of a restored node: %v", err)
		return
	}
	next.faults = newFaults(next)
	next.control = newControl(next)
	h.add(next)
	h.place(n, s)
	w.tracef("timeline %d continues timeline %d from rev %d at rev %d, with epoch %d; node 1 is at %s",
		next.number(), w.number(), w.truth.rev(), st.Rev(), st.Config().Epoch, s.addr())
	for id := range next.set.clients {
		next.clients = append(next.clients, newClient(next, 10*next.number()+id+1))
	}
	n.start()
}

// restore writes the files of the first node of a restored timeline.
func (d *disk) restore(im *image) error {
	d.image = im
	log, err := wal.Open(wal.Options{Dir: "/log", Node: d.n.id, BootstrapID: d.n.w.bootstrap, FS: d.fileSystem(), Foreground: true})
	if err != nil {
		return err
	}
	m := im.meta
	if err := log.Reset(m.Index, m.Term, &raftpb.HardState{Term: &m.Term, Vote: new(uint64(0)), Commit: &m.Index}); err != nil {
		return err
	}
	return log.Close()
}

// restore makes the truth begin with a restored state.
func (t *truth) restore(r *timelineStart) {
	st := r.state
	p := t.history
	p.config = st.Config()
	p.level = st.Level()
	p.time = st.Time()
	p.oldest = st.Oldest()
	p.configure(&p.config)
	t.base = p.oldest
	all, err := store.CompileGlob("/**")
	if err != nil {
		panic(err)
	}
	_, findErr := st.Find(all, &store.Scan{Rev: t.base}, func(e *store.Event) bool {
		// A file's history may reach further back. If e is dropped, reads show this version.
		if earlier, err := st.Get(e.Path(), e.Rev-1); err == nil && e.Rev > 1 {
			t.files[e.Path()] = append(t.files[e.Path()], earlier)
		}
		t.files[e.Path()] = append(t.files[e.Path()], e)
		return true
	})
	_, eventsErr := st.Events(nil, &store.Span{From: t.base + 1}, func(e *store.Event) bool {
		clear(t.ops) // they only have the names of later writes
		t.addEvent(e)
		p.account(e, 1)
		return true
	})
	if findErr != nil || eventsErr != nil || p.level < 3 && p.bytes != st.HistoryBytes() || t.rev() != st.Rev() {
		t.w.fail("a restored store at rev %d has %d bytes of history, want rev %d and %d bytes: %v, %v",
			st.Rev(), st.HistoryBytes(), t.rev(), p.bytes, findErr, eventsErr)
	}
	t.acked = st.Rev()
	t.last = r.image.meta.Index
	t.entries = make([]entry, t.last+1)
	t.entries[t.last] = entry{1, summarize(st)}
	clear(t.ops)
}

func (s *site) addr() string { return fmt.Sprintf("site%d:8046", s.id) }
