package gate

import (
	"bytes"
	"crypto/rand"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// A client that blocks others keeps its connection for as long as it reads.
func TestSlowReaderIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		g, _, _ := openGate(t, quota.Limits{ResponseBytes: size}, nil)
		stall := g.cfg.Limits.ResponseStall
		share := g.cfg.Shares.Unidentified
		room := share.NewReservation()
		if err := room.Await(t.Context(), size); err != nil {
			t.Fatal(err)
		}
		go share.NewReservation().Await(t.Context(), size)

		var closed atomic.Bool
		raw, _ := net.Pipe()
		conn := &countedConn{Conn: raw, closed: func() { closed.Store(true) }}
		data := make([]byte, size)
		rand.Read(data)
		m, err := g.encode(conn, new(reading), room, &wire.Encoded{Parts: mem.BufferSlice{mem.SliceBuffer(data)}})
		if err != nil {
			t.Fatal(err)
		}
		pieces := m.(*wire.Encoded).Parts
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
		time.Sleep(2 * stall)
		if !closed.Load() {
			t.Errorf("the connection is open %v after its client has stopped reading, want it closed", 2*stall)
		}
	})
}
