package server

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// fakeConsensus imitates a cluster of one node without a log. A single goroutine
// applies all pending proposals as one entry and completes them.
type fakeConsensus struct {
	m    *state.Machine
	wake chan struct{}
	quit chan struct{}
	// leaders is the server's Config.LeaderChanged. set sends to this channel, because fn
	// may have changed the leader.
	leaders chan struct{}
	done    sync.WaitGroup

	mu       sync.Mutex
	pending  []*consensus.Proposal
	reads    []func(error)
	held     bool  // don't apply or confirm anything
	fail     error // error of Propose and ReadIndex, or nil
	loseWith error // error of Propose although the command is applied, or nil
	index    uint64
	now      int64
	confirms int // number of ReadIndex calls
	status   Status
}

func newFake(m *state.Machine) *fakeConsensus {
	f := &fakeConsensus{
		m: m, wake: make(chan struct{}, 1), quit: make(chan struct{}), leaders: make(chan struct{}, 1),
		status: Status{ID: 1, Leader: 1, Term: 3, Role: "leader", Members: []MemberStatus{{ID: 1, Voter: true}}},
	}
	f.done.Go(f.run)
	return f
}

func (f *fakeConsensus) close() {
	close(f.quit)
	f.done.Wait()
}

func (f *fakeConsensus) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// set changes the behavior of f.
func (f *fakeConsensus) set(fn func(*fakeConsensus)) {
	f.mu.Lock()
	fn(f)
	f.mu.Unlock()
	select {
	case f.leaders <- struct{}{}:
	default:
	}
	f.signal()
}

func (f *fakeConsensus) Propose(ps ...*consensus.Proposal) {
	f.mu.Lock()
	if err := f.fail; err != nil {
		f.mu.Unlock()
		for _, p := range ps {
			p.Done(nil, err)
		}
		return
	}
	f.pending = append(f.pending, ps...)
	f.mu.Unlock()
	f.signal()
}

func (f *fakeConsensus) ReadIndex(_ time.Time, done func(error)) {
	f.mu.Lock()
	f.confirms++
	if err := f.fail; err != nil {
		f.mu.Unlock()
		done(err)
		return
	}
	f.reads = append(f.reads, done)
	f.mu.Unlock()
	f.signal()
}

func (f *fakeConsensus) Status() Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	st := f.status
	st.Applied = f.index
	return st
}

func (f *fakeConsensus) QueueLengths() (writer, applier, reader int) { return 1, 2, 3 }

func (f *fakeConsensus) run() {
	for {
		select {
		case <-f.quit:
			return
		case <-f.wake:
		}
		f.step()
	}
}

func (f *fakeConsensus) step() {
	f.mu.Lock()
	if f.held {
		f.mu.Unlock()
		return
	}
	pending, reads, loses := f.pending, f.reads, f.loseWith
	f.pending, f.reads = nil, nil
	if len(pending) > 0 {
		f.index++
		f.now++
	}
	index, now := f.index, f.now
	f.mu.Unlock()

	if len(pending) > 0 {
		commands := make([][]byte, len(pending))
		results := make([]any, len(pending))
		for i, p := range pending {
			commands[i] = p.Data
		}
		f.m.Apply(index, now, commands, results)
		for i, p := range pending {
			if loses != nil {
				p.Done(nil, loses)
			} else {
				p.Done(results[i], nil)
			}
		}
	}
	for _, done := range reads {
		done(nil)
	}
}

// node is a Server with a fakeConsensus, and a client connected to it.
type node struct {
	*Server
	c      *fakeConsensus
	db     *checkpoint.DB
	client doozerpb.DoozerClient
	conn   *grpc.ClientConn
	dial   func(...grpc.DialOption) *grpc.ClientConn
}

// start runs a node until the test ends.
func start(t testing.TB, limits quota.Limits) *node {
	t.Helper()
	return startOn(t, limits, bufconn.Listen(1<<20))
}

