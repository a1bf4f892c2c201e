package route

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/backoff"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// errLeft closes a link that the client doesn't want, although its node works.
var errLeft = errors.New("it knows no leader")

// Config configures a Router.
type Config struct {
	Target Target
	// Credentials and Dial are for all connections to nodes. Dial takes precedence.
	Credentials credentials.TransportCredentials
	Dial        []grpc.DialOption
	Log         *slog.Logger
	// TargetFirst sends requests that any node can serve to a node of the target. It
	// has no effect if the target has Stay.
	TargetFirst bool
	// Members reads the addresses of the members from the cluster.
	Members func(ctx context.Context) (map[uint64]string, error)
	// OnRestore is called when the client detects that the store was restored.
	OnRestore func()
	// NodeError converts an error that a node returned.
	NodeError func(*doozerpb.Error) error
}

// Router decides which node calls go to. Only its goroutine, run, changes main and
// near. After a possible change, notify makes run evaluate the whole situation
// again.
//
// Writes and linearizable reads go to main. That is the leader if the client needs it
// (quiet.go) and can reach it, and otherwise any node. Local reads go to near, or to
// main if there is no near.
//
// With TargetFirst, near is a node of the target. Local reads then go to main
// only if main is also a node of the target, or if no node of the target can be
// reached (targetDown). If the target has Stay, everything goes to main, which does
// not follow the leader (stay.go).
type Router struct {
	Config
	Nodes   *Nodes
	Cluster *Cluster

	// ctx is canceled when the client closes. wg counts all goroutines of the
	// client.
	ctx context.Context
	wg  sync.WaitGroup

	// main is nil until the target's cluster is known.
	// Invariant: near is a different link from main and satisfies fits.
	main, near atomic.Pointer[Link]
	// targetDown reports whether the last attempt to reach a node of the target
	// failed. It is used with TargetFirst only. Only run sets it.
	targetDown atomic.Bool
	// demand is the need of the calls for the leader.
	demand demand
	// nearest is the result of a search for the nearest node, until run follows it.
	// measuring reports that such a search runs.
	nearest   atomic.Pointer[Node]
	measuring atomic.Bool
	// refreshing reports that the members' addresses are being read.
	refreshing atomic.Bool
	// recheck has a token when run must evaluate the situation again.
	recheck chan struct{}

	mu sync.Mutex
	// changed is closed and replaced when main changes or a round of connection
	// attempts fails.
	changed chan struct{}
	// closed reports that wg must not grow any more.
	closed bool
	// failed is the reason that the last round found no node. It is nil if there is
	// a node.
	failed error

	// Only run uses the remaining fields. The backoffs pace the searches for any main,
	// for one to replace a failing main, for a better main, and for a near.
	findingAny, leaving, moving, findingNear backoff.Backoff
	// settling delays the return to one connection.
	settling backoff.Backoff
	// leader is the last leader that main has named.
	leader uint64
	// refreshed is the time at which the last read of the addresses began.
	refreshed time.Time
}

// New returns a router that connects to nodes after Start. ctx ends all of its
// goroutines.
func New(ctx context.Context, cfg Config) *Router {
	cfg.TargetFirst = cfg.TargetFirst && cfg.Target.Stay == ""
	r := &Router{
		Config: cfg,
		Nodes:  newNodes(cfg.Target, cfg.Credentials, cfg.Dial),
		Cluster: &Cluster{
			id:        cfg.Target.Cluster,
			Pinned:    cfg.Target.Cluster != nil,
			log:       cfg.Log,
			onRestore: cfg.OnRestore,
			restored:  make(chan struct{}),
		},
		ctx:         ctx,
		demand:      demand{began: time.Now()},
		recheck:     make(chan struct{}, 1),
		changed:     make(chan struct{}),
		findingAny:  backoff.Backoff{Min: searchPauseMin, Max: searchPauseMax},
		leaving:     backoff.Backoff{Min: dialStagger, Max: searchPauseMax},
		moving:      backoff.Backoff{Min: dialStagger, Max: leaderPauseMax},
		findingNear: backoff.Backoff{Min: suspectFor, Max: suspectFor},
	}
	if cfg.Target.Stay == keys.StayNearest {
		r.moving = backoff.Backoff{Min: nearestPauseMin, Max: nearestPauseMax}
	}
	r.Nodes.onSilent = r.onSilent
	return r
}

