package consensus

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// newWriter returns the writer of a node that has no goroutines.
func newWriter(t *testing.T, log *memLog) *writer {
	w := newNetwork(1)
	t.Cleanup(w.close)
	n := &Node{cfg: Config{ID: 1, Log: log, Transport: nodeTransport{w, 1}}, now: time.Now, failed: make(chan struct{}), stopping: make(chan struct{})}
	if err := n.cfg.prepareForWriter(); err != nil {
		t.Fatal(err)
	}
	n.inbox.init()
	n.applies.init()
	return &writer{n: n, hardState: log.HardState()}
}

func (c *Config) prepareForWriter() error {
	c.State = Bootstrap([]uint64{1})
	c.Machine = newMachine(Meta{})
	c.WallClock = func() int64 { return 0 }
	return c.prepare()
}

func storageMessage(term, commit uint64, entries []*raftpb.Entry, responses ...*raftpb.Message) *raftpb.Message {
	m := &raftpb.Message{Entries: entries, Responses: responses}
	if term != 0 {
		m.Term = &term
		m.Vote = new(uint64(2))
		m.Commit = &commit
	}
	return m
}

// TestWriterSyncs checks which messages need a sync.
func TestWriterSyncs(t *testing.T) {
	log := &memLog{now: logState{base: 1, baseTerm: 1}}
	w := newWriter(t, log)
	response := &raftpb.Message{To: new(uint64(1))}
	for _, tc := range []struct {
		name  string
		msgs  []*raftpb.Message
		syncs int
	}{
		{"a vote", []*raftpb.Message{storageMessage(2, 1, nil, response)}, 1},
		{"entries", []*raftpb.Message{storageMessage(0, 0, []*raftpb.Entry{entry(2, 2), entry(3, 2)}, response)}, 1},
		{"a commit index", []*raftpb.Message{storageMessage(2, 3, nil)}, 0},
		{"a commit index, and a response to older data", []*raftpb.Message{storageMessage(2, 3, nil, response)}, 0},
		{"a response to stored data", []*raftpb.Message{storageMessage(0, 0, nil, response)}, 0},
		{"a term that nothing depends on", []*raftpb.Message{storageMessage(3, 3, nil)}, 0},
		{"a response that depends on it", []*raftpb.Message{storageMessage(0, 0, nil, response)}, 1},
		{"many at once", []*raftpb.Message{
			storageMessage(0, 0, []*raftpb.Entry{entry(4, 3)}, response),
			storageMessage(3, 4, []*raftpb.Entry{entry(5, 3)}, response),
			storageMessage(0, 0, nil, response),
		}, 1},
		{"entries that replace others of the batch", []*raftpb.Message{
			storageMessage(0, 0, []*raftpb.Entry{entry(6, 3), entry(7, 3)}, response), storageMessage(4, 4, []*raftpb.Entry{entry(6, 4)}, response)}, 2},
	} {
		before := log.syncCount()
		if err := w.write(tc.msgs); err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		if got := log.syncCount() - before; got != tc.syncs {
			t.Errorf("%s: %d syncs, want %d", tc.name, got, tc.syncs)
		}
		answers := 0
		for _, s := range w.n.inbox.popAll().stored {
			answers += len(s)
		}
		want := 0
		for _, m := range tc.msgs {
			want += len(m.GetResponses())
		}
		if answers != want {
			t.Errorf("%s: %d responses, want %d", tc.name, answers, want)
		}
	}
	if s := log.state(); s.last() != 6 || s.entries[4].GetTerm() != 4 || s.hs.GetTerm() != 4 || s.hs.GetCommit() != 4 {
		t.Errorf("the log ends at %d, %v", s.last(), s.hs)
	}
}

