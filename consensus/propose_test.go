package consensus

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// accepts passes a forwarded group to a leader, and returns the ids that the leader
// accepts.
func (h *handCore) accepts(from, term, nonce, before uint64, ids ...uint64) []uint64 {
	h.t.Helper()
	h.c.forwardedGroups, h.c.forwardedBytes = nil, 0
	h.c.receiveForward(h.now, from, term, forwardOf(from, nonce, before, ids...))
	if len(h.c.forwardedGroups) == 0 {
		return nil
	}
	var r entryReader
	if rest, err := r.decodeGroup(h.c.forwardedGroups[0]); err != nil || len(rest) != 0 || r.groups[0].nonce != nonce {
		h.t.Fatalf("%v, %d bytes follow", err, len(rest))
	}
	for i, id := range r.ids {
		if string(r.commands[i]) != string(rune('a'+id)) {
			h.t.Errorf("id %d is command %q", id, r.commands[i])
		}
	}
	return r.ids
}

func forwardOf(from, nonce, before uint64, ids ...uint64) []byte {
	g := testGroup{origin: from, nonce: nonce, ids: ids}
	for _, id := range ids {
		g.commands = append(g.commands, string(rune('a'+id)))
	}
	return g.append([]byte{byte(before)})
}

// TestLeaderTakes checks that a leader accepts each command once, and none before
// its predecessors.
func TestLeaderTakes(t *testing.T) {
	h := newHandCore(t).become("leader")
	term := h.c.term
	type nums = []uint64
	for _, step := range []struct {
		name          string
		from, term    uint64
		nonce, before uint64
		ids, want     nums
	}{
		{"the first", 2, term, 1, 0, nums{3, 4}, nums{3, 4}},
		{"again", 2, term, 1, 0, nums{3, 4}, nil},
		{"partly again", 2, term, 1, 0, nums{4, 5, 6}, nums{5, 6}},
		{"after one that was lost", 2, term, 1, 9, nums{10}, nil},
		{"the lost one", 2, term, 1, 6, nums{8, 9}, nums{8, 9}},
		{"and what follows it", 2, term, 1, 9, nums{10}, nums{10}},
		{"all of it", 2, term, 1, 0, nums{3, 4, 8, 9, 10}, nil},
		{"another process", 2, term, 2, 0, nums{1}, nums{1}},
		{"another node", 3, term, 1, 0, nums{1}, nums{1}},
		{"an old term", 2, term - 1, 1, 10, nums{11}, nil},
		{"a later term", 2, term + 1, 1, 10, nums{11}, nil},
		{"of this term", 2, term, 1, 10, nums{11}, nums{11}},
	} {
		if got := h.accepts(step.from, step.term, step.nonce, step.before, step.ids...); !slices.Equal(got, step.want) {
			t.Errorf("%s: it accepted %v, want %v", step.name, got, step.want)
		}
	}
	// The leader rejects groups that exceed its limit or contain commands of
	// another node. In the next term, it has no record of accepted ids.
	h.c.forwardedGroups = nil
	h.c.limits.PendingBytes = 30
	h.c.receiveForward(h.now, 2, term, forwardOf(2, 1, 11, 12))
	h.c.receiveForward(h.now, 2, term, forwardOf(2, 1, 12, 13, 14, 15, 16, 17, 18))
	if len(h.c.forwardedGroups) != 1 || h.c.lastAccepted[sender{2, 1}].id != 12 {
		t.Errorf("beyond its limit it accepted %d groups, up to id %d", len(h.c.forwardedGroups), h.c.lastAccepted[sender{2, 1}].id)
	}
	h.c.receiveForward(h.now, 3, term, forwardOf(2, 1, 0, 30))
	if len(h.c.forwardedGroups) > 1 {
		t.Error("it accepted another node's commands")
	}
	h.receive(peerMessage(raftpb.MsgHeartbeat, term+1, nil))
	if len(h.c.forwardedGroups) != 0 || h.c.forwardedBytes != 0 || len(h.c.lastAccepted) != 0 {
		t.Errorf("in the next term it still has %d groups and knows %d processes", len(h.c.forwardedGroups), len(h.c.lastAccepted))
	}
}