// Start starts the router's goroutine.
func (r *Router) Start() { r.wg.Go(r.run) }

// Go runs fn on a goroutine that Close waits for. It returns false if the router is
// closed. Goroutines that Close already waits for can use wg directly.
func (r *Router) Go(fn func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.wg.Go(fn)
	}
	return !r.closed
}

// Close closes all connections and waits for all goroutines. The caller has canceled
// the router's context.
func (r *Router) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.Nodes.close()
	r.wg.Wait()
}

// notify makes run evaluate the situation again.
func (r *Router) notify() { sleep.Wake(r.recheck) }

// announce wakes all callers that wait for a node.
func (r *Router) announce(failed error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = failed
	close(r.changed)
	r.changed = make(chan struct{})
}

// handleHeader processes the header of a message from l.
func (r *Router) handleHeader(l *Link, h *doozerpb.Header) error {
	if err := r.Cluster.Check(h); err != nil {
		return err
	}
	if h.GetLeader() == h.GetNode() {
		l.hasLed.Store(true)
	}
	previous := l.Leader.Swap(h.GetLeader())
	if previous != h.GetLeader() || l.Stale() {
		r.notify()
	}
	return nil
}

// linkClosed discards l's connection if l has failed. It is called with l.mu held.
func (r *Router) linkClosed(l *Link, cause error) {
	switch {
	case errors.Is(cause, pipe.ErrDrained) || errors.Is(cause, errLeft) || r.ctx.Err() != nil:
	case !l.established.Load(): // try handles it
	default:
		r.Log.Info("disconnected from node", "addr", l.Node.Addr, "reason", cause)
		r.Nodes.markFailed(l.conn, cause)
	}
}

// run keeps main and near connected to the right nodes until the client is closed.
// It then closes both pipes.
func (r *Router) run() {
	for r.ctx.Err() == nil {
		wait := r.reconcile()
		wait = min(wait, r.refresh(refreshInterval))
		select {
		case <-r.ctx.Done():
		case <-r.recheck:
		case <-time.After(wait):
		}
	}
	for _, l := range [...]*Link{r.main.Load(), r.near.Load()} {
		if l != nil {
			l.Close(ErrClosed)
		}
	}
	r.announce(ErrClosed)
}

// reconcile takes one step toward the right main and near, and returns the maximum time
// until the next. It considers only the current state and not what happened, so merged
// or duplicate notifications do no harm. Like the steps, it returns 0 after a change.
func (r *Router) reconcile() time.Duration {
	r.dropNear()
	main := r.main.Load()
	wait := refreshInterval
	switch {
	case main == nil || !main.Usable():
		return r.findAny(main)
	case main.failing():
		wait = r.leave(main)
	case r.Target.Stay == keys.StayNearest:
		wait = r.findNearest(main)
	case r.needsLeader():
		wait = r.findLeader(main)
	case r.followsLeader():
		r.noteLeader(main)
		wait = r.settle(main)
	}
	if wait == 0 {
		return 0
	}
	return min(wait, r.findNear(main))
}

// findAny replaces main, which is closed or nil, with the first node that responds, even
// if it knows no leader. During an election no node knows one, and waiting for a better
// node would only prolong the outage.
func (r *Router) findAny(main *Link) time.Duration {
	l := r.near.Swap(nil) // it is already connected, and its headers name the leader
	if l == nil {
		if wait := r.findingAny.Left(); wait > 0 {
			return wait
		}
		var err error
		if l, err = r.connect(main); err != nil {
			r.announce(err)
			return r.findingAny.Fail()
		}
	}
	r.findingAny.Reset()
	r.failOver(l)
	return 0
}