// TestWriterBounds checks that more than WriteBytes is stored in several writes.
// Each write stores its own commit index and releases its own responses.
func TestWriterBounds(t *testing.T) {
	log := &memLog{now: logState{base: 1, baseTerm: 1}}
	w := newWriter(t, log)
	w.n.cfg.Limits.WriteBytes = 1000
	var msgs []*raftpb.Message
	for i := uint64(2); i < 12; i++ {
		e := entry(i, 2)
		e.Data = make([]byte, 400)
		msgs = append(msgs, storageMessage(2, i-1, []*raftpb.Entry{e}, &raftpb.Message{To: new(uint64(1)), Index: new(i)}))
	}
	var writes []int
	log.setHook(func(es []*raftpb.Entry) error {
		writes = append(writes, len(es))
		answered := 0
		for _, s := range w.n.inbox.popAll().stored {
			answered += len(s)
		}
		if last := log.state().last(); len(writes) > 1 && (answered != 3 || last != uint64(1+3*(len(writes)-1))) {
			t.Errorf("before write %d the log ends at %d, after %d responses", len(writes), last, answered)
		}
		return nil
	})
	before := log.syncCount()
	if err := w.write(msgs); err != nil {
		t.Fatal(err)
	}
	if want := []int{3, 3, 3, 1}; !slices.Equal(writes, want) || log.syncCount()-before != len(want) {
		t.Errorf("writes of %v entries with %d syncs, want %v", writes, log.syncCount()-before, want)
	}
	if s := log.state(); s.last() != 11 || s.hs.GetCommit() != 10 || w.bytes != 0 {
		t.Errorf("the log ends at %d, %v, and %d bytes remain", s.last(), s.hs, w.bytes)
	}
	w.n.inbox.popAll()
	log.setHook(func([]*raftpb.Entry) error { return syscall.EIO })
	if err := w.write(msgs); !errors.Is(err, syscall.EIO) || len(w.n.inbox.popAll().stored) > 0 {
		t.Errorf("a write that fails before the last one: %v, or a response was released", err)
	}
}

// TestWriterReplaces queues entries of a new leader while the entries that they
// replace are not written yet. The new commit index refers to the new entries.
// Between any two writes, the log must not mark an uncommitted entry as committed.
func TestWriterReplaces(t *testing.T) {
	log := &memLog{now: logState{base: 1, baseTerm: 1, entries: []*raftpb.Entry{entry(2, 1)}}}
	w := newWriter(t, log)
	response := &raftpb.Message{To: new(uint64(1))}
	writes := 0
	log.setHook(func([]*raftpb.Entry) error {
		writes++
		if s := log.state(); s.hs.GetCommit() > 2 {
			t.Errorf("before write %d, entries up to %d are committed, of term %d", writes, s.hs.GetCommit(), s.entries[s.hs.GetCommit()-2].GetTerm())
		}
		return nil
	})
	err := w.write([]*raftpb.Message{
		storageMessage(2, 2, []*raftpb.Entry{entry(3, 2), entry(4, 2)}, response),
		storageMessage(3, 4, []*raftpb.Entry{entry(3, 3), entry(4, 3)}, response),
	})
	if err != nil {
		t.Fatal(err)
	}
	s := log.state()
	if writes != 2 || s.last() != 4 || s.entries[2].GetTerm() != 3 || s.hs.GetTerm() != 3 || s.hs.GetCommit() != 4 {
		t.Errorf("after %d writes the log ends at %d, %v", writes, s.last(), s.hs)
	}
}

// brokenLog is a log that returns an error for its last index.
type brokenLog struct{ *memLog }

func (brokenLog) LastIndex() (uint64, error) { return 0, errors.New("broken") }

// TestWriterOfABrokenLog checks that nothing is written or acknowledged if the
// writer can't determine whether entries replace others.
func TestWriterOfABrokenLog(t *testing.T) {
	log := &memLog{now: logState{base: 1, baseTerm: 1}}
	w := newWriter(t, log)
	w.n.cfg.Log = brokenLog{log}
	response := &raftpb.Message{To: new(uint64(1))}
	if err := w.write([]*raftpb.Message{storageMessage(2, 1, []*raftpb.Entry{entry(2, 2)}, response)}); err == nil {
		t.Error("no error")
	}
	if s := log.state(); s.last() != 1 || len(w.n.inbox.popAll().stored) > 0 {
		t.Errorf("the log ends at %d, or a response was released", s.last())
	}
}

// TestWriterInstalls writes entries, a snapshot and the entries that follow it, all
// at once. They must be stored in this order, each with its own commit index.
func TestWriterInstalls(t *testing.T) {
	for _, commit := range []uint64{20, 21} {
		writerInstalls(t, commit)
	}
}

