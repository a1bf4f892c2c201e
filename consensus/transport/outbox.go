package transport

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// outbox converts a queue to envelopes. It is owned by the sender. The envelope,
// its slices and the buffer that they refer to are reused. This is safe, because
// grpc's codec encodes a message before Send returns.
type outbox struct {
	// takesUrgent and takesRest select the parts of the queue that this outbox sends. The control
	// lane takes the urgent messages. The main lane takes the rest: normal messages, forwarded
	// commands and hashes.
	takesUrgent, takesRest bool

	urgent, normal []*raftpb.Message // not yet sent; normal[next] is the next normal message
	next           int
	forwards       []forwardBatch
	hashes         []*peerpb.StateHash

	env      peerpb.Envelope
	buf      []byte
	size     int      // approximate encoded size of env
	bytes    int      // space that env uses in the queue
	count    int      // messages and commands in env
	commands [][]byte // the forwarded commands in env
}

// fill builds the next envelope from this outbox's parts of the queue, and reports whether it has
// any content. What doesn't fit stays in the outbox for the next envelope.
func (o *outbox) fill(l *link) bool {
	o.dequeue(l)
	o.env.Raft = o.env.Raft[:0]
	o.env.Forward = o.env.Forward[:0]
	o.env.Hash = o.hashes
	o.buf = o.buf[:0]
	o.size = 0
	o.bytes = 0
	o.count = 0
	clear(o.commands)
	o.commands = o.commands[:0]
	for i, m := range o.urgent {
		if !o.add(l, m) {
			o.urgent = append(o.urgent[:0], o.urgent[i:]...)
			return true
		}
	}
	clear(o.urgent)
	o.urgent = o.urgent[:0]
	for o.next < len(o.normal) {
		if !o.add(l, o.normal[o.next]) {
			return true
		}
		o.normal[o.next] = nil
		o.next++
	}
	for len(o.forwards) > 0 {
		if !o.addForward(l, &o.forwards[0]) {
			return true
		}
		o.forwards = o.forwards[1:]
	}
	return len(o.env.Raft)+len(o.env.Forward)+len(o.env.Hash) > 0 || o.count > 0
}

// dequeue moves messages from the queue to the outbox. To keep their order, it
// moves normal messages and forwards only after the previous ones were sent.
func (o *outbox) dequeue(l *link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o.takesUrgent {
		o.urgent = append(o.urgent, l.q.urgent...)
		clear(l.q.urgent)
		l.q.urgent = l.q.urgent[:0]
	}
	if !o.takesRest {
		return
	}
	if o.next == len(o.normal) {
		o.normal, l.q.normal = l.q.normal, o.normal[:0]
		o.next = 0
	}
	if len(o.forwards) == 0 {
		o.forwards = l.q.forwards
		l.q.forwards = nil
	}
	o.hashes, l.q.hashes = l.q.hashes, o.hashes[:0]
}

// add encodes a message into the envelope. It returns false if the message must
// wait for the next envelope. Messages that are too large for any envelope are
// dropped.
func (o *outbox) add(l *link, m *raftpb.Message) bool {
	n := proto.Size(m)
	if o.size > 0 && o.size+n > l.t.c.Limits.EnvelopeBytes {
		return false
	}
	o.bytes += estimateSize(m)
	o.count++
	at := len(o.buf)
	// Grow allocates more than n bytes. Protobuf would allocate only n, and
	// allocate again for the next larger message.
	b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(slices.Grow(o.buf, n), m)
	if err != nil || n > l.t.c.Limits.MessageBytes {
		l.t.c.Logger.Error("message dropped", "peer", l.id, "type", m.GetType(), "bytes", n, "err", err)
		sleep.Wake(l.drops)
		return true
	}
	o.buf = b
	o.size += n + 8
	o.env.Raft = append(o.env.Raft, b[at:len(b):len(b)])
	return true
}

// addForward adds as many commands as fit, and reports whether these were all.
func (o *outbox) addForward(l *link, f *forwardBatch) bool {
	n := 0
	for ; n < len(f.ids); n++ {
		size := len(f.data[n]) + commandOverhead
		if o.size > 0 && o.size+size > l.t.c.Limits.EnvelopeBytes {
			break
		}
		o.size += size
		o.bytes += size
	}
	if n > 0 {
		slab := make([]peerpb.Command, n)
		cmds := make([]*peerpb.Command, n)
		for i := range slab {
			slab[i].Id, slab[i].Data = f.ids[i], f.data[i]
			cmds[i] = &slab[i]
		}
		o.count += n
		o.commands = append(o.commands, f.data[:n]...)
		o.env.Forward = append(o.env.Forward, &peerpb.Forward{Term: f.term, Commands: cmds})
		f.ids, f.data = f.ids[n:], f.data[n:]
	}
	return len(f.ids) == 0
}
