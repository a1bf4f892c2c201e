package server

import (
	"testing"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

func TestWireHeader(t *testing.T) {
	n := start(t, quota.Limits{})
	checkHeader(t, n.appendHeader(nil, wire.FieldDoHeader), &doozerpb.DoResponse{Header: n.header()})
	n.configure(t, store.Config{ClusterID: [16]byte{1, 2, 3}, Epoch: 300})
	n.set(t, "/a", "v")
	h := n.header()
	if len(h.ClusterId) != 16 || h.Epoch != 300 || h.Rev != n.machine.Rev() || h.Rev == 0 || h.Leader != 1 || h.Node != 1 {
		t.Errorf("header %v", h)
	}
	checkHeader(t, n.appendHeader(nil, wire.FieldDoHeader), &doozerpb.DoResponse{Header: h})
}

// checkHeader decodes b and compares the result with want.
func checkHeader(t *testing.T, b []byte, want proto.Message) {
	t.Helper()
	got := want.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(b, got); err != nil {
		t.Fatalf("%v of %v", err, want)
	}
	if !proto.Equal(got, want) {
		t.Fatalf("got %.300v\nwant %.300v", got, want)
	}
}
