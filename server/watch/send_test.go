package watch

import (
	"fmt"
	"testing"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/protobuf/proto"
)

// keepStream is a stream that keeps the last message.
type keepStream struct {
	emptyStream
	last *wire.EncodedMessage
}

// SendMsg implements grpc.ServerStream.
func (s *keepStream) SendMsg(m any) error {
	s.last = m.(*wire.EncodedMessage)
	return nil
}

// TestDeliverShares: Watch calls with the same event share its encoded bytes, and
// each call allocates only the message, its list of parts, and its header.
func TestDeliverShares(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	const calls, perMessage, perEvent = 100, 4, 50 // the header is a slice in an interface
	streams := make([]*keepStream, calls)
	steppers := make([]*Stepper, calls)
	for i := range calls {
		streams[i] = &keepStream{}
		s, e := h.NewSingleStepper(streams[i], &doozerpb.WatchRequest{Glob: "/**", Local: true})
		if e != nil {
			t.Fatal(e)
		}
		defer s.Close()
		steppers[i] = s
	}
	rev := int64(0)
	allocs := testing.AllocsPerRun(20, func() {
		rev++
		h.publish([]*store.Event{store.Version{Path: "/a", Rev: rev, Last: true, Value: []byte("v")}.Event()})
		for _, s := range steppers {
			if e := s.Deliver(time.Time{}); e != nil {
				t.Fatal(e)
			}
		}
	})
	if allocs > calls*perMessage+perEvent {
		t.Errorf("%v allocations for %d messages", allocs, calls)
	}
	first := streams[0].last.Parts
	for i, s := range streams {
		parts := s.last.Parts
		if len(parts) != 2 || &parts[1].ReadOnlyData()[0] != &first[1].ReadOnlyData()[0] {
			t.Fatalf("message %d has %d parts, or its own copy of the event", i, len(parts))
		}
	}
}

// Watches with the same glob don't share a message if their queues differ.
func TestDeliverDifferentQueues(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	stream := &keepStream{}
	s := h.NewStepper(stream)
	defer s.Close()
	deliver := func() {
		if e := s.Deliver(time.Time{}); e != nil {
			t.Fatal(e)
		}
	}
	s.Open(1, &doozerpb.WatchRequest{Glob: "/a"})
	deliver()
	set("/a", "before the second watch")
	s.Open(2, &doozerpb.WatchRequest{Glob: "/a"})
	set("/a", "for both")
	deliver()

	var m doozerpb.WatchesResponse
	if err := proto.Unmarshal(stream.last.Parts.Materialize(), &m); err != nil {
		t.Fatal(err)
	}
	revs := map[uint64][]int64{}
	for _, x := range m.Told {
		for _, id := range x.Ids {
			for _, e := range x.Events {
				revs[id] = append(revs[id], e.Rev)
			}
		}
	}
	if got, want := fmt.Sprint(revs), "map[1:[1 2] 2:[2]]"; got != want {
		t.Errorf("revs by watch: %s, want %s", got, want)
	}
}
