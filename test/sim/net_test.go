package sim

import (
	"bytes"
	"errors"
	"io"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// maxID is the highest node ID in a run.
const maxID = 63

// net is the network between nodes. Its tables are indexed by node IDs.
type net struct {
	w *world
	// cut is set if no message passes from the first node to the second.
	cut  [maxID + 1][maxID + 1]bool
	conn [maxID + 1][maxID + 1]conn
	// addressUnknown is set if the first node doesn't know the second one's
	// address. It is cleared when the second one connects.
	addressUnknown [maxID + 1][maxID + 1]bool
	// poweredOff is set for a machine without power, which can't refuse
	// connections.
	poweredOff [maxID + 1]bool

	latency, jitter    time.Duration
	loss, dup, reorder float64
	// late is the probability that a message is delayed by up to 4 s.
	late float64
}

// conn is a connection from one node to another.
type conn struct {
	up      bool
	epoch   int   // incremented when the connection opens or closes
	last    int64 // arrival time of the last message in order
	refused bool  // the dialing node was told that no process is listening
	// endSnapshot ends the snapshot transfer. It is nil if no transfer is running.
	endSnapshot func(error)
}

func newNet(w *world) *net {
	t := &net{w: w}
	t.resetQuality()
	return t
}

// resetQuality makes the network fast and reliable again. Cut links stay cut.
func (t *net) resetQuality() {
	t.latency, t.jitter = 50*time.Microsecond, 300*time.Microsecond
	t.loss = 0
	t.dup = 0
	t.reorder = 0
	t.late = 0
}

func (t *net) open(a, b uint64) bool { return !t.cut[a][b] && !t.cut[b][a] }

// processStarted resets the connections of a new process, which dials all peers.
func (t *net) processStarted(n *node) {
	t.poweredOff[n.id] = false
	for _, p := range t.w.nodes {
		if p != n {
			t.conn[n.id][p.id] = conn{epoch: t.conn[n.id][p.id].epoch + 1}
			t.redial(n, p, time.Millisecond)
		}
	}
}

// processExited closes the connections of a process. After a power cut its peers
// notice only by a timeout.
func (t *net) processExited(n *node, power bool) {
	t.poweredOff[n.id] = power
	for _, p := range t.w.nodes {
		t.conn[n.id][p.id].up = false
		t.conn[n.id][p.id].epoch++
		if c := t.conn[p.id][n.id]; p != n && c.up {
			if power || !t.open(n.id, p.id) {
				t.disconnectLater(p, n, c.epoch)
			} else {
				t.w.after(t.delay(), func() { t.disconnect(p, n, c.epoch) })
			}
		}
	}
}

// disconnectLater closes a connection after a random timeout if the peer is then
// down or unreachable, or has restarted.
func (t *net) disconnectLater(from, to *node, epoch int) {
	life := to.incarnation
	t.w.after(t.w.between(100*time.Millisecond, 500*time.Millisecond), func() {
		if !to.up || to.incarnation != life || !t.open(from.id, to.id) {
			t.disconnect(from, to, epoch)
		}
	})
}

// disconnect closes a connection and dials again.
func (t *net) disconnect(from, to *node, epoch int) {
	c := &t.conn[from.id][to.id]
	if !c.up || c.epoch != epoch {
		return
	}
	c.up = false
	c.epoch++
	t.w.mix(2, from.id, to.id)
	if c.endSnapshot != nil {
		c.endSnapshot(errCut)
	}
	if from.up {
		from.step.PeerDown(to.id, false)
		from.schedule()
		t.redial(from, to, time.Millisecond)
	}
}

// redial dials a peer until it is connected.
func (t *net) redial(from, to *node, soon time.Duration) {
	life := from.incarnation
	t.w.after(t.w.between(soon, 10*soon), func() {
		c := &t.conn[from.id][to.id]
		if !from.up || from.incarnation != life || c.up || to.gone {
			return
		}
		if to.site.usedBesides(to) {
			if !t.open(from.id, to.id) || !from.meet(to.site.user) {
				t.redial(from, to, 30*time.Millisecond)
			}
			return
		}
		if !t.open(from.id, to.id) || t.poweredOff[to.id] || t.addressUnknown[from.id][to.id] {
			t.redial(from, to, 30*time.Millisecond)
			return
		}
		if !to.up {
			if !c.refused {
				c.refused = true
				from.step.PeerDown(to.id, true)
				from.schedule()
			}
			t.redial(from, to, 20*time.Millisecond)
			return
		}
		if t.w.rejects(to, from) {
			t.w.handleRemoval(from)
			return
		}
		t.addressUnknown[to.id][from.id] = false
		c.up, c.refused = true, false
		c.epoch++
		c.last = 0
		t.w.mix(3, from.id, to.id)
		from.step.PeerUp(to.id)
		from.schedule()
	})
}

// setCut cuts or restores one direction of a link.
func (t *net) setCut(from, to uint64, cut bool) {
	if from == to || t.cut[from][to] == cut {
		return
	}
	t.cut[from][to] = cut
	t.w.tracef("link %d to %d: cut %v", from, to, cut)
	if a, b := t.w.node(from), t.w.node(to); cut && a != nil && b != nil {
		t.disconnectLater(a, b, t.conn[from][to].epoch)
		t.disconnectLater(b, a, t.conn[to][from].epoch)
	}
}

// heal restores all links.
func (t *net) heal() {
	for a := range t.cut {
		for b := range t.cut[a] {
			t.setCut(uint64(a), uint64(b), false)
		}
	}
	t.resetQuality()
}

func (t *net) delay() time.Duration { return t.latency + t.w.between(0, t.jitter) }

// deliver runs fn on the receiving node. The message may be delayed, reordered,
// repeated or lost.
func (t *net) deliver(from, to uint64, fn func(n *node)) {
	times := 1
	switch {
	case t.cut[from][to] || t.w.chance(t.loss):
		times = 0
	case t.w.chance(t.dup):
		times = 2
	}
	c := &t.conn[from][to]
	epoch := c.epoch
	for range times {
		at := t.w.now + int64(t.delay())
		if t.w.chance(t.late) {
			at += int64(t.w.between(0, 4*time.Second))
		} else if !t.w.chance(t.reorder) {
			at = max(at, c.last+1)
			c.last = at
		}
		t.w.queue.push(at, func() {
			n := t.w.node(to)
			if n != nil && n.up && t.conn[from][to].epoch == epoch && !t.cut[from][to] {
				t.w.mix(4, from, to)
				fn(n)
				n.schedule()
			}
		})
	}
}

// transport is one process's access to the network.
type transport struct {
	n           *node
	incarnation int
}

func (t transport) dead() bool { return !t.n.up || t.n.incarnation != t.incarnation }

// Connected implements consensus.Transport.
func (t transport) Connected(id uint64) bool {
	return !t.dead() && t.n.w.net.conn[t.n.id][id].up
}

// Send implements consensus.Transport. It encodes the messages, because real nodes
// share no memory.
func (t transport) Send(msgs []*raftpb.Message) {
	w, from := t.n.w, t.n.id
	for _, m := range msgs {
		to := m.GetTo()
		switch {
		case t.dead():
			return
		case m.GetType() == raftpb.MsgSnap:
			t.sendSnapshot(m)
			continue
		case !w.net.conn[from][to].up:
			t.n.step.Unreachable(to)
			continue
		}
		t.n.disk.checkResponse(m)
		b, err := proto.Marshal(m)
		if err != nil {
			w.fail("node %d can't encode a message: %v", from, err)
			return
		}
		w.result.Messages++
		w.mixBytes(b)
		if w.cfg.Trace != nil {
			w.tracef("%d to %d: %s", from, to, raft.DescribeMessage(m, nil))
		}
		w.net.deliver(from, to, func(n *node) {
			m := &raftpb.Message{}
			if err := proto.Unmarshal(b, m); err != nil {
				w.fail("can't decode a message of node %d: %v", from, err)
				return
			}
			n.step.Receive(from, []*raftpb.Message{m})
		})
	}
}

// Forward implements consensus.Transport.
func (t transport) Forward(to, term uint64, group []byte) bool {
	if !t.Connected(to) {
		return false
	}
	w, from := t.n.w, t.n.id
	b := bytes.Clone(group)
	w.result.Messages++
	w.mixBytes(b)
	w.net.deliver(from, to, func(n *node) { n.step.ReceiveForward(from, term, bytes.Clone(b)) })
	return true
}

var errCut = errors.New("sim: connection lost")

// sendSnapshot streams the last checkpoint. Like package transport, it sends one
// snapshot at a time, with the checkpoint's own metadata. If the receiver stops
// before it responds, the sender gets an error, although the snapshot may have been
// installed.
func (t transport) sendSnapshot(m *raftpb.Message) {
	w := t.n.w
	from := t.n.id
	to := m.GetTo()
	c := &w.net.conn[from][to]
	if c.endSnapshot != nil {
		return
	}
	meta, r, err := t.n.machine.OpenSnapshot()
	if err != nil {
		w.fail("node %d can't open a snapshot: %v", from, err)
		return
	}
	stream, _ := io.ReadAll(r)
	ended := false
	done := func(err error) {
		if ended {
			return
		}
		ended = true
		if t.dead() {
			return // c may belong to a later process
		}
		c.endSnapshot = nil
		t.n.step.SnapshotSent(to, err)
		t.n.schedule()
	}
	c.endSnapshot = done
	epoch := c.epoch
	m = proto.Clone(m).(*raftpb.Message)
	m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &meta.Index, Term: &meta.Term, ConfState: meta.ConfState}}
	w.tracef("node %d sends node %d a snapshot at %d", from, to, meta.Index)
	w.after(w.between(time.Millisecond, 300*time.Millisecond), func() {
		n := w.node(to)
		if !c.up || c.epoch != epoch || n == nil || !n.up || !w.net.open(from, to) || t.dead() {
			done(errCut)
			return
		}
		if w.chance(w.net.loss / 2) {
			stream = stream[:w.rng.IntN(len(stream))]
		}
		n.exec(0, func() {
			err := n.step.ReceiveSnapshot(from, m, bytes.NewReader(stream))
			w.tracef("node %d received a snapshot: %v", to, err)
			w.mix(5, from, to, uint64(len(stream)))
			w.after(w.net.delay(), func() { done(err) })
		})
	})
}
