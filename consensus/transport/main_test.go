package transport

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// childEnv, if set to "listen-address peer-address", makes the test binary run node
// 2 until it is killed. TestKill uses it.
const childEnv = "TRANSPORT_TEST_CHILD"

// hangLimit bounds every wait in the tests.
const hangLimit = time.Minute

func TestMain(m *testing.M) {
	if arg := os.Getenv(childEnv); arg != "" {
		fmt.Fprintln(os.Stderr, child(arg))
		os.Exit(1)
	}
	code := m.Run()
	if code == 0 {
		if left := leaked(); left != "" {
			fmt.Fprintf(os.Stderr, "goroutines still running:\n%s", left)
			code = 1
		}
	}
	os.Exit(code)
}

// leaked waits for the goroutines of the tests to stop, and returns the stacks of
// those that don't.
func leaked() string {
	deadline := time.Now().Add(hangLimit)
	for {
		buf := make([]byte, 1<<20)
		buf = buf[:runtime.Stack(buf, true)]
		var left []string
		for i, g := range strings.Split(string(buf), "\n\n") {
			if i > 0 && (strings.Contains(g, "/transport.") || strings.Contains(g, "google.golang.org/grpc")) {
				left = append(left, g)
			}
		}
		if len(left) == 0 {
			return ""
		}
		if time.Now().After(deadline) {
			return strings.Join(left, "\n\n") + "\n"
		}
		runtime.Gosched()
	}
}

// recorder is a Handler that records its calls.
type recorder struct {
	snapshot   func(from uint64, m *raftpb.Message, r io.Reader) error
	block      chan struct{}         // if not nil, Receive waits until it is closed
	acceptPeer func(id uint64) error // if not nil, returns the result of PeerUp

	mu          sync.Mutex
	changed     chan struct{} // closed and replaced on each change
	msgs        []*raftpb.Message
	forwards    []string
	hashes      []string
	conns       []string // connection events in order: up, down, refused (PeerDown) and no (Refused)
	unreachable int
	sent        []error
}

func newRecorder() *recorder { return &recorder{changed: make(chan struct{})} }

func (r *recorder) update(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *recorder) Receive(from uint64, msgs []*raftpb.Message) {
	if r.block != nil {
		<-r.block
	}
	r.update(func() { r.msgs = append(r.msgs, msgs...) })
}

func (r *recorder) ReceiveForward(from, term uint64, ids []uint64, data [][]byte) {
	r.update(func() {
		for i := range ids {
			r.forwards = append(r.forwards, fmt.Sprintf("%d/%d/%d=%s", from, term, ids[i], data[i]))
		}
	})
}

func (r *recorder) ReceiveHash(from, index uint64, rev int64, hash uint64) {
	r.update(func() { r.hashes = append(r.hashes, fmt.Sprint(from, index, rev, hash)) })
}

func (r *recorder) ReceiveSnapshot(from uint64, m *raftpb.Message, rd io.Reader) error {
	return r.snapshot(from, m, rd)
}

func (r *recorder) PeerUp(id uint64) error {
	if r.acceptPeer != nil {
		if err := r.acceptPeer(id); err != nil {
			return err
		}
	}
	r.conn("up %d", id)
	return nil
}

func (r *recorder) PeerDown(id uint64, refused bool) {
	if refused {
		r.conn("refused %d", id)
	} else {
		r.conn("down %d", id)
	}
}
func (r *recorder) Refused(id uint64, reason error) { r.conn("no %d: %v", id, reason) }
func (r *recorder) Unreachable(uint64)              { r.update(func() { r.unreachable++ }) }
func (r *recorder) SnapshotSent(_ uint64, err error) {
	r.update(func() { r.sent = append(r.sent, err) })
}

func (r *recorder) conn(format string, args ...any) {
	r.update(func() { r.conns = append(r.conns, fmt.Sprintf(format, args...)) })
}

