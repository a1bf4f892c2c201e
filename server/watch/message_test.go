package watch

import (
	"testing"

	"google.golang.org/grpc"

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
	b := &watchesResponse{t: &watchSet{hub: h, ctx: t.Context(), stream: releasingStream{room: room}, reserved: room}}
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
