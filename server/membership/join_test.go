package membership

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ports"
)

// TestJoinDuringClaim checks that a node retries to join a restored node that is
// still starting.
func TestJoinDuringClaim(t *testing.T) {
	m := newMember()
	lis := openPort(t, m)
	defer m.serveWho(lis, &doozerpb.WhoResponse{Header: &doozerpb.Header{}, Incarnation: []byte("i"), Claims: true})()
	if _, err := m.requestJoinAt(t.Context(), lis.Addr().String(), &doozerpb.JoinRequest{}); status.Code(err) != codes.Unavailable {
		t.Errorf("join: %v, want an error that is worth a retry", err)
	}
}

// TestJoinByNewcomer covers --join with the address of a node that has not joined a
// cluster yet. The error must be a temporary one.
func TestJoinByNewcomer(t *testing.T) {
	m := newMember()
	own := bytes.Repeat([]byte{1}, 16)
	lis := openPort(t, m)
	defer m.serveWho(lis, &doozerpb.WhoResponse{Incarnation: own})()
	for _, c := range []struct {
		incarnation []byte
		want        string
	}{{own, "this node itself"}, {make([]byte, 16), "about to join, too"}} {
		_, err := m.requestJoinAt(t.Context(), lis.Addr().String(), &doozerpb.JoinRequest{Incarnation: c.incarnation})
		if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want a temporary error with %q", err, c.want)
		}
	}
}

// lateContext is done only some time after its deadline, as on a busy machine.
type lateContext struct {
	context.Context
	deadline time.Time
}

func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }

// TestJoinKeepsCause checks that an attempt after the deadline does not hide why the others failed.
func TestJoinKeepsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember()
		m.cfg.Network.Custom = memnet.Ports{Net: new(memnet.Net)}
		m.cfg.Join = "127.9.9.1:8046"
		lis := must(m.cfg.Network.Open(ports.Client, m.cfg.Join))
		defer lis.Close()
		defer m.serveWho(lis, &doozerpb.WhoResponse{Incarnation: []byte("other")})()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := m.requestJoin(lateContext{ctx, time.Now().Add(time.Second)}, &doozerpb.JoinRequest{})
		if want := plainMessage(errJoinsToo); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	})
}

// TestJoinRemedy checks that a node suggests a new store only if no member may have answered.
func TestJoinRemedy(t *testing.T) {
	down := status.Error(codes.Unavailable, "dial tcp: connection refused")
	for _, c := range []struct {
		a, b    error
		noStore bool
	}{
		{errJoinsItself, errJoinsToo, true},
		{errJoinsItself, down, true},
		{down, errJoinsToo, true},
		{down, down, false},
		{errJoinsItself, status.Error(codes.Unavailable, "it has no leader"), false},
		{status.Error(codes.DeadlineExceeded, ""), errJoinsToo, false},
	} {
		got := joinRemedy([]string{"a", "b"}, map[string]error{"a": c.a, "b": c.b})
		if (got == remedyNoStore) != c.noStore {
			t.Errorf("after %q and %q, the remedy is %q", c.a, c.b, got)
		}
	}
}

// TestJoinPastSilentMachine checks that an address where nothing answers delays a
// new node only briefly, since --join may list others.
func TestJoinPastSilentMachine(t *testing.T) {
	need.Slow(t)
	lis, err := net.Listen("tcp", loopback.Addr(t)) // never accepts a connection
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	_, err = newMember().requestJoinAt(t.Context(), lis.Addr().String(), &doozerpb.JoinRequest{})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("%v; want Unavailable after the dial timeout", err)
	}
}

// TestSnapshotProgress checks that a node counts the bytes of a snapshot as they arrive.
func TestSnapshotProgress(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		meta := &raftpb.SnapshotMetadata{Index: new(uint64(9)), Term: new(uint64(2)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
		msg := &raftpb.Message{
			Type:     raftpb.MsgSnap.Enum(),
			From:     new(uint64(2)),
			To:       new(uint64(1)),
			Term:     meta.Term,
			Snapshot: &raftpb.Snapshot{Metadata: meta},
		}
		for range 2 { // each snapshot counts from 0
			if err := (peerHandler{m}).ReceiveSnapshot(2, msg, strings.NewReader("cut")); err == nil || m.snapshotBytes.Load() != 3 {
				t.Errorf("%d bytes, %v", m.snapshotBytes.Load(), err)
			}
		}
	})
}