// wait waits until cond, called with the lock held, returns true.
func (r *recorder) wait(t testing.TB, what string, cond func() bool) {
	t.Helper()
	timeout := time.After(hangLimit)
	for {
		r.mu.Lock()
		ok := cond()
		changed := r.changed
		r.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			r.mu.Lock()
			defer r.mu.Unlock()
			t.Fatalf("no %s; connections %q, %d messages, %d unreachable, sent %v", what, r.conns, len(r.msgs), r.unreachable, r.sent)
		}
	}
}

func (r *recorder) waitConn(t testing.TB, event string) {
	t.Helper()
	r.wait(t, event, func() bool { return slices.Contains(r.conns, event) })
}

// events returns the connection events so far.
func (r *recorder) events() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.conns)
}

// received returns the messages so far.
func (r *recorder) received() []*raftpb.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.msgs)
}

// clearEvents removes the connection events so far.
func (r *recorder) clearEvents() { r.update(func() { r.conns = nil }) }

// config returns a configuration for node id. The address of each node is at index
// id-1 of addrs.
func config(id uint64, lis net.Listener, h Handler, addrs []string) Config {
	c := Config{
		ID: id, Name: fmt.Sprintf("n%d", id), Version: "test", ClientAddr: fmt.Sprintf("n%d:8046", id), Listener: lis, Handler: h,
		Peers: map[uint64]string{}, BootstrapID: []byte("boot"), Incarnation: fmt.Appendf(nil, "inc%d", id),
		ClusterID: func() []byte { return []byte("cluster") },
		Dial:      network.Dial,
	}
	for i, a := range addrs {
		if uint64(i+1) != id {
			c.Peers[uint64(i+1)] = a
		}
	}
	return c
}

type node struct {
	*Transport
	*recorder
	addr string
}

// nodes starts n connected transports on the in-memory network.
func nodes(t testing.TB, n int, change func(*Config)) []*node {
	t.Helper()
	var ls []net.Listener
	for range n {
		ls = append(ls, network.Listen())
	}
	return nodesAt(t, ls, change)
}

// nodesAt starts connected transports, one for each listener.
func nodesAt(t testing.TB, ls []net.Listener, change func(*Config)) []*node {
	t.Helper()
	var addrs []string
	for _, l := range ls {
		addrs = append(addrs, l.Addr().String())
	}
	var all []*node
	for i := range ls {
		r := newRecorder()
		c := config(uint64(i+1), ls[i], r, addrs)
		if change != nil {
			change(&c)
		}
		all = append(all, &node{Transport: start(t, c), recorder: r, addr: addrs[i]})
	}
	for i, a := range all {
		for j := range all {
			if i != j {
				a.waitConn(t, fmt.Sprintf("up %d", j+1))
			}
		}
	}
	return all
}

func start(t testing.TB, c Config) *Transport {
	t.Helper()
	tr, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	tr.Start()
	t.Cleanup(func() { _ = tr.Close() })
	return tr
}

func message(typ raftpb.MessageType, from, to, index uint64, data int) *raftpb.Message {
	m := &raftpb.Message{Type: &typ, From: &from, To: &to, Index: &index}
	if data > 0 {
		m.Entries = []*raftpb.Entry{{Index: new(index + 1), Term: new(uint64(1)), Data: make([]byte, data)}}
	}
	return m
}

// child runs node 2 in the child process of TestKill.
func child(arg string) error {
	var own, other string
	if _, err := fmt.Sscan(arg, &own, &other); err != nil {
		return err
	}
	lis, err := net.Listen("tcp", own)
	if err != nil {
		return err
	}
	t, err := New(config(2, lis, newRecorder(), []string{other, own}))
	if err != nil {
		return err
	}
	t.Start()
	_, err = io.Copy(io.Discard, os.Stdin) // until the parent exits
	return fmt.Errorf("the parent exited: %v, %v", err, context.Cause(t.ctx))
}
