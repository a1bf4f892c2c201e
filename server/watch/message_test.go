package watch

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

// releasingStream returns the room of each message at once, as if its client had read it.
type releasingStream struct {
	grpc.ServerStream
	room *quota.Reservation
}

func (s releasingStream) SendMsg(any) error {
	s.room.Release()
	return nil
}

// Streams that waited for room while they hold some could all wait for each other.
func TestReadBeginsWithoutRoom(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	room := h.Shares.Of(access.Permit{}).NewReservation()
	b := &watchesResponse{set: &watchSet{hub: h, ctx: t.Context(), stream: releasingStream{room: room}, reserved: room}}
	large := &message{ids: make([]uint64, quota.SmallResponse)}
	if err := b.addQueued(large); err != nil || room.Empty() {
		t.Fatalf("a large message holds no room: %v", err)
	}
	heldRoom := true
	read := &message{read: func() *message {
		heldRoom = !room.Empty()
		return nil
	}}
	if err := b.addQueued(read); err != nil || heldRoom {
		t.Errorf("the read began while the stream held room, or failed: %v", err)
	}
}

func TestFullResponseIsSent(t *testing.T) {
	const size = 1000
	h, set := openHub(t, quota.Limits{MessageBytes: size})
	c := newCall(t, h, access.OpenCaller(""))
	c.Open(1, &doozerpb.WatchRequest{Glob: "/*"})
	c.want(t, "PROGRESS")

	set("/a", strings.Repeat("v", size))
	set("/b", strings.Repeat("v", size))
	c.want(t, "EVENTS /a", "EVENTS /b")
	if c.stream.responses != 2 {
		t.Errorf("%d responses, want one for each event", c.stream.responses)
	}
}

// Events that joined the response of a batch would count against no limit.
func TestBatchEndsItsResponse(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	room := h.Shares.Of(access.Permit{}).NewReservation()
	b := &watchesResponse{set: &watchSet{hub: h, ctx: t.Context(), stream: releasingStream{room: room}, reserved: room}}
	large := &message{batch: h.batches.intern(revOf(1, 1000, "/a/%d"), room)}
	if err := b.add(large); err != nil || b.size != 0 {
		t.Errorf("add returned %v, and left %d bytes unsent", err, b.size)
	}
}

func TestSmallEventsDoNotWaitForSlowReaders(t *testing.T) {
	h, _ := openHub(t, quota.Limits{ResponseBytes: 1 << 20})
	share := h.Shares.Of(access.Permit{})
	share.NewReservation().Try(2 << 20)
	room := quota.NewAllowance(func() error { return errors.New("it waits") }).NewReservation(share)
	b := &watchesResponse{set: &watchSet{hub: h, ctx: t.Context(), stream: releasingStream{room: room}, reserved: room}}
	if err := b.add(&message{ids: make([]uint64, quota.SmallResponse)}); err != nil || b.size != 0 {
		t.Errorf("%v, with %d bytes not sent", err, b.size)
	}
}
