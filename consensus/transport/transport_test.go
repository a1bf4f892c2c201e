package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// longTimeouts sets limits that only a hang exceeds. Tests on TCP use it if no
// connection may be lost.
func longTimeouts(c *Config) {
	c.Limits.HandshakeTimeout, c.Limits.PingAfter, c.Limits.AckTimeout = hangLimit, hangLimit, hangLimit
}

func TestThreeNodes(t *testing.T) {
	ns := nodesAt(t, []net.Listener{loopback.Listen(t), loopback.Listen(t), loopback.Listen(t)}, longTimeouts)
	const n = 2000
	for i := range uint64(n) {
		for to := uint64(2); to <= 3; to++ {
			ns[0].Send([]*raftpb.Message{message(raftpb.MsgApp, 1, to, i, 300), message(raftpb.MsgHeartbeat, 1, to, i, 0)})
		}
		if !ns[0].Forward(2, 7, []uint64{i}, [][]byte{[]byte("cmd")}) {
			t.Fatal("not queued")
		}
	}
	ns[0].SendHash(5, 6, 7)
	for _, r := range ns[1:] {
		r.wait(t, "all messages", func() bool { return len(r.msgs) == 2*n && len(r.hashes) == 1 })
		for _, typ := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgHeartbeat} {
			next := uint64(0)
			for _, m := range r.received() {
				if m.GetType() == typ {
					if m.GetIndex() != next || m.GetFrom() != 1 {
						t.Fatalf("%v: got message %d of node %d, want message %d", typ, m.GetIndex(), m.GetFrom(), next)
					}
					next++
				}
			}
		}
		if r.hashes[0] != "1 5 6 7" {
			t.Errorf("hash %q", r.hashes[0])
		}
	}
	r := ns[1]
	r.wait(t, "all forwards", func() bool { return len(r.forwards) == n })
	for i, f := range r.forwards {
		if f != fmt.Sprintf("1/7/%d=cmd", i) {
			t.Fatalf("forward %d is %s", i, f)
		}
	}
	info, ok := ns[0].Peer(2)
	if !ok || info.Name != "n2" || info.Version != "test" || info.ClientAddr != "n2:8046" ||
		string(info.ClusterID) != "cluster" || string(info.Incarnation) != "inc2" {
		t.Errorf("peer info %+v", info)
	}
}

// When a peer stops and restarts, both events are reported, and then messages
// arrive in both directions.
func TestReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 2, nil)
		for range 3 {
			ns[0].clearEvents()
			began := time.Now()
			if err := errors.Join(ns[1].Close(), ns[1].Close()); err != nil {
				t.Fatal(err)
			}
			ns[0].waitConn(t, "refused 2")
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("refused after %v", took)
			}
			if ns[0].Connected(2) {
				t.Fatal("Connected is true for a closed peer")
			}
			ns[0].Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 1, 1)})
			ns[0].wait(t, "unreachable", func() bool { return ns[0].unreachable > 0 })
			if ns[0].Forward(2, 1, []uint64{1}, [][]byte{nil}) {
				t.Fatal("Forward succeeded for a closed peer")
			}
			r := newRecorder()
			ns[1].recorder = r
			ns[1].Transport = start(t, config(2, network.ListenAt(ns[1].addr), r, []string{ns[0].addr, ns[1].addr}))
			ns[0].waitConn(t, "up 2")
			r.waitConn(t, "up 1")
			ns[0].Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 1, 1)})
			r.wait(t, "a message", func() bool { return len(r.msgs) == 1 })
		}
	})
}

func TestRefusedHello(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ls := []net.Listener{network.Listen(), network.Listen()}
		addrs := []string{ls[0].Addr().String(), ls[1].Addr().String()}
		r1, r2 := newRecorder(), newRecorder()
		c1, c2 := config(1, ls[0], r1, addrs), config(2, ls[1], r2, addrs)
		c2.ClusterID = func() []byte { return []byte("other") }
		later := make(chan struct{}, 1)
		c1.Authorize = func(h *peerpb.Hello, _ credentials.AuthInfo) error {
			if string(h.GetClusterId()) == "other" && string(h.GetBootstrapId()) == "boot" && string(h.GetIncarnation()) == "inc2" {
				return errors.New("you are of another cluster")
			}
			return errors.New("bad test")
		}
		c2.Authorize = func(h *peerpb.Hello, _ credentials.AuthInfo) error {
			sleep.Wake(later)
			return fmt.Errorf("busy: %w", ErrTryAgain)
		}
		start(t, c1)
		start(t, c2)
		r2.waitConn(t, "no 1: you are of another cluster")
		for range 3 {
			<-later // the peer tries again after each refusal
		}
		r1.mu.Lock()
		defer r1.mu.Unlock()
		for _, e := range r1.conns {
			if strings.HasPrefix(e, "no") || strings.HasPrefix(e, "up") {
				t.Errorf("ErrTryAgain led to %q", e)
			}
		}
	})
}

