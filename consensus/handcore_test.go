package consensus

import (
	"log/slog"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// handCore is a core of node 1 among voters 1 to 3, driven by hand. Its log and its
// applier work immediately.
type handCore struct {
	t     testing.TB
	c     *core
	log   *memLog
	now   time.Time
	sent  []*raftpb.Message
	fatal error
	// applied is the last index handed to the applier.
	applied  uint64
	discards int
}

// nullTransport is a Transport that drops everything.
type nullTransport struct{}

func (nullTransport) Send([]*raftpb.Message)              {}
func (nullTransport) Forward(uint64, uint64, []byte) bool { return true }
func (nullTransport) Connected(uint64) bool               { return true }

// testDriver is the driver of a core without a node. Its disk never writes.
type testDriver struct {
	failed func(error)
	staged bool // answers isStaged
}

func (d testDriver) fail(err error)                         { d.failed(err) }
func (testDriver) setContact(time.Time)                     {}
func (testDriver) writeStarted() time.Time                  { return time.Time{} }
func (d testDriver) isStaged(*raftpb.SnapshotMetadata) bool { return d.staged }

// The log of a handCore ends at handLast with handTerm, and is committed up to
// handCommit.
const (
	handTerm   = 3
	handLast   = 8
	handCommit = 5
)

func newHandCore(t testing.TB) *handCore {
	h := &handCore{t: t, now: time.Unix(1e9, 0)}
	h.log = &memLog{now: logState{base: 2, baseTerm: 1, hs: &raftpb.HardState{
		Term: new(uint64(handTerm)), Vote: new(uint64(0)), Commit: new(uint64(handCommit))}}}
	for i := uint64(3); i <= handLast; i++ {
		h.log.now.entries = append(h.log.now.entries, &raftpb.Entry{Index: new(i), Term: new(min(i-1, handTerm))})
	}
	cfg := &Config{
		ID: 1, Nonce: 9, State: Meta{Index: 3, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}},
		Log: h.log, Machine: newMachine(Meta{}), Transport: nullTransport{}, WallClock: func() int64 { return 1 },
		Logger: slog.New(slog.DiscardHandler),
	}
	if err := cfg.prepare(); err != nil {
		t.Fatal(err)
	}
	st, err := newStorage(h.log, cfg.State)
	if err != nil {
		t.Fatal(err)
	}
	if h.c, err = newCore(cfg, testDriver{func(err error) { h.fatal = err }, true}, st, newProposalTable(), h.now); err != nil {
		t.Fatal(err)
	}
	h.applied = cfg.State.Index
	h.run()
	return h
}

// run does the work that core returns, until core returns no more.
func (h *handCore) run() {
	for {
		out := h.c.advance()
		h.sent = append(h.sent, out.send...)
		if out.discardSnapshot {
			h.discards++
		}
		appends := append([]*raftpb.Message{}, out.append...)
		applies := append([]*raftpb.Message{}, out.apply...)
		for _, m := range appends {
			h.store(m)
		}
		for _, m := range applies {
			h.apply(m)
		}
		if len(appends)+len(applies) == 0 {
			return
		}
	}
}

func (h *handCore) store(m *raftpb.Message) {
	h.t.Helper()
	if s := m.GetSnapshot(); !raft.IsEmptySnap(s) {
		meta := s.GetMetadata()
		hs := &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: new(min(m.GetCommit(), meta.GetIndex()))}
		if err := h.log.Reset(meta.GetIndex(), meta.GetTerm(), hs); err != nil {
			h.t.Fatal(err)
		}
		h.applied = meta.GetIndex()
		h.c.storage.setMembers(meta.GetIndex(), meta.GetConfState())
		h.c.failSkipped(h.now, meta.GetTerm())
	}
	var hs *raftpb.HardState
	if m.Term != nil {
		hs = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if err := h.log.Append(hs, m.GetEntries(), true); err != nil {
		h.t.Fatal(err)
	}
	var own []*raftpb.Message
	for _, r := range m.GetResponses() {
		if r.GetTo() == 1 {
			own = append(own, r)
		} else {
			h.sent = append(h.sent, r)
		}
	}
	h.c.handleStored(h.now, own)
}

func (h *handCore) apply(m *raftpb.Message) {
	h.t.Helper()
	var r entryReader
	for _, e := range m.GetEntries() {
		if e.GetIndex() != h.applied+1 {
			h.t.Fatalf("entry %d was applied after %d", e.GetIndex(), h.applied)
		}
		h.applied++
		cc, err := decodeConfChange(e)
		if err != nil {
			h.t.Fatalf("entry %d can't be applied: %v", e.GetIndex(), err)
		}
		if cc != nil {
			h.c.applyConfChange(e.GetIndex(), cc)
		} else if len(e.GetData()) > 0 {
			_, _, _ = r.decode(e.GetData())
		}
	}
	es := m.GetEntries()
	h.c.handleApplied(h.now, m.GetResponses(), h.applied, es[len(es)-1].GetTerm())
}

// receive passes messages from node 2 to core, all together.
func (h *handCore) receive(ms ...*raftpb.Message) {
	h.c.receive(h.now, 2, ms)
	h.run()
}

func (h *handCore) tick(n int) {
	for range n {
		h.now = h.now.Add(h.c.cfg.Tick)
		h.c.wake(h.now)
		h.run()
	}
}

// become gives the core a role, and returns h.
func (h *handCore) become(role string) *handCore {
	h.t.Helper()
	switch role {
	case "follower":
		h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil))
	case "nothing": // no leader is known
	case "candidate", "leader":
		_ = h.c.raw.Campaign()
		h.run()
		h.receive(peerMessage(raftpb.MsgPreVoteResp, handTerm+1, nil))
	}
	if role == "leader" {
		h.receive(peerMessage(raftpb.MsgVoteResp, handTerm+1, nil))
		h.receive(peerMessage(raftpb.MsgAppResp, handTerm+1, func(m *raftpb.Message) { m.Index = new(uint64(handLast + 1)) }))
		// Add a pending read, so that the heartbeats contain a read position.
		h.c.reads.add([]*pendingRead{{deadline: h.now.Add(time.Hour), done: func(error) {}}})
		h.run()
	}
	want := map[string]raft.StateType{
		"follower":  raft.StateFollower,
		"nothing":   raft.StateFollower,
		"candidate": raft.StateCandidate,
		"leader":    raft.StateLeader,
	}
	if h.c.role != want[role] {
		h.t.Fatalf("it became %v, not %s", h.c.role, role)
	}
	return h
}

var roles = []string{"follower", "nothing", "candidate", "leader"}

// peerMessage returns a message from node 2 to node 1.
func peerMessage(typ raftpb.MessageType, term uint64, change func(*raftpb.Message)) *raftpb.Message {
	m := &raftpb.Message{Type: typ.Enum(), From: new(uint64(2)), To: new(uint64(1))}
	if term != 0 {
		m.Term = &term
	}
	if change != nil {
		change(m)
	}
	return m
}

func mustMarshal(m proto.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return b
}
