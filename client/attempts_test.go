package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// The clients increment a counter with compare-and-set. Every few writes, the
// stream is cut before or after the write is applied. At the end, the counter must
// match the number of increments that succeeded.
func TestCutAfterApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		var cuts, n atomic.Int64
		for _, node := range c.nodes {
			node.setHook(func(r *doozerpb.Request) fault {
				if r.GetSet() == nil || n.Add(1)%3 != 0 {
					return fault{}
				}
				i := cuts.Add(1)
				return fault{cutAfter: i%2 == 0, cutBefore: i%2 == 1}
			})
		}
		mustSet(t, cl, "/n", "")
		var done atomic.Int64
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for cuts.Load() < 400 {
					f, err := cl.Get(t.Context(), "/n")
					if err != nil {
						t.Error(err)
						return
					}
					_, err = cl.Set(t.Context(), "/n", append(f.Value, 'x'), IfRev(f.Rev))
					switch {
					case err == nil:
						done.Add(1)
					case !errors.Is(err, ErrRevMismatch):
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		f, err := cl.Get(t.Context(), "/n")
		if err != nil || int64(len(f.Value)) != done.Load() {
			t.Errorf("the counter is %d, %d increments were reported (%v)", len(f.Value), done.Load(), err)
		}
		for key, n := range c.applied {
			if n != 1 {
				t.Errorf("write %v was applied %d times", key, n)
			}
		}
	})
}

// If callers get their responses in one message, their next calls are also sent in
// one message. The test uses one processor, so that the scheduler does not separate
// the callers.
func TestCallsTravelTogether(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	c, messages := echoClient(t)
	const callers, rounds = 10, 200
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range rounds {
				if _, err := c.Get(t.Context(), "/a"); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if n := messages.Load(); n > rounds*3/2 {
		t.Errorf("%d messages for %d rounds of %d calls", n, rounds, callers)
	}
}

func TestSilentNodeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		poll.Until(t, "at the leader", func() bool { s, err := cl.Self(t.Context()); return err == nil && s.Node == 1 })
		mustSet(t, cl, "/x", "1")
		c.nodes[0].lis.freeze()
		c.set(func() { c.leader = 2 })
		start := time.Now()
		rev := mustSet(t, cl, "/x", "2")
		d := time.Since(start)
		t.Logf("left after %v", d)
		if d > 1200*time.Millisecond {
			t.Errorf("the client left a silent node after %v", d)
		}
		start = time.Now()
		if f, err := cl.Get(t.Context(), "/x"); err != nil || f.Rev != rev {
			t.Errorf("get = %+v, %v", f, err)
		}
		if d := time.Since(start); d > 500*time.Millisecond {
			t.Errorf("the next call took %v", d)
		}
	})
}

// The client stays at a node that responds to pings, however slow its other
// responses are.
func TestSlowAnswersAreNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		c.nodes[0].setHook(func(r *doozerpb.Request) fault { return fault{drop: r.GetGet() != nil} })
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		_, err := cl.Get(ctx, "/x")
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "has not responded") {
			t.Errorf("get = %v", err)
		}
		if n := c.nodes[0].dos.Load(); n != 1 {
			t.Errorf("%d streams: the client left the node", n)
		}
	})
}

func TestKilledLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		poll.Until(t, "at the leader, with a warm follower or not", func() bool {
			s, err := cl.Self(t.Context())
			return err == nil && s.Node == 1
		})
		mustSet(t, cl, "/x", "1")
		start := time.Now()
		c.nodes[0].kill()
		c.set(func() { c.leader = 2 })
		mustSet(t, cl, "/x", "2")
		d := time.Since(start)
		t.Logf("%v without a write", d)
		if d > 500*time.Millisecond {
			t.Errorf("%v without a write", d)
		}
	})
}

// During an election, all nodes reject calls. The client retries them, and they
// succeed soon after there is a leader.
func TestElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		var refusals atomic.Int64
		none := make(chan struct{})
		c.set(func() { c.leader = 0 })
		for _, n := range c.nodes {
			n.setHook(func(r *doozerpb.Request) fault {
				select {
				case <-none:
					return fault{}
				default:
				}
				if r.GetSet() == nil {
					return fault{}
				}
				if refusals.Add(1) == 5 {
					c.set(func() { c.leader = 3 })
					close(none)
				}
				return fault{refuse: nodeError(doozerpb.Code_NO_QUORUM, "no leader")}
			})
		}
		mustSet(t, cl, "/x", "2")
		if n := refusals.Load(); n != 5 {
			t.Errorf("%d rejected calls", n)
		}
	})
}