func startOn(t testing.TB, limits quota.Limits, lis net.Listener, change ...func(*Config)) *node {
	t.Helper()
	metrics := NewMetrics()
	db, err := checkpoint.Open(filepath.Join(t.TempDir(), "state.db"), checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	m, err := state.New(state.Config{DB: state.DiskDB{DB: db}, Limits: limits.State})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{c: newFake(m), db: db}
	cfg := Config{Node: 1, Name: "a", Version: "v1", Machine: m, Consensus: n.c, LeaderChanged: n.c.leaders, Limits: limits, Metrics: metrics}
	for _, fn := range change {
		fn(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Server = s
	served := make(chan error, 1)
	go func() { served <- s.Serve(lis) }()
	n.dial = func(more ...grpc.DialOption) *grpc.ClientConn {
		options := []grpc.DialOption{
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64 << 20)),
			grpc.WithInitialWindowSize(1 << 20), grpc.WithInitialConnWindowSize(1 << 20),
		}
		target := "passthrough:///" + lis.Addr().String()
		if b, ok := lis.(*bufconn.Listener); ok {
			options = append(options, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return b.DialContext(ctx)
			}))
		}
		conn, err := grpc.NewClient(target, append(options, more...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	n.conn = n.dial()
	n.client = doozerpb.NewDoozerClient(n.conn)
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		s.Stop(ctx)
		if err := <-served; err != nil {
			t.Error(err)
		}
		n.c.close()
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *node) apply(t testing.TB, cmd store.Command) *store.Result {
	t.Helper()
	got := make(chan *store.Result, 1)
	n.c.Propose(&consensus.Proposal{Data: cmd.Append(nil), Done: func(r any, err error) {
		if err != nil {
			t.Error(err)
			got <- &store.Result{}
			return
		}
		got <- r.(*store.Result)
	}})
	return <-got
}

// set writes a file and returns its rev.
func (n *node) set(t testing.TB, path, value string) int64 {
	t.Helper()
	r := n.apply(t, store.Command{Kind: store.Write, Author: "t", Ops: []store.Op{{Path: path, Value: []byte(value)}}})
	if r.Err != nil {
		t.Fatalf("set %s: %v", path, r.Err)
	}
	return r.Rev
}

// del deletes a file and returns the rev of the change.
func (n *node) del(t testing.TB, path string) int64 {
	t.Helper()
	r := n.apply(t, store.Command{Kind: store.Write, Author: "t", Ops: []store.Op{{Path: path, Del: true}}})
	if r.Err != nil {
		t.Fatalf("del %s: %v", path, r.Err)
	}
	return r.Rev
}

// configure changes the replicated settings.
func (n *node) configure(t testing.TB, c store.Config) {
	t.Helper()
	if r := n.apply(t, store.Command{Kind: store.Configure, Config: &c}); r.Err != nil {
		t.Fatal(r.Err)
	}
}

// testTimeout bounds every wait in a test. It is long because the machine may be
// busy.
const testTimeout = 5 * time.Minute

// testContext returns a context that is canceled when the test ends or after
// testTimeout.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// digest returns a description of m's whole state.
func digest(m *state.Machine) string {
	s := ""
	m.View(func(st *store.Store) {
		s = fmt.Sprint(st.Rev(), st.Oldest(), st.Hash(), st.Files(), st.Clients())
		st.Snapshot(func(k, v []byte) error { s += fmt.Sprintf("\n%q=%x", k, v); return nil })
	})
	return s
}

// lockState makes all reads and writes of the state wait until unlock is called.
func lockState(t testing.TB, n *node) (unlock func()) {
	release, viewing := make(chan struct{}), make(chan struct{})
	go n.machine.View(func(*store.Store) { close(viewing); <-release })
	<-viewing
	go n.machine.SetObserver(n.hub) // waits for the lock, and no reader can pass it
	done, cancel := context.WithCancel(t.Context())
	cancel()
	poll.Until(t, "the lock to be requested", func() bool { return n.machine.Live(done) != nil })
	return func() { close(release) }
}

// codeOf returns the doozer code of an RPC's error, and the error itself.
func codeOf(err error) (doozerpb.Code, *doozerpb.Error) {
	if err == nil {
		return doozerpb.Code_OK, nil
	}
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*doozerpb.Error); ok {
			return e.Code, e
		}
	}
	return doozerpb.Code_INTERNAL, nil
}

// wantCode fails the test unless err has the given code and the matching gRPC code.
func wantCode(t testing.TB, err error, code doozerpb.Code) *doozerpb.Error {
	t.Helper()
	got, e := codeOf(err)
	if got != code {
		t.Fatalf("error %v has code %v, want %v", err, got, code)
	}
	if c := status.Code(err); c != status.Code(wire.Status(&doozerpb.Error{Code: code})) {
		t.Fatalf("code %v has gRPC code %v, want %v", code, c, status.Code(wire.Status(&doozerpb.Error{Code: code})))
	}
	return e
}
