package consensus

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// readCounter is a Log that counts the bytes of the entries that are read.
type readCounter struct {
	Log
	bytes int
}

func (l *readCounter) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	es, err := l.Log.Entries(lo, hi, maxSize)
	for _, e := range es {
		l.bytes += proto.Size(e)
	}
	return es, err
}

// TestReadsForLaggingFollower checks how much of the log the loop reads at once for
// a follower that lags.
func TestReadsForLaggingFollower(t *testing.T) {
	h := newHandCore(t)
	const size = 7 << 20 // more than Limits.MessageBytes, so each entry needs a message
	for _, e := range h.log.now.entries {
		e.Data = make([]byte, size)
	}
	h.become("leader")
	reads := &readCounter{Log: h.log}
	h.c.storage.Log = reads
	respond := func(change func(*raftpb.Message)) {
		reads.bytes = 0
		m := peerMessage(raftpb.MsgAppResp, h.c.term, change)
		m.From = new(uint64(3))
		h.c.receive(h.now, 3, []*raftpb.Message{m})
		h.run()
	}
	respond(func(m *raftpb.Message) { // its log ends at index 3
		m.Index = new(uint64(handLast))
		m.Reject = new(true)
		m.RejectHint = new(uint64(3))
		m.LogTerm = new(uint64(2))
	})
	if reads.bytes < size || reads.bytes > 2*size {
		t.Errorf("the first message caused reads of %d bytes", reads.bytes)
	}
	respond(func(m *raftpb.Message) { m.Index = new(uint64(4)) })
	if limit := int(h.c.limits.InflightBytes) + size; reads.bytes < 2*size || reads.bytes > limit {
		t.Errorf("a response caused reads of %d bytes, the limit is %d", reads.bytes, limit)
	}
}
