package admission

import (
	"bytes"
	"context"
	"crypto/rand"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// A client that blocks others keeps its connection for as long as it reads.
func TestSlowReaderIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		ac, _, _ := newTestController(t, quota.Limits{ResponseBytes: size}, nil)
		stall := ac.cfg.Limits.ResponseStall
		share := ac.cfg.Shares.Unidentified
		room := share.NewReservation()
		if err := room.Await(t.Context(), size); err != nil {
			t.Fatal(err)
		}
		go share.NewReservation().Await(t.Context(), size)

		var closed atomic.Bool
		raw, _ := net.Pipe()
		conn := &countedConn{Conn: raw, onClose: func() { closed.Store(true) }}
		data := make([]byte, size)
		rand.Read(data)
		m, err := ac.encode(conn, new(progressPool), room, &wire.EncodedMessage{Parts: mem.BufferSlice{mem.SliceBuffer(data)}})
		if err != nil {
			t.Fatal(err)
		}
		pieces := m.(*wire.EncodedMessage).Parts
		if !bytes.Equal(pieces.Materialize(), data) {
			t.Fatal("encode has changed the bytes of the response")
		}
		sender := pieces.Reader()
		pieces.Free()
		for range 10 {
			time.Sleep(stall / 2)
			sender.Discard(pieceBytes)
		}
		if closed.Load() {
			t.Fatal("the connection was closed while its client was reading, want it open")
		}
		synctest.Sleep(2 * stall)
		if !closed.Load() {
			t.Errorf("the connection is open %v after its client has stopped reading, want it closed", 2*stall)
		}
	})
}

func TestResponseReturnsItsRoom(t *testing.T) {
	const size = pieceBytes + 1 // grpc ignores the pool of a piece as small as the last one
	ac, ctx := unknownCaller(t, quota.Limits{ResponseBytes: size})
	room := ac.NewReservation(ctx)
	reserve := func(when string) {
		t.Helper()
		if !room.Try(size) {
			t.Fatalf("there is no room %s", when)
		}
	}
	encode := func() mem.BufferSlice {
		t.Helper()
		m, err := ac.encode(connOf(ctx), new(progressPool), room, &wire.EncodedMessage{Parts: mem.BufferSlice{make(mem.SliceBuffer, size)}})
		if err != nil {
			t.Fatal(err)
		}
		return m.(*wire.EncodedMessage).Parts
	}
	reserve("at first")
	encode().Free()
	reserve("after a response was sent")
	connOf(ctx).Close()
	encode()
	reserve("after a response to a closed connection")
}

func TestAnyResponseOfAnotherPortCounts(t *testing.T) {
	const size = 1 << 20
	ac, ctx := unknownCaller(t, quota.Limits{ResponseBytes: size})
	_, err := ac.ForOtherPort().limitUnary(ctx, nil, func(ctx context.Context, _ any) (any, error) {
		if quota.ReservationOf(ctx) == nil {
			t.Error("the handler has no reservation")
		}
		return &doozerpb.File{Value: make([]byte, size)}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if ac.NewReservation(ctx).Try(size) {
		t.Error("the unread response holds no room")
	}
}

func TestCallsShareTheAllowanceOfTheirConnection(t *testing.T) {
	const size = 1 << 20
	ac, ctx := unknownCaller(t, quota.Limits{ResponseBytes: size})
	ac.NewReservation(ctx).Try(2 * size)
	if !ac.NewReservation(ctx).Try(quota.AllowanceBytes) || ac.NewReservation(ctx).Try(quota.SmallResponse) {
		t.Error("a connection must have one allowance")
	}
}