// If the handler rejects a peer, nothing is sent to it, and it is dialed again.
func TestPeerNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ls := []net.Listener{network.Listen(), network.Listen()}
		addrs := []string{ls[0].Addr().String(), ls[1].Addr().String()}
		r1, r2 := newRecorder(), newRecorder()
		var t1 *Transport
		started := make(chan struct{})
		var tries uint64
		r1.acceptPeer = func(uint64) error {
			<-started
			tries++
			if tries > 3 {
				return nil
			}
			t1.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, tries, 1)})
			return errors.New("it is another node")
		}
		var log output.Buffer
		c := config(1, ls[0], r1, addrs)
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		t1 = start(t, c)
		close(started)
		start(t, config(2, ls[1], r2, addrs))
		r1.waitConn(t, "up 2")
		t1.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 9, 1)})
		r2.wait(t, "a message", func() bool { return len(r2.msgs) > 0 })
		if got := r2.received(); len(got) != 1 || got[0].GetIndex() != 9 || tries != 4 {
			t.Errorf("after %d attempts, the peer received %v", tries, got)
		}
		if n := strings.Count(log.String(), "it is another node"); n != 1 {
			t.Errorf("the reason was logged %d times, want once", n)
		}
	})
}

// A full queue drops messages and reports it, without blocking. The other messages
// arrive in order.
func TestOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		block := make(chan struct{})
		unblock := sync.OnceFunc(func() { close(block) })
		ns := nodes(t, 2, func(c *Config) {
			c.Limits.QueueBytes = 1 << 20
			c.Handler.(*recorder).block = block
		})
		t.Cleanup(unblock) // runs before the nodes are closed, which waits for Receive
		const n = 30000    // 30 MB, more than the queue and the flow-control windows
		for i := range uint64(n) {
			ns[0].Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, i, 1000)})
		}
		ns[0].wait(t, "unreachable", func() bool { return ns[0].unreachable > 0 })
		if ns[0].Forward(2, 1, []uint64{1}, [][]byte{make([]byte, 2<<20)}) {
			t.Error("Forward accepted a command above the limit")
		}
		unblock()
		// Wait until the queue has released all of its space.
		link := ns[0].link(2)
		for {
			link.mu.Lock()
			idle := link.q.bytes == 0 && link.q.count == 0
			link.mu.Unlock()
			if idle {
				break
			}
			time.Sleep(time.Millisecond) // there is no event to wait for
		}
		ns[0].Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, n, 1000)})
		r := ns[1]
		r.wait(t, "the last message", func() bool { return len(r.msgs) > 0 && r.msgs[len(r.msgs)-1].GetIndex() == n })
		msgs := r.received()
		if len(msgs) >= n {
			t.Error("nothing was dropped")
		}
		if !slices.IsSortedFunc(msgs, func(a, b *raftpb.Message) int { return int(a.GetIndex()) - int(b.GetIndex()) }) {
			t.Error("out of order")
		}
	})
}

// TestKill measures the time until a node detects that the process of a peer was
// killed.
func TestKill(t *testing.T) {
	need.Tier(t, need.All)
	lis := loopback.Listen(t)
	free := loopback.Listen(t)
	addr := free.Addr().String()
	_ = free.Close()
	r := newRecorder()
	start(t, config(1, lis, r, []string{lis.Addr().String(), addr}))
	for range 10 {
		r.clearEvents()
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), childEnv+"="+addr+" "+lis.Addr().String())
		cmd.Stderr = os.Stderr
		if _, err := cmd.StdinPipe(); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		r.waitConn(t, "up 2")
		r.clearEvents()
		began := time.Now()
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		r.waitConn(t, "refused 2")
		took := time.Since(began)
		_ = cmd.Wait()
		t.Logf("refused %v after the kill; %q", took.Round(10*time.Microsecond), r.events())
	}
}

func TestSetAndRemovePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 2, nil)
		ns[0].RemovePeer(2)
		ns[0].RemovePeer(2)
		ns[1].waitConn(t, "up 1")
		ns[1].Send([]*raftpb.Message{message(raftpb.MsgApp, 2, 1, 1, 1)})
		ns[1].wait(t, "end of the stream from a removed peer", func() bool {
			return slices.Contains(ns[1].conns, "down 1")
		})
		if len(ns[0].received()) != 0 {
			t.Error("a message of a removed peer was received")
		}
		ns[0].clearEvents()
		ns[1].clearEvents()
		ns[0].SetPeer(2, ns[1].addr)
		ns[0].waitConn(t, "up 2")
		ns[1].waitConn(t, "up 1")
		ns[1].Send([]*raftpb.Message{message(raftpb.MsgApp, 2, 1, 1, 1)})
		ns[0].wait(t, "a message", func() bool { return len(ns[0].msgs) == 1 })

		ns[0].clearEvents()
		ns[0].SetPeer(2, network.Free())
		ns[0].waitConn(t, "refused 2")
		ns[0].clearEvents()
		ns[0].SetPeer(2, ns[1].addr)
		ns[0].waitConn(t, "up 2")
	})
}

// TestRemovedPeerIsTold checks that messages sent before the removal of a peer
// arrive.
func TestRemovedPeerIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 2, nil)
		var last []*raftpb.Message
		for i := range 50 {
			last = append(last, message(raftpb.MsgApp, 1, 2, uint64(i+1), 100_000))
		}
		ns[0].Send(last)
		ns[0].RemovePeer(2)
		ns[1].wait(t, "complete delivery", func() bool { return len(ns[1].msgs) == len(last) })
		if ns[0].Connected(2) {
			t.Error("a removed peer is connected")
		}
		// The peer sends nothing, but must still detect that its stream was closed.
		ns[1].waitConn(t, "down 1")
	})
}

// TestMoved checks that a peer is reached at the address that it reports, and that
// an unknown peer is reached only if it was admitted.
func TestMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lis, other := network.Listen(), network.Listen()
		a, b := newRecorder(), newRecorder()
		ca := config(1, lis, a, []string{lis.Addr().String(), network.Free()}) // wrong address of node 2
		var ta *Transport
		var moved []string // needs no lock, since the calls don't overlap
		ca.OnPeerMoved = func(id uint64, addr string) {
			moved = append(moved, fmt.Sprint(id, " ", addr))
			ta.SetPeer(id, addr)
		}
		admit := make(chan struct{})
		ca.AdmitUnknown = func(h *peerpb.Hello, _ credentials.AuthInfo) error {
			select {
			case <-admit:
				ta.SetPeer(h.GetFrom(), h.GetPeerAddr())
				return nil
			default:
				return errors.New("it was removed")
			}
		}
		var err error
		if ta, err = New(ca); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ta.Close() })
		ta.Start()
		cb := config(2, other, b, []string{lis.Addr().String()})
		cb.Advertise = other.Addr().String()
		start(t, cb)
		a.waitConn(t, "up 2")
		b.waitConn(t, "up 1")
		if want := []string{"2 " + cb.Advertise}; !slices.Equal(moved, want) {
			t.Errorf("moved %q, want %q", moved, want)
		}

		third := network.Listen()
		c := newRecorder()
		cc := config(3, third, c, []string{lis.Addr().String()})
		cc.Advertise = third.Addr().String()
		start(t, cc)
		c.waitConn(t, "no 1: it was removed")
		close(admit)
		a.waitConn(t, "up 3")
		c.waitConn(t, "up 1")
	})
}

// freezableNetwork is a network whose connections can be frozen: data no longer arrives in
// either direction, without an error.
type freezableNetwork struct {
	frozen chan struct{} // closed by freeze
}

func (w *freezableNetwork) dial(ctx context.Context, addr string) (net.Conn, error) {
	select {
	case <-w.frozen:
		<-ctx.Done()
		return nil, ctx.Err()
	default:
	}
	c, err := network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &freezableConn{Conn: c, w: w, closed: make(chan struct{})}, nil
}

