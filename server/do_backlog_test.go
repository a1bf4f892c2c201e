package server

import (
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

const (
	smallValue = 20 << 10
	largeValue = 100 << 10
)

// startCrowded starts a node with the files /small and /large. All of its room is in held, as if
// slow readers had it.
func startCrowded(t *testing.T, l quota.Limits) (n *node, held *quota.Reservation) {
	l.ResponseBytes = 1 << 20
	l.MessageBytes = 256 << 10
	n = start(t, l)
	n.set(t, "/small", string(fill(smallValue)))
	n.set(t, "/large", string(fill(largeValue)))
	held = n.shares.Of(access.Permit{}).NewReservation()
	if !held.Try(2 * l.ResponseBytes) {
		t.Fatal("a new node has no room")
	}
	return n, held
}

func TestSmallReadsDoNotWaitForSlowReaders(t *testing.T) {
	n, _ := startCrowded(t, quota.Limits{ResponseStall: time.Hour})
	ctx := testContext(t)
	check := func(what string, value []byte, err error) {
		t.Helper()
		if err != nil || len(value) != smallValue {
			t.Fatalf("%s: %d bytes, %v", what, len(value), err)
		}
	}
	for range 3 { // more than the allowance, which must come back
		got, err := n.client.Get(ctx, &doozerpb.GetRequest{Path: "/small"})
		check("Get", got.GetFile().GetValue(), err)
	}
	d := openDo(t, n)
	d.send(getReq(1, "/small"), getReq(2, "/small"), getReq(3, "/small"))
	for range 3 {
		check("Do, in a message of its own", d.recv(1)[0].GetGet().GetFile().GetValue(), nil)
	}

	var value []byte
	web := WithCaller(ctx, &net.TCPAddr{}, nil, "")
	err := n.InProcessAPI().List(web, &doozerpb.ListRequest{Glob: "/small", Values: true}, func(m *doozerpb.ListResponse) error {
		value = m.Files[0].Value
		return nil
	})
	check("List at the web port", value, err)
	value = nil
	err = n.InProcessAPI().Log(web, &doozerpb.LogRequest{Glob: "/small"}, func(m *doozerpb.LogResponse) error {
		value = m.Events[0].Value
		return nil
	})
	check("Log at the web port", value, err)
}

func TestWebPortCanRefuseToWait(t *testing.T) {
	n, _ := startCrowded(t, quota.Limits{})
	ctx := WithCaller(testContext(t), &net.TCPAddr{}, nil, "")
	w := httptest.NewRecorder()
	client := transfer.NewResponse(ctx, w, w, time.Hour)
	client.BeforeWait = func() error { return errors.New("too many") }
	err := n.InProcessAPI().List(transfer.WithResponse(ctx, client), &doozerpb.ListRequest{Glob: "/large", Values: true}, nil)
	if err == nil || ctx.Err() != nil {
		t.Errorf("List returned %v, and its context %v; want an error without a wait", err, ctx.Err())
	}
}

func TestHeartbeatsOvertakeLargeResponses(t *testing.T) {
	n, held := startCrowded(t, quota.Limits{})
	d := openDo(t, n)
	const gets = 20 // several messages
	for tag := range uint64(gets) {
		d.send(getReq(tag, "/large"))
	}
	d.send(&doozerpb.Request{Tag: gets, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{Glob: "/large", Values: true}}})
	conflict := setReq(gets+1, "/large", "")
	conflict.GetSet().If = &doozerpb.If{Kind: doozerpb.If_MISSING}
	d.send(conflict)
	poll.Until(t, "a large response to wait", held.BlocksOthers)
	for _, small := range []*doozerpb.Request{setReq(100, "/session", "beat"), getReq(101, "/small")} {
		if a := d.do(small)[0]; a.Tag != small.Tag || a.GetError() != nil {
			t.Fatalf("request %d got response %d, %v", small.Tag, a.Tag, a.GetError())
		}
	}

	// Each message now has to wait for the room of the one before.
	defer held.Detach(3 << 19).Release()
	answered := map[uint64]bool{}
	for _, a := range d.recv(gets + 2) {
		files := append(a.GetList().GetFiles(), a.GetGet().GetFile(), a.GetError().GetPresent())
		answered[a.Tag] = slices.ContainsFunc(files, func(f *doozerpb.File) bool { return len(f.GetValue()) == largeValue })
	}
	for tag := range uint64(gets + 2) {
		if !answered[tag] {
			t.Errorf("request %d has not got the large value", tag)
		}
	}
}

func TestBacklogLeavesRequestsToHeartbeats(t *testing.T) {
	n, _ := startCrowded(t, quota.Limits{StreamRequests: 4})
	d := openDo(t, n)
	d.send(getReq(1, "/large"), getReq(2, "/large"), getReq(3, "/large"), getReq(4, "/large"), setReq(5, "/session", "beat"))
	var got []string
	for _, a := range d.recv(3) {
		got = append(got, fmt.Sprint(a.Tag, a.GetError().GetCode() == doozerpb.Code_OVERLOADED))
	}
	slices.Sort(got)
	if want := []string{"3 true", "4 true", "5 false"}; !slices.Equal(got, want) {
		t.Errorf("tags, and whether they were refused: %q, want %q", got, want)
	}
}

func TestBlockedSenderKeepsNoRoom(t *testing.T) {
	n, held := startCrowded(t, quota.Limits{ResponseStall: time.Millisecond})
	held.Release()
	d := &doStream{s: n.Server, ctx: testContext(t), share: n.shares.Of(access.Permit{})}
	d.awaitBacklogRoom(&backlog{room: make(chan *quota.Reservation)}, 1<<20)
	if d.ctx.Err() != nil || !held.Try(2<<20) {
		t.Error("room that the sender has not taken is still reserved")
	}
}