// connect returns a link to any node of the target's cluster. It tries the node of
// main, which may be nil, last.
func (r *Router) connect(main *Link) (*Link, error) {
	if err := r.lookUp(); err != nil {
		return nil, err
	}
	l := r.race(r.order(main), &r.findingAny, func() bool { return true }, anyLink)
	if l == nil {
		return nil, r.Nodes.Describe()
	}
	if err := r.checkTarget(l); err != nil {
		l.Close(errLeft)
		r.Nodes.markSuspect(l.Node, err) // the next round begins at another node
		return nil, err
	}
	return l, nil
}

// noteLeader returns the leader that main names, or 0. If that leader is new, it sets the
// earliest time for a move there.
func (r *Router) noteLeader(main *Link) uint64 {
	leader := main.Leader.Load()
	if leader != 0 && leader != r.leader {
		// If all clients of a crowded node moved at once, the leader would miss its
		// heartbeats, and they would have to move again after the next election.
		r.leader = leader
		r.moving.Reset()
		r.moving.Hold(rand.N(min(crowdSpread*main.crowding, maxCrowdSpread) + 1))
	}
	return leader
}

// findLeader moves main to the leader. Until that succeeds, main forwards calls.
func (r *Router) findLeader(main *Link) time.Duration {
	leader := r.noteLeader(main)
	if leader == 0 || leader == main.NodeID.Load() {
		return refreshInterval
	}
	n := r.Nodes.byID(leader)
	if n == nil {
		return r.refresh(refreshPause)
	}
	if wait := r.moving.Left(); wait > 0 {
		return wait
	}
	// Two nodes may each believe that the other is the leader until both have caught up.
	agrees := func(l *Link) bool { return l.Leader.Load() == leader }
	wanted := func() bool { return main.responds() && agrees(main) }
	l := r.race([]*Node{n}, &r.moving, wanted, agrees)
	wait := r.moving.Fail() // a success counts too, in case calls fail there
	if l == nil {
		return wait
	}
	r.setMain(l)
	r.wg.Go(func() { r.supersede(main) })
	return 0
}

// order returns all nodes in the order to try them after l, which may be nil. The first
// is the leader if the client needs it, and the last is l's own node.
func (r *Router) order(l *Link) []*Node {
	if l == nil {
		return r.Nodes.order(nil, func(*Node) bool { return false })
	}
	leader := l.Leader.Load()
	return r.Nodes.order(l.Node, func(n *Node) bool { return r.needsLeader() && leader != 0 && n.id == leader })
}

// others is order without l's node.
func (r *Router) others(l *Link) []*Node {
	return slices.DeleteFunc(r.order(l), func(n *Node) bool { return n == l.Node })
}

// setMain makes l the main link. The previous main continues to serve local reads
// if it is suitable and there is no near. Otherwise it closes after its last call.
// near is stored before main changes, so that local reads never go to l in between.
func (r *Router) setMain(l *Link) {
	if near := r.near.Load(); near != nil && near.Node == l.Node {
		r.near.Store(nil)
		near.Drain()
	}
	old := r.main.Load()
	keep := old != nil && old.staysOpen() && r.fits(old) && r.near.Load() == nil
	if keep {
		r.near.Store(old)
	}
	r.main.Store(l)
	r.settling.Hold(quietAfter)
	r.Log.Debug("calls go to node", "addr", l.Node.Addr, "node", l.NodeID.Load(), "leader", l.Leader.Load())
	r.announce(nil)
	if old != nil && !keep {
		old.Drain()
	}
}

// refresh starts to read the members' addresses if the last read is older than maxAge.
// It returns the maximum time until it must be called again.
func (r *Router) refresh(maxAge time.Duration) time.Duration {
	if r.Nodes.namedOnly || !r.Connected() || r.refreshing.Load() {
		return maxAge
	}
	if age := time.Since(r.refreshed); age < maxAge {
		return maxAge - age
	}
	r.refreshed = time.Now()
	r.refreshing.Store(true)
	r.wg.Go(func() {
		if addrs, err := r.Members(r.ctx); err == nil {
			r.Nodes.SetMembers(addrs)
		} else if r.ctx.Err() == nil {
			r.Log.Debug("failed to read the members", "err", err)
		}
		r.refreshing.Store(false)
		r.notify()
	})
	return maxAge
}