// The client leaves a node that has lost contact with the majority, since other
// nodes know a leader.
func TestLeavesALeaderlessNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := openTarget(t, c.target(0))
		poll.Until(t, "the members are known", func() bool { return len(cl.router.Nodes.Addresses()) == 3 })
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetSet() != nil {
				return fault{refuse: nodeError(doozerpb.Code_NO_QUORUM, "no leader")}
			}
			return fault{}
		})
		c.set(func() { c.leader = 2 })
		start := time.Now()
		mustSet(t, cl, "/x", "1")
		if d := time.Since(start); d > time.Second {
			t.Errorf("it took %v", d)
		}
	})
}

// A leader that has lost its majority, and does not know about its successor,
// blocks writes but responds to pings. The client sends the writes to the new
// leader.
func TestDeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		poll.Until(t, "at the leader", func() bool { s, err := cl.Self(t.Context()); return err == nil && s.Node == 1 })
		mustSet(t, cl, "/x", "1")
		c.nodes[0].leader.Store(1)
		c.nodes[0].age.Store(1500)
		c.nodes[0].setHook(func(r *doozerpb.Request) fault { return fault{drop: r.GetSet() != nil} })
		c.set(func() { c.leader = 2 })
		start := time.Now()
		mustSet(t, cl, "/x", "2")
		if d := time.Since(start); d > 1500*time.Millisecond {
			t.Errorf("it took %v", d)
		}
	})
}

// If two nodes each take the other for the leader, calls still succeed, and the
// client does not keep switching between them.
func TestDisagreeingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.nodes[0].leader.Store(2)
		c.nodes[1].leader.Store(1)
		cl := c.open(t)
		poll.Until(t, "the members are known", func() bool { return knows(cl, 1) && knows(cl, 2) })
		mustSet(t, cl, "/x", "1")
		time.Sleep(10 * time.Second) // virtual time
		mustSet(t, cl, "/x", "2")
		if n := c.nodes[0].dos.Load() + c.nodes[1].dos.Load(); n > 30 {
			t.Errorf("%d streams in ten seconds", n)
		}
	})
}

// While no node responds, the rate of connection attempts is limited, however many
// calls are waiting.
func TestRoundsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		refuse := func(ctx context.Context, addr string) (net.Conn, error) {
			dials.Add(1)
			return network.Dial(ctx, addr)
		}
		cl := openTarget(t, network.Free(), WithoutWait(), WithDialOptions(grpc.WithContextDialer(refuse)))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if _, err := cl.Get(ctx, "/x"); !errors.Is(err, ErrUnreachable) {
					t.Errorf("get = %v", err)
				}
			})
		}
		wg.Wait()
		if n := dials.Load(); n < 10 || n > 40 {
			t.Errorf("%d rounds in ten seconds", n)
		}
	})
}

// manualContext is a context whose deadline passes when the test calls expire.
type manualContext struct {
	context.Context
	once sync.Once
	done chan struct{}
}

func (c *manualContext) expire() { c.once.Do(func() { close(c.done) }) }

func (c *manualContext) Done() <-chan struct{} { return c.done }

func (c *manualContext) Err() error {
	select {
	case <-c.done:
		return context.DeadlineExceeded
	default:
		return c.Context.Err()
	}
}