func writerInstalls(t *testing.T, commit uint64) {
	log := &memLog{now: logState{base: 1, baseTerm: 1, entries: []*raftpb.Entry{entry(2, 1)}}}
	w := newWriter(t, log)
	meta := Meta{Index: 20, Term: 3, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
	order := ""
	offered := false
	err := w.n.staged.stage(installFuncMachine{func() error {
		order += "state"
		if s := log.state(); s.last() != 3 || s.hs.GetCommit() != 1 {
			t.Errorf("the log ends at %d with commit index %d when the state is installed", s.last(), s.hs.GetCommit())
		}
		return nil
	}}, meta, nil, func() { offered = true })
	if err != nil || !offered {
		t.Fatal(err)
	}
	w.n.wg.Go(func() {
		jobs, _ := w.n.applies.wait(nil)
		jobs[0].done <- jobs[0].install()
	})
	response := &raftpb.Message{To: new(uint64(1))}
	snap := storageMessage(3, commit, []*raftpb.Entry{entry(21, 3)}, response)
	snap.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &meta.Index, Term: &meta.Term, ConfState: meta.ConfState}}
	if err := w.write([]*raftpb.Message{storageMessage(2, 1, []*raftpb.Entry{entry(3, 2)}, response), snap}); err != nil {
		t.Fatal(err)
	}
	w.n.wg.Wait()
	if s := log.state(); order != "state" || s.base != 20 || s.last() != 21 || s.hs.GetTerm() != 3 || s.hs.GetCommit() != commit {
		t.Errorf("%q, log after %d to %d, %v, want commit %d", order, s.base, s.last(), s.hs, commit)
	}
	if w.n.staged.busy {
		t.Error("no other snapshot can be staged")
	}
}

// TestWriterStops checks that after any part of a write fails, nothing else is
// tried and no response is released.
func TestWriterStops(t *testing.T) {
	broken := errors.New("broken")
	response := &raftpb.Message{To: new(uint64(1))}
	snap := storageMessage(3, 20, nil, response)
	snap.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(20)), Term: new(uint64(3))}}
	for name, msgs := range map[string][]*raftpb.Message{
		"entries": {storageMessage(0, 0, []*raftpb.Entry{entry(2, 1)}, response)},
		"entries that are replaced": {
			storageMessage(0, 0, []*raftpb.Entry{entry(2, 1)}, response), storageMessage(0, 0, []*raftpb.Entry{entry(2, 2)}, response)},
		"what comes before a snapshot": {storageMessage(0, 0, []*raftpb.Entry{entry(2, 1)}, response), snap},
		"a snapshot that is not there": {snap},
	} {
		log := &memLog{now: logState{base: 1, baseTerm: 1}}
		w := newWriter(t, log)
		calls := 0
		log.setHook(func([]*raftpb.Entry) error { calls++; return broken })
		err := w.write(msgs)
		if missing := name == "a snapshot that is not there"; err == nil || !missing && !errors.Is(err, broken) || calls > 1 {
			t.Errorf("%s: %v after %d calls", name, err, calls)
		}
		if n := len(w.n.inbox.popAll().stored); n != 0 {
			t.Errorf("%s: %d responses were released", name, n)
		}
	}
}

// A node that stops saves its commit index only if that is news, and the log can take it.
func TestSaveCommit(t *testing.T) {
	for _, tt := range []struct {
		name                string
		applied, checkpoint uint64
		failed              bool
		want                uint64
		appends             int
	}{
		{name: "more is applied", applied: 4, want: 4, appends: 1},
		{name: "less is applied than committed", applied: 2, want: 3},
		{name: "the node has failed", applied: 4, failed: true, want: 3},
		{name: "a snapshot is ahead of the log", applied: 20, checkpoint: 20, want: 3},
	} {
		log := &memLog{now: logState{base: 4, baseTerm: 1, hs: &raftpb.HardState{Commit: new(uint64(3))}}}
		n := newWriter(t, log).n
		n.appliedIndex = newWatermark(tt.applied)
		n.storage = &storage{checkpoint: Meta{Index: tt.checkpoint}}
		if tt.failed {
			n.err = syscall.EIO
			close(n.failed)
		}
		appends := 0
		log.setHook(func([]*raftpb.Entry) error { appends++; return nil })
		n.saveCommit()
		if got := log.HardState().GetCommit(); got != tt.want || appends != tt.appends {
			t.Errorf("%s: commit index %d after %d appends, want %d after %d", tt.name, got, appends, tt.want, tt.appends)
		}
	}
}
