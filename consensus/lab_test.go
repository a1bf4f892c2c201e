package consensus

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// lab runs the cores of a cluster in lockstep: a tick for each core, then messages
// until the queue is empty. Links deliver at once or lose messages. Nothing waits
// for a real clock, so a test has time to try every possible partition.
type lab struct {
	t     *testing.T
	now   time.Time
	cores []*labCore // node i+1 at index i
	// cut contains the links, from one node to another, that lose all messages.
	cut       map[[2]uint64]bool
	lose      func(*raftpb.Message) bool // reports whether to lose a message; may be nil
	mail      []*raftpb.Message
	proposals int // number of proposals
}

// labCore is a core with its driver. Its applier works immediately, and so does its log unless
// it is stalled.
type labCore struct {
	testDriver
	c       *core
	log     *memLog
	applied uint64
	entries int      // applied entries with commands
	reads   []uint64 // the indexes of confirmed reads

	stalled    bool
	writes     []*raftpb.Message // that wait for the stalled disk
	writeBegan time.Time         // the time of the first of them
}

func (n *labCore) writeStarted() time.Time { return n.writeBegan }

// newLab returns a lab of n nodes. tune changes each Config, and may be nil.
func newLab(t *testing.T, n int, tune func(*Config)) *lab {
	l := &lab{t: t, now: time.Unix(1e9, 0), cut: map[[2]uint64]bool{}}
	var ids []uint64
	for id := range uint64(n) {
		ids = append(ids, id+1)
	}
	for _, id := range ids {
		log := &memLog{}
		cfg := &Config{
			ID: id, Nonce: id, State: Bootstrap(slices.Clone(ids)), Log: log, Machine: newMachine(Meta{}),
			Transport: nullTransport{}, WallClock: func() int64 { return 1 }, Logger: slog.New(slog.DiscardHandler),
		}
		if tune != nil {
			tune(cfg)
		}
		if err := cfg.prepare(); err != nil {
			t.Fatal(err)
		}
		st, err := newStorage(log, cfg.State)
		if err != nil {
			t.Fatal(err)
		}
		node := &labCore{log: log, applied: cfg.State.Index}
		node.failed = func(err error) { t.Errorf("node %d failed: %v", id, err) }
		if node.c, err = newCore(cfg, node, st, newProposalTable(), l.now); err != nil {
			t.Fatal(err)
		}
		l.cores = append(l.cores, node)
	}
	return l
}

// run does the work of n.
func (l *lab) run(n *labCore) {
	for {
		out := n.c.advance()
		l.mail = append(l.mail, out.send...)
		for _, b := range out.reads {
			n.reads = append(n.reads, b.index)
		}
		appends, applies := slices.Clone(out.append), slices.Clone(out.apply)
		for _, m := range appends {
			l.store(n, m)
		}
		for _, m := range applies {
			l.apply(n, m)
		}
		if len(appends)+len(applies) == 0 {
			return
		}
	}
}

// store does a write of n, or holds it back if the disk is stalled.
func (l *lab) store(n *labCore, m *raftpb.Message) {
	if n.stalled {
		if len(n.writes) == 0 {
			n.writeBegan = l.now
		}
		n.writes = append(n.writes, m)
		return
	}
	var hs *raftpb.HardState
	if m.Term != nil {
		hs = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if err := n.log.Append(hs, m.GetEntries(), true); err != nil {
		l.t.Fatal(err)
	}
	own := []*raftpb.Message{}
	for _, r := range m.GetResponses() {
		if r.GetTo() == n.c.cfg.ID {
			own = append(own, r)
		} else {
			l.mail = append(l.mail, r)
		}
	}
	n.c.handleStored(l.now, own)
}

// sync ends the stall of n's disk.
func (l *lab) sync(n *labCore) {
	writes := n.writes
	n.stalled, n.writes, n.writeBegan = false, nil, time.Time{}
	for _, m := range writes {
		l.store(n, m)
	}
	l.run(n)
}

func (l *lab) apply(n *labCore, m *raftpb.Message) {
	es := m.GetEntries()
	for _, e := range es {
		n.applied++
		if cc, err := decodeConfChange(e); err != nil {
			l.t.Fatal(err)
		} else if cc != nil {
			n.c.applyConfChange(e.GetIndex(), cc)
		} else if len(e.GetData()) > 0 {
			n.entries++
		}
	}
	n.c.handleApplied(l.now, m.GetResponses(), n.applied, es[len(es)-1].GetTerm())
}

// tick advances all clocks by a tick and delivers the resulting messages. Each
// leader gets a command.
func (l *lab) tick() {
	l.now = l.now.Add(l.cores[0].c.cfg.Tick)
	for _, n := range l.cores {
		n.c.wake(l.now)
		if n.c.role == raft.StateLeader && len(n.c.queue) == 0 {
			l.proposals++
			p := &Proposal{Data: []byte(fmt.Sprint(l.proposals)), Deadline: l.now.Add(time.Hour), Done: func(any, error) {}}
			n.c.propose(l.now, []*Proposal{p})
		}
		l.run(n)
	}
	l.deliver()
}

// deliver delivers all messages, including those that result.
func (l *lab) deliver() {
	for len(l.mail) > 0 {
		l.hop()
	}
}

// hop delivers the messages that are on their way, but not those that result.
func (l *lab) hop() {
	mail := l.mail
	l.mail = nil
	for _, m := range mail {
		if l.cut[[2]uint64{m.GetFrom(), m.GetTo()}] || l.lose != nil && l.lose(m) {
			continue
		}
		n := l.cores[m.GetTo()-1]
		n.c.receive(l.now, m.GetFrom(), []*raftpb.Message{proto.Clone(m).(*raftpb.Message)})
		l.run(n)
	}
}

// runUntil ticks until done returns true, for at most the given number of election
// timeouts. It reports whether done returned true.
func (l *lab) runUntil(timeouts int, done func() bool) bool {
	for range timeouts * l.cores[0].c.cfg.ElectionTicks {
		l.tick()
		if done() {
			return true
		}
	}
	return false
}

func (l *lab) maxEntries() (entries int) {
	for _, n := range l.cores {
		entries = max(entries, n.entries)
	}
	return entries
}

func (l *lab) term() (term uint64) {
	for _, n := range l.cores {
		term = max(term, n.c.term)
	}
	return term
}

func (l *lab) leader() uint64 {
	for _, n := range l.cores {
		if n.c.role == raft.StateLeader {
			return n.c.cfg.ID
		}
	}
	return 0
}