// The error of a write at its deadline depends on what may have happened.
func TestDeadlines(t *testing.T) {
	for _, test := range []struct {
		name    string
		fate    fault
		unknown bool
		is      error
		text    string
	}{
		{"no response", fault{drop: true}, true, context.DeadlineExceeded, "outcome unknown"},
		{"no majority", fault{refuse: nodeError(doozerpb.Code_NO_QUORUM, "no leader")}, false, ErrNoQuorum,
			") was last in touch with a majority 5.2s ago"},
		{"stopping", fault{refuse: nodeError(doozerpb.Code_STOPPING, "bye")}, false, ErrStopping, "set /x: node is stopping: bye"},
		{"overloaded", fault{refuse: nodeError(doozerpb.Code_OVERLOADED, "full")}, false, ErrOverloaded, "set /x: overloaded: full"},
		{"unknown", fault{refuse: nodeError(doozerpb.Code_UNKNOWN_OUTCOME, "?")}, true, context.DeadlineExceeded, "outcome unknown"},
		{"deadline", fault{refuse: nodeError(doozerpb.Code_DEADLINE, "busy")}, false,
			context.DeadlineExceeded, "the node stopped waiting just before the deadline: busy"},
		{"quarantined", fault{refuse: nodeError(doozerpb.Code_QUARANTINED, "/a differs")}, false, ErrQuarantined, "/a differs"},
		{"cut", fault{cutAfter: true}, true, context.DeadlineExceeded, "outcome unknown"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				c.set(func() { c.age = 5200 })
				cl := c.open(t)
				mustSet(t, cl, "/y", "")
				// The deadline passes either while the request is at the node or
				// during the pause after its response.
				ctx := &manualContext{Context: t.Context(), done: make(chan struct{})}
				cl.backoff = func(int) time.Duration {
					ctx.expire()
					return callPause(1)
				}
				c.nodes[0].setHook(func(r *doozerpb.Request) fault {
					if r.GetSet() == nil {
						return fault{}
					}
					if test.fate.drop {
						ctx.expire()
					}
					if test.fate.cutAfter {
						// The write is applied but its id is forgotten, so a retry
						// can't resolve the outcome.
						c.set(func() { clear(c.known) })
					}
					return test.fate
				})
				_, err := cl.Set(ctx, "/x", nil)
				if errors.Is(err, ErrUnknownOutcome) != test.unknown || !strings.Contains(err.Error(), test.text) {
					t.Errorf("error %v", err)
				}
				if !test.fate.cutAfter && !errors.Is(err, test.is) {
					t.Errorf("%v is not %v", err, test.is)
				}
			})
		})
	}
}

// A write that was never sent has a known pipe.Outcome, even if the outcome of
// registering its client id is unknown.
func TestUnknownRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.set(func() { c.age = 5200 })
		cl := c.open(t)
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetRegister() != nil {
				return fault{refuse: nodeError(doozerpb.Code_UNKNOWN_OUTCOME, "?")}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := cl.Set(ctx, "/x", nil)
		if !isAll(err, ErrNoQuorum, context.DeadlineExceeded) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("set = %v", err)
		}
	})
}

func TestCanceledWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "")
		ctx, cancel := context.WithCancel(t.Context())
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetSet() != nil {
				cancel()
				return fault{drop: true}
			}
			return fault{}
		})
		_, err := cl.Set(ctx, "/x", nil)
		if !isAll(err, ErrUnknownOutcome, context.Canceled) {
			t.Errorf("set = %v", err)
		}
		if _, err := cl.Set(ctx, "/x", nil); !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("a write that was never sent: %v", err)
		}
	})
}

func TestDefaultTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t, WithTimeout(100*time.Millisecond))
		var told atomic.Uint32
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetGet() == nil {
				return fault{}
			}
			told.Store(r.GetTimeoutMs())
			return fault{drop: true}
		})
		_, err := cl.Get(context.Background(), "/x")
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("get = %v", err)
		}
		if ms := told.Load(); ms < 50 || ms > 90 {
			t.Errorf("the timeout in the request is %d ms", ms)
		}
	})
}

func TestExpiredClientID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		c.set(func() { clear(c.known) })
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() { mustSet(t, cl, fmt.Sprintf("/x%d", i), "2") })
		}
		wg.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.clients != 2 {
			t.Errorf("%d client ids were registered", c.clients)
		}
	})
}

func TestUnknownOutcomeIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		var first atomic.Bool
		for _, n := range c.nodes {
			n.setHook(func(r *doozerpb.Request) fault {
				if r.GetSet() == nil || first.Swap(true) {
					return fault{}
				}
				c.set(func() { c.apply(n, r) }) // applied, but the node doesn't know
				return fault{refuse: nodeError(doozerpb.Code_UNKNOWN_OUTCOME, "leader lost")}
			})
		}
		rev := mustSet(t, cl, "/x", "2")
		if f, err := cl.Get(t.Context(), "/x"); err != nil || f.Rev != rev {
			t.Errorf("get = %+v, %v; want rev %d", f, err, rev)
		}
	})
}
