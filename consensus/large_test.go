package consensus

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// The window grows on a fast link, even with a long round trip, but not on a thin one.
func TestWindow(t *testing.T) {
	for _, tt := range []struct {
		name        string
		every       time.Duration
		arrive      int // at most so many values of 1 MiB arrive each time
		least, most int
	}{
		{"10 Mbit/s", 840 * time.Millisecond, 1, 2, 2},
		{"1 Gbit/s", 8 * time.Millisecond, 1, 30, 70},
		{"round trips of 300 ms", 300 * time.Millisecond, 16, 16, 40},
	} {
		var w largeWindow
		now := time.Unix(1e9, 0)
		values := 0
		for range 100 {
			now = now.Add(tt.every)
			values -= min(values, tt.arrive)
			for w.update(now, values<<20); w.hasRoom(); w.update(now, values<<20) {
				values++
			}
		}
		if values < tt.least || values > tt.most {
			t.Errorf("%s: %d values in flight, want %d to %d", tt.name, values, tt.least, tt.most)
		}
	}
}

func (h *handCore) proposeLarge(count int) {
	for range count {
		h.c.propose(h.now, []*Proposal{{Data: make([]byte, 1<<20), Deadline: h.now.Add(time.Second)}})
	}
	h.run()
}

// Large commands beyond the window are not in the log, so their outcome is known.
func TestWaitingLargeCommandsExpire(t *testing.T) {
	h := newHandCore(t).become("leader")
	h.proposeLarge(5)
	h.c.now = h.now.Add(time.Second)
	h.c.expire()
	notDone := 0
	for _, f := range h.c.out.failed {
		if errors.Is(f.err, ErrDeadline) {
			notDone++
		}
	}
	if failed := len(h.c.out.failed); failed != 5 || notDone != 3 {
		t.Errorf("%d commands failed, %d with ErrDeadline; want 5 and 3", failed, notDone)
	}
}

// Large commands leave room below the limit of uncommitted bytes, however fast the links are.
func TestLargeCommandsLeaveRoom(t *testing.T) {
	h := newHandCore(t).become("leader")
	h.c.limits.UncommittedBytes = 8 << 20
	h.c.window = largeWindow{at: h.now, arrived: 100 << 20}
	h.proposeLarge(10)
	if got := h.c.bytesInFlight() >> 20; got != 4 {
		t.Errorf("%d MiB are uncommitted, want half of the limit", got)
	}
}

// A follower gets a large entry once, however often the leader repeats its probe.
func TestProbesOmitLargeEntries(t *testing.T) {
	h := newHandCore(t).become("leader")
	last := h.c.lastIndex
	acknowledge := func() {
		h.receive(peerMessage(raftpb.MsgAppResp, h.c.term, func(m *raftpb.Message) { m.Index = &last }))
	}
	acknowledge()
	h.c.unreachable(2)
	h.sent = nil
	h.proposeLarge(1)
	for range 5 {
		h.receive(peerMessage(raftpb.MsgHeartbeatResp, h.c.term, func(*raftpb.Message) {}))
	}
	acknowledge()
	copies := 0
	for _, m := range h.sent {
		if m.GetTo() == 2 && dataBytes(m.GetEntries()) > 0 {
			copies++
		}
	}
	if copies != 1 {
		t.Errorf("the entry was sent %d times, want once", copies)
	}
}

// A follower forwards a command again if the leader has not put it into the log. A large one
// first gets the time that it needs on a thin link.
func TestLargeCommandIsRepeatedLater(t *testing.T) {
	for size, transit := range map[int]time.Duration{
		largeBytes - 1: 0,
		1 << 20:        1 << 20 * transitPerByte,
		8 << 20:        maxTransit,
	} {
		h := newHandCore(t).become("follower")
		f := &forwardRecorder{}
		h.c.cfg.Transport = f
		began := h.now
		h.c.propose(h.now, []*Proposal{{Data: make([]byte, size), Deadline: h.now.Add(time.Hour)}})
		h.run()
		for len(f.before) < 2 && h.now.Sub(began) < time.Minute {
			h.tick(1)
			h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil))
		}
		want := resendTimeouts*h.c.cfg.electionTimeout() + transit
		if took := h.now.Sub(began); took < want || took > want+2*h.c.cfg.Tick {
			t.Errorf("a command of %d bytes was forwarded again after %v, want %v", size, took, want)
		}
	}
}

// Forwarded large commands wait for the window too. Their senders watch their deadlines.
func TestForwardedLargeCommandsWait(t *testing.T) {
	h := newHandCore(t).become("leader")
	for before := range uint64(3) {
		g := testGroup{origin: 2, nonce: 1, ids: []uint64{before + 1}, commands: []string{string(make([]byte, 1<<20))}}
		h.c.receiveForward(h.now, 2, h.c.term, g.append([]byte{byte(before)}))
	}
	h.tick(1)
	if proposed, waiting := h.c.uncommittedCount(), len(h.c.large); proposed != 2 || waiting != 1 {
		t.Errorf("%d commands are proposed and %d wait, want 2 and 1", proposed, waiting)
	}
	if own := h.c.largeProposals(); len(own) != 0 {
		t.Errorf("the leader's own large proposals are %v, want none", own)
	}
}

// A small command that waits for the pipeline doesn't share the entry of a large one.
func TestSmallCommandGoesFirst(t *testing.T) {
	h := newHandCore(t).become("leader")
	for range 2 {
		h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Second)}})
		h.run()
	}
	h.proposeLarge(1)
	if n := h.c.uncommittedCount(); n != 3 {
		t.Errorf("the three commands are in %d entries, want 3", n)
	}
}

// meteredRecorder is a forwardRecorder whose groups stay on their way.
type meteredRecorder struct{ forwardRecorder }

func (m *meteredRecorder) Forwarding(uint64) int { return len(m.before) << 20 }

func TestFollowerForwardsOnlyAWindow(t *testing.T) {
	h := newHandCore(t).become("follower")
	m := &meteredRecorder{}
	h.c.cfg.Transport = m
	h.proposeLarge(5)
	if len(m.before) != 2 {
		t.Errorf("%d commands of 1 MiB are on their way, want 2", len(m.before))
	}
	if waiting := h.c.largeProposals(); len(waiting) != 3 {
		t.Errorf("%d proposals wait, want 3", len(waiting))
	}
}

func TestLeaderPublishesAgeOfUncommittedEntry(t *testing.T) {
	h := newHandCore(t).become("leader")
	h.proposeLarge(1)
	h.tick(2)
	n := &Node{core: h.c, cfg: *h.c.cfg}
	n.progress.Store(&clusterProgress{})
	n.publishProgress()
	if got, want := n.progress.Load().uncommitted, 2*h.c.cfg.Tick; got != want {
		t.Errorf("the entry has been uncommitted for %v, want %v", got, want)
	}
}