// TestManySenders checks that a leader accepts commands from any number of
// processes in a term with bounded memory. It must still accept each command of an
// active process only once.
func TestManySenders(t *testing.T) {
	need.Slow(t)
	h := newHandCore(t).become("leader")
	term := h.c.term
	if got := h.accepts(3, term, 1, 0, 1, 2); len(got) != 2 {
		t.Fatalf("it accepted %v of the active process", got)
	}
	for nonce := range uint64(3 * maxSenders) {
		if got := h.accepts(2, term, nonce, 0, 1); len(got) != 1 {
			t.Fatalf("it accepted nothing from process %d", nonce+1)
		}
		if n := len(h.c.lastAccepted); n > maxSenders {
			t.Fatalf("it remembers %d processes", n)
		}
		if nonce%(maxSenders/2) == 0 {
			if got := h.accepts(3, term, 1, 0, 1, 2); got != nil {
				t.Fatalf("after %d processes, it accepted %v again", nonce+1, got)
			}
		}
	}
	if got := h.accepts(3, term, 1, 2, 3); len(got) != 1 {
		t.Errorf("it accepted %v of the active process", got)
	}
}

// TestNextEntry checks how a leader divides an entry between its own and forwarded
// commands.
func TestNextEntry(t *testing.T) {
	command := func(size int) *Proposal { return &Proposal{Data: make([]byte, size)} }
	many := func(n, size int) (ps []*Proposal) {
		for range n {
			ps = append(ps, command(size))
		}
		return ps
	}
	groups := func(n, size int) (out [][]byte) {
		for range n {
			out = append(out, make([]byte, size))
		}
		return out
	}
	for name, tc := range map[string]struct {
		queue     []*Proposal
		forwarded [][]byte
		n, groups int
	}{
		"own alone":          {many(100, 84), nil, 10, 0},
		"forwarded alone":    {nil, groups(100, 100), 0, 10},
		"both":               {many(100, 84), groups(100, 100), 5, 5},
		"few of both":        {many(2, 84), groups(3, 100), 2, 3},
		"a large one":        {many(3, 5000), nil, 1, 0},
		"a large group":      {nil, groups(3, 5000), 0, 1},
		"a large one first":  {append(many(1, 5000), many(5, 1)...), groups(2, 10), 1, 0},
		"large ones of both": {many(2, 5000), groups(2, 5000), 1, 0},
	} {
		c := &core{limits: Limits{EntryBytes: 1000}, queue: tc.queue, forwardedGroups: tc.forwarded}
		if n, g, size := c.nextEntry(); n != tc.n || g != tc.groups || size < 1 {
			t.Errorf("%s: %d commands and %d groups, want %d and %d", name, n, g, tc.n, tc.groups)
		}
	}
}

// TestRefusedProposal checks that a batch is not encoded again for every event
// while raft accepts no proposals.
func TestRefusedProposal(t *testing.T) {
	h := newHandCore(t).become("leader")
	clock := 0
	h.c.cfg.WallClock = func() int64 { clock++; return 0 }
	h.c.raw.TransferLeader(2) // raft rejects proposals during a transfer
	h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Hour)}})
	for range 10 {
		h.run()
	}
	if clock != 1 || len(h.c.queue) != 1 {
		t.Errorf("%d batches were encoded and %d proposals are queued, want 1 and 1", clock, len(h.c.queue))
	}
	h.tick(1)
	if clock != 2 {
		t.Errorf("%d batches were encoded after a tick, want 2", clock)
	}
}

// forwardRecorder is a Transport that loses all groups, but records the id that
// precedes each one.
type forwardRecorder struct {
	nullTransport
	before []uint64
}

func (f *forwardRecorder) Forward(_, _ uint64, group []byte) bool {
	n, _ := binary.Uvarint(group)
	f.before = append(f.before, n)
	return true
}

// TestLostForwardOfImpatientCallers loses a forward on a connection that stays up.
// Its commands fail before they would be sent again. The leader accepts no later
// commands while earlier ones are missing, so the node must report that it has
// given them up.
func TestLostForwardOfImpatientCallers(t *testing.T) {
	for name, giveUp := range map[string]func(*handCore){
		"expired": func(h *handCore) { h.tick(5) },
		"skipped": func(h *handCore) { h.c.failSkipped(h.now, handTerm) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHandCore(t).become("follower")
			f := &forwardRecorder{}
			h.c.cfg.Transport = f
			propose := func() {
				h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(4 * h.c.cfg.Tick), Done: func(any, error) {}}})
				h.run()
			}
			propose()
			giveUp(h)
			for end := h.now.Add(2*resendTimeouts*h.c.cfg.electionTimeout() + time.Second); h.now.Before(end); {
				propose()
				h.tick(6)
				h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil)) // the leader is alive
				if n := len(f.before); n > 2 && f.before[n-1] == 0 {
					return
				}
			}
			t.Errorf("the leader never heard that there are no predecessors: %v", f.before)
		})
	}
}