type freezableConn struct {
	net.Conn
	w      *freezableNetwork
	once   sync.Once
	closed chan struct{}
}

func (c *freezableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	select {
	case <-c.w.frozen:
		<-c.closed
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

func (c *freezableConn) Write(p []byte) (int, error) {
	select {
	case <-c.w.frozen:
		return len(p), nil
	default:
		return c.Conn.Write(p)
	}
}

func (c *freezableConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// If data from a peer no longer arrives, the peer is reported as down within a few
// seconds, even though no connection was closed.
func TestHalfOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &freezableNetwork{frozen: make(chan struct{})}
		ns := nodes(t, 2, func(c *Config) { c.Dial = w.dial })
		ns[0].clearEvents()
		began := time.Now()
		close(w.frozen)
		ns[0].waitConn(t, "down 2")
		t.Logf("down %v after the network froze", time.Since(began).Round(time.Millisecond))
		if e := ns[0].events(); slices.Contains(e, "refused 2") {
			t.Errorf("connections %q", e)
		}
	})
}

func TestTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 2, func(c *Config) {
			c.Tree = func(_ context.Context, dir string, rev int64) ([]*peerpb.TreeEntry, error) {
				if dir == "/none" {
					return nil, status.Error(codes.NotFound, "no such directory")
				}
				return []*peerpb.TreeEntry{{Name: dir, Rev: rev, Hash: 3, IsDir: true}}, nil
			}
		})
		es, err := ns[0].Tree(t.Context(), 2, "/a", 4)
		if err != nil || len(es) != 1 || es[0].GetName() != "/a" || es[0].GetRev() != 4 {
			t.Fatalf("%v, %v", es, err)
		}
		if _, err := ns[0].Tree(t.Context(), 2, "/none", 4); status.Code(err) != codes.NotFound {
			t.Errorf("got %v", err)
		}
		if _, err := ns[0].Tree(t.Context(), 9, "/", 0); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("got %v", err)
		}
		if err := ns[0].Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := ns[0].Tree(t.Context(), 2, "/a", 4); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 3, func(c *Config) {
			if c.ID != 3 {
				c.Progress = func() []*peerpb.MemberProgress { return []*peerpb.MemberProgress{{Id: c.ID, Match: 5}} }
			}
		})
		for id, want := range map[uint64]string{2: "[id:2 match:5] OK", 3: "[] Unimplemented"} {
			ms, err := ns[0].Progress(t.Context(), id)
			if got := strings.ReplaceAll(fmt.Sprint(ms, " ", status.Code(err)), "  ", " "); got != want {
				t.Errorf("node %d: %s, want %s", id, got, want)
			}
		}
		if _, err := ns[0].Progress(t.Context(), 9); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("got %v", err)
		}
		if err := ns[1].Close(); err != nil {
			t.Fatal(err)
		}
		ns[0].waitConn(t, "refused 2")
		if _, err := ns[0].Progress(t.Context(), 2); !errors.Is(err, ErrNotConnected) {
			t.Errorf("got %v", err)
		}
	})
}

func TestConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*Config){
			"no id":       func(c *Config) { c.ID = 0 },
			"no handler":  func(c *Config) { c.Handler = nil },
			"itself":      func(c *Config) { c.Peers = map[uint64]string{1: "127.0.0.1:1"} },
			"bad address": func(c *Config) { c.Peers = map[uint64]string{2: "nowhere"} },
		} {
			c := config(1, network.Listen(), newRecorder(), nil)
			change(&c)
			if _, err := New(c); err == nil {
				t.Errorf("%s: accepted", name)
			}
			if err := c.Listener.Close(); err == nil {
				t.Errorf("%s: the listener is still open", name)
			}
		}
		if _, err := New(Config{ID: 1}); err == nil {
			t.Error("no listener: accepted")
		}
	})
}

func TestCloseWithoutStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config(1, network.Listen(), newRecorder(), nil)
		tr, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(tr.Close(), tr.Close()); err != nil {
			t.Fatal(err)
		}
		tr.Start()
		if _, err := network.Dial(t.Context(), c.Listener.Addr().String()); err == nil {
			t.Error("the listener is still open")
		}
	})
}
