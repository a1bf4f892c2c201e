package transport

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// inChain lets a node dial only the nodes with the next lower and higher id, until healed
// is set.
func inChain(c *Config, healed *atomic.Bool) {
	neighbors := []string{c.Peers[c.ID-1], c.Peers[c.ID+1]}
	c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if !healed.Load() && !slices.Contains(neighbors, addr) {
			return nil, syscall.EHOSTUNREACH
		}
		return network.Dial(ctx, addr)
	}
}

func chain(c *Config) { inChain(c, new(atomic.Bool)) }

func wantRoute(t *testing.T, from *node, to uint64, want ...uint64) {
	t.Helper()
	if via, ok := from.Route(to); !ok || !slices.Equal(via, want) {
		t.Errorf("node %d: Route(%d) = %v, %v; want %v", from.c.ID, to, via, ok, want)
	}
}

func openBytes(data []byte) func() (SnapshotMeta, io.ReadCloser, error) {
	return func() (SnapshotMeta, io.ReadCloser, error) {
		return SnapshotMeta{Index: 1, Term: 1}, io.NopCloser(bytes.NewReader(data)), nil
	}
}

// A tunnel carries both lanes and snapshots. It is closed when the direct link works.
func TestTunnel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healed atomic.Bool
		state := bytes.Repeat([]byte("state"), 200_000)
		ns := nodes(t, 4, func(c *Config) {
			inChain(c, &healed)
			c.OpenSnapshot = openBytes(state)
		})
		first, last := ns[0], ns[3]
		wantRoute(t, first, 4, 2, 3)
		wantRoute(t, last, 1, 3, 2)

		var got []byte
		last.snapshot = readSnapshot(&got, new(*raftpb.Message))
		first.Send([]*raftpb.Message{
			message(raftpb.MsgApp, 1, 4, 1, 1<<20),
			message(raftpb.MsgHeartbeat, 1, 4, 1, 0),
			message(raftpb.MsgSnap, 1, 4, 0, 0),
		})
		last.wait(t, "two messages", func() bool { return len(last.msgs) == 2 })
		first.wait(t, "end of the snapshot", func() bool { return len(first.sent) == 1 })
		if first.sent[0] != nil || !bytes.Equal(got, state) {
			t.Errorf("snapshot: %d bytes, %v; want the %d bytes that were sent", len(got), first.sent[0], len(state))
		}

		healed.Store(true)
		synctest.Sleep(time.Second)
		wantRoute(t, first, 4)
		for _, n := range ns {
			if open := n.tunnels.Load(); open != 0 {
				t.Errorf("node %d relays %d connections after healing, want 0", n.c.ID, open)
			}
		}
	})
}

// The exit of a peer is noticed through a tunnel as fast as without. The exit of the relay
// must not be taken for it.
func TestExitBehindRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 4, chain)
		began := time.Now()
		_ = ns[3].Close()
		ns[0].waitConn(t, "refused 4")
		if took := time.Since(began); took > 25*time.Millisecond {
			t.Errorf("refused after %v, want at most 25ms", took)
		}
		_ = ns[1].Close()
		ns[0].waitConn(t, "down 3")
		if events := ns[0].events(); slices.Contains(events, "refused 3") {
			t.Errorf("events = %q, want no refusal by node 3", events)
		}
	})
}

func TestRelayRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns = 20
		relay := nodes(t, 3, func(c *Config) { c.Limits.Conns = conns })[0]
		relay.SetPeer(4, network.Free())
		cc, err := grpc.NewClient("passthrough:///"+relay.addr,
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(network.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cc.Close()
		try := func(name string, want codes.Code, from, to uint64, via ...uint64) {
			t.Helper()
			stream, err := peerpb.NewMeshClient(cc).Tunnel(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			h := hello()
			h.From = from
			_ = stream.Send(&peerpb.TunnelFrame{Hello: h, Route: &peerpb.Route{To: to, Via: via}})
			if _, err := stream.Recv(); status.Code(err) != want {
				t.Errorf("Tunnel %s: %v, want %v", name, err, want)
			}
		}
		try("from a stranger", codes.Unavailable, 9, 3)
		try("to a stranger", codes.NotFound, 2, 9)
		try("through a stranger", codes.Unavailable, 2, 3, 9)
		try("to an address where no member has answered", codes.NotFound, 2, 4)
		try("to the caller", codes.InvalidArgument, 2, 2)
		try("with a loop", codes.InvalidArgument, 2, 3, 4, 1)
		try("with too many relays", codes.InvalidArgument, 2, 3, 4, 5, 6, 7)
		for range conns / 2 {
			try("between members", codes.OK, 2, 3)
		}
		try("above the limit", codes.ResourceExhausted, 2, 3)
	})
}

func TestRemovalEndsTunnels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 3, chain)
		ns[1].RemovePeer(3)
		ns[0].waitConn(t, "down 3")
		ns[2].waitConn(t, "down 1")
	})
}

func TestRelayedRoutesBeginWithDirectLinks(t *testing.T) {
	tr := &Transport{c: Config{ID: 1}}
	tr.links.Store(&map[uint64]*link{
		2: {session: &peerSession{routes: routeTable{5: {4}}}},
		3: {session: &peerSession{via: route{2}, routes: routeTable{5: nil}}},
		4: {session: &peerSession{routes: routeTable{2: nil}}},
		5: {},
	})
	if got, want := tr.relayedRoutes(5), []route{{2, 4}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("relayedRoutes = %v, want %v", got, want)
	}
}

func TestOnlyRelayedRoutesAreWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log output.Buffer
		nodes(t, 3, func(c *Config) {
			chain(c)
			if c.ID == 1 {
				c.Logger = slog.New(slog.NewTextHandler(&log, nil))
			}
		})
		synctest.Wait()
		for _, want := range []string{`INFO msg="peer up" peer=2`, `WARN msg="peer reached only through other nodes" peer=3`} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %s:\n%s", want, log.String())
			}
		}
	})
}
