package transport

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// thinListener accepts connections that deliver 200 kbit/s.
type thinListener struct{ net.Listener }

func (l thinListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return thinConn{c}, err
}

type thinConn struct{ net.Conn }

func (c thinConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 1500)])
	time.Sleep(time.Duration(n) * 40 * time.Microsecond)
	return n, err
}

// While values and a snapshot take more than a minute, heartbeats arrive at once, and no
// connection is given up.
func TestThinLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodesAt(t, []net.Listener{network.Listen(), thinListener{network.Listen()}}, func(c *Config) {
			c.OpenSnapshot = openBytes(make([]byte, 1<<20))
		})
		from, to := ns[0], ns[1]
		to.snapshot = readSnapshot(new([]byte), new(*raftpb.Message))
		from.clearEvents()
		from.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 1, 1<<20), snapMessage()})
		from.Forward(2, 1, []uint64{1}, [][]byte{make([]byte, 1<<20)})
		synctest.Wait()

		began := time.Now()
		from.Send([]*raftpb.Message{message(raftpb.MsgHeartbeat, 1, 2, 1, 0)})
		to.wait(t, "heartbeat", func() bool { return len(to.msgs) == 1 })
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("the heartbeat took %v, want at most 50ms", took)
		}
		to.wait(t, "append", func() bool { return len(to.msgs) == 2 })
		if n := from.Forwarding(2); n != 1<<20 {
			t.Errorf("Forwarding = %d while the command is on its way, want %d", n, 1<<20)
		}
		to.wait(t, "command", func() bool { return len(to.forwards) == 1 })
		synctest.Wait()
		if n := from.Forwarding(2); n != 0 {
			t.Errorf("Forwarding = %d after the command has arrived, want 0", n)
		}
		from.wait(t, "successful snapshot", func() bool { return slices.Contains(from.sent, nil) })
		if events := from.events(); len(events) > 0 {
			t.Errorf("connection events %q, want none", events)
		}
	})
}

// A peer without the Mesh service gets all messages on one lane, and is on no route.
func TestOlderPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ls := []net.Listener{network.Listen(), network.Listen()}
		addrs := []string{ls[0].Addr().String(), ls[1].Addr().String()}
		r1, r2 := newRecorder(), newRecorder()
		old, err := New(config(2, ls[1], r2, addrs))
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		old.server = grpc.NewServer(old.serverOptions()...)
		peerpb.RegisterPeerServer(old.server, &peerServer{t: old})
		old.Start()
		tr := start(t, config(1, ls[0], r1, addrs))
		r1.waitConn(t, "up 2")

		tr.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 2, 1, 1), message(raftpb.MsgHeartbeat, 1, 2, 1, 0)})
		tr.Forward(2, 1, []uint64{1}, [][]byte{make([]byte, confirmBytes)})
		r2.wait(t, "all messages", func() bool { return len(r2.msgs) == 2 && len(r2.forwards) == 1 })
		time.Sleep(time.Minute) // simulated time
		if got, want := r1.events(), []string{"up 2"}; !slices.Equal(got, want) {
			t.Errorf("events = %q, want %q", got, want)
		}
		if n, routes := tr.Forwarding(2), tr.routes(); n != 0 || len(routes) > 0 {
			t.Errorf("Forwarding = %d, routes = %v; want 0 and none", n, routes)
		}
	})
}

// The control lane of a session ends with its main lane.
func TestControlLaneOfAnotherSession(t *testing.T) {
	l := &link{}
	if err := l.checkControl(1); err != errReplaced {
		t.Errorf("without a main lane: %v, want %v", err, errReplaced)
	}
	l.incoming = &incoming{hello: &peerpb.Hello{Session: 2}}
	if older, current := l.checkControl(1), l.checkControl(2); older != errReplaced || current != nil {
		t.Errorf("%v for an older session and %v for the current one, want %v and nil", older, current, errReplaced)
	}
}

func TestConfirmationOfNothing(t *testing.T) {
	if err := (&session{l: &link{}}).confirm(); err == nil {
		t.Error("a confirmation was accepted although no command was sent")
	}
}

func TestForwardingWithoutSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodes(t, 2, func(*Config) {})[0]
		n.SetPeer(3, network.Free())
		if down, unknown := n.Forwarding(3), n.Forwarding(4); down != 0 || unknown != 0 {
			t.Errorf("Forwarding = %d for a peer that is down and %d for a stranger, want 0", down, unknown)
		}
	})
}

func TestOnlyTheNewestHashesWait(t *testing.T) {
	l := &link{session: &session{main: &lane{}}}
	for i := range uint64(maxHashes + 1) {
		l.pushHash(&peerpb.StateHash{Index: i})
	}
	if n, first := len(l.q.hashes), l.q.hashes[0].GetIndex(); n != maxHashes || first != 1 {
		t.Errorf("%d hashes wait, from index %d; want %d from 1", n, first, maxHashes)
	}
}
