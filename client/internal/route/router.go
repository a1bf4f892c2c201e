package route

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Reasons for leaving a node.
var (
	errLeft = errors.New("it knows no leader")
	errAway = errors.New("it is shutting down")
)

// Config configures a Router.
type Config struct {
	Target Target
	// Creds and Dial are for all connections to nodes. Credentials in Dial replace
	// Creds.
	Creds credentials.TransportCredentials
	Dial  []grpc.DialOption
	Log   *slog.Logger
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
// Writes and linearizable reads go to main. That is the leader or, if the leader
// can't be reached, any node. Local reads go to near, or to main if there is no
// near. With TargetFirst, near is a node of the target. Local reads then go to main
// only if main is also a node of the target, or if no node of the target can be
// reached (targetDown). If the target has Stay, everything goes to main, which does
// not follow the leader (stay.go).
type Router struct {
	Config
	Nodes   *Nodes
	Cluster *Cluster
	buffers pipe.Buffers

	// ctx is canceled when the client closes. wg counts all goroutines of the
	// client.
	ctx context.Context
	wg  sync.WaitGroup

	// Invariant: near is a different link from main and satisfies fits.
	main, near atomic.Pointer[Link]
	// targetDown reports whether the last attempt to reach a node of the target
	// failed. It is used with TargetFirst only. Only run sets it.
	targetDown atomic.Bool
	// targetChecked reports whether the target's cluster is known. Only run sets it.
	targetChecked atomic.Bool
	// names are the names in the target, which run looks up.
	names names
	// recheck has a token when run must evaluate the situation again, and needsAddr
	// when refresh must read the addresses.
	recheck, needsAddr chan struct{}

	mu sync.Mutex
	// changed is closed and replaced when main changes or a round of connection
	// attempts fails.
	changed chan struct{}
	// closed reports that wg must not grow any more.
	closed bool
	// failed is the reason that the last round found no node. It is nil if there is
	// a node.
	failed error

	// Only run uses the remaining fields.
	nextLeave   time.Time // earliest next search for another main
	leavePause  time.Duration
	triedLeader uint64 // the leader that was last tried
	chasePause  time.Duration
	nextChase   time.Time // earliest next move to a leader, after the new main named another leader
	roundPause  time.Duration
	nextRound   time.Time // earliest next round, after a round without a response
	comeBack    time.Time // earliest next search for a main, after a busy node asked for a pause
	nextNear    time.Time // next search for a near while targetDown is set
	nearest     nearest

	// The client does not move to the leader delayedFor before delayedUntil.
	delayedFor   uint64
	delayedUntil time.Time
}

// New returns a router that connects to nodes after Start. ctx ends all of its
// goroutines.
func New(ctx context.Context, cfg Config) *Router {
	cfg.TargetFirst = cfg.TargetFirst && cfg.Target.Stay == ""
	nodes := newNodes(cfg.Target.Addrs, cfg.Creds, cfg.Dial)
	nodes.namedOnly = cfg.Target.Stay == keys.StayNamed
	r := &Router{
		Config: cfg, Nodes: nodes, names: newNames(cfg.Target), ctx: ctx,
		Cluster: &Cluster{
			id: cfg.Target.Cluster, Pinned: cfg.Target.Cluster != nil,
			log: cfg.Log, onRestore: cfg.OnRestore, restored: make(chan struct{}),
		},
		recheck: make(chan struct{}, 1), changed: make(chan struct{}), needsAddr: make(chan struct{}, 1),
		nearest: nearest{done: make(chan searchResult, 1)},
	}
	nodes.onSilent = r.onSilent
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
func (r *Router) notify() { signal(r.recheck) }

// signal sends a token to c, unless it has one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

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
	if l.Leader.Swap(h.GetLeader()) != h.GetLeader() || l.Stale() {
		r.notify()
	}
	return nil
}

// linkDown is called with l.mu held when l has closed. It is also called, without
// l.mu and with a nil cause, when l's node announces its shutdown.
func (r *Router) linkDown(l *Link, cause error) {
	switch {
	case cause == nil || errors.Is(cause, pipe.ErrDrained) || errors.Is(cause, errLeft) || r.ctx.Err() != nil:
	case asShed(cause) != nil: // try handles it
	default:
		r.Log.Info("disconnected from node", "addr", l.Node.Addr, "reason", cause)
		r.Nodes.markFailed(l.conn, cause)
	}
	r.notify()
}

// onSilent closes a silent connection if its calls and watches can continue at main,
// or if the silence is final. Otherwise run looks for a node that responds.
func (r *Router) onSilent(c *Conn, final bool) {
	if main := r.main.Load(); final || main != nil && main.responds() && main.conn != c {
		c.CloseStreams(pipe.ErrSilent)
		r.Nodes.markFailed(c, pipe.ErrSilent)
	}
	r.notify()
}

// run keeps main and near connected to the right nodes until the client is closed.
// It then closes both pipes.
func (r *Router) run() {
	for r.ctx.Err() == nil {
		r.idle(r.reconcile(), r.recheck)
	}
	for _, l := range [...]*Link{r.main.Load(), r.near.Load()} {
		if l != nil {
			l.Close(ErrClosed)
		}
	}
	r.announce(ErrClosed)
}

// idle waits for d, for a token from c, or until the client is closed.
func (r *Router) idle(d time.Duration, c chan struct{}) {
	select {
	case <-r.ctx.Done():
	case <-c:
	case <-time.After(d):
	}
}

// reconcile brings main and near into the right state, and returns the maximum time
// until the next check. It considers only the current state and not what happened,
// so merged or duplicate notifications do no harm. In order of priority, it
//
//   - connects main if necessary
//   - replaces a main whose node is shutting down
//   - replaces a main that has no majority
//   - moves main to the leader or, with Stay, to the nearest node
//   - finds a near if local reads can't use main
func (r *Router) reconcile() time.Duration {
	for r.ctx.Err() == nil {
		r.dropNear()
		now := time.Now()
		main := r.main.Load()
		if main == nil || !main.Usable() {
			if again, ok := r.findAny(); !ok {
				return again
			}
			continue
		}
		again := refreshInterval
		moved, wait := r.reconcileMain(main, now)
		if !moved {
			again = min(again, wait)
			moved, wait = r.reconcileNear(main, now)
		}
		if !moved {
			return min(again, wait)
		}
	}
	return 0
}

// reconcileMain moves main, which is usable, to a better node if there is one. If
// it does not move main, it returns when to try again.
func (r *Router) reconcileMain(main *Link, now time.Time) (bool, time.Duration) {
	if wait := r.comeBack.Sub(now); wait > 0 {
		return false, wait
	}
	leader := main.Leader.Load()
	find := r.findLed
	switch {
	case main.conn.Silent():
		find = r.findResponding
	case main.GoingAway.Load():
		find = r.findOther
	case main.lacksMajority.Load() || main.Stale():
	case r.Target.Stay == keys.StayNearest:
		return r.findNearest(main, now)
	case r.Target.Stay == "" && leader != 0 && leader != main.NodeID.Load():
		return r.findLeader(main, leader)
	default:
		return false, refreshInterval
	}
	if wait := r.nextLeave.Sub(now); wait > 0 {
		return false, wait
	}
	return find(main)
}

// findAny connects to all nodes in parallel and uses the first that responds, even
// if it knows no leader. During an election no node knows one, and waiting for a
// better node would only prolong the outage. If no node responds, findAny returns
// how long to pause.
func (r *Router) findAny() (time.Duration, bool) {
	if main := r.main.Load(); main != nil {
		main.AwaitDown() // its node must be a suspect before the nodes are ordered
	}
	if near := r.near.Load(); near != nil && near.Usable() {
		// near is already connected, and its headers name the leader.
		r.near.Store(nil)
		r.setMain(near)
		return 0, true
	}
	now := time.Now()
	if wait := max(r.nextRound.Sub(now), r.comeBack.Sub(now)); wait > 0 {
		return wait, false // a waiting call has notified run before the pause was over
	}
	if err := r.lookUp(); err != nil {
		return r.roundFailed(err), false
	}
	l := r.race(r.Nodes.order(r.preferred(r.main.Load()), now), nil, nil)
	if l == nil {
		return r.roundFailed(r.Nodes.Describe()), false
	}
	if err := r.checkTarget(l); err != nil {
		l.Close(errLeft)
		r.Nodes.markSuspect(l.Node, err) // the next round begins at another node
		return r.roundFailed(err), false
	}
	if !r.targetChecked.Swap(true) && !r.Nodes.namedOnly {
		r.wg.Go(r.refresh)
	}
	r.roundPause = 0
	r.setMain(l)
	return 0, true
}

// roundFailed records why a round found no usable node, and returns how long to
// pause.
func (r *Router) roundFailed(why error) time.Duration {
	r.roundPause = min(max(2*r.roundPause, roundPauseMin), roundPauseMax)
	pause := jitter(r.roundPause)
	r.nextRound = time.Now().Add(pause)
	r.announce(why)
	return pause
}

// jitter returns a random time between half of d and d.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }

// findResponding replaces main because its node is silent. Pending calls stay there
// until another node responds: if all nodes are late, sending them again would only add
// to the load.
func (r *Router) findResponding(main *Link) (bool, time.Duration) {
	began := time.Now()
	l := r.race(r.others(main), func() bool { return main.Usable() && main.conn.Silent() }, nil)
	if l == nil {
		r.pauseLeaving(began, max(2*r.leavePause, dialStagger))
		return false, time.Until(r.nextLeave)
	}
	r.pauseLeaving(began, 0)
	r.setMain(l)
	r.onSilent(main.conn, true)
	return true, 0
}

// findOther replaces main because its node is shutting down. That node may still be
// the leader, so it is marked as suspect to keep calls from returning to it at
// once. If there is no other node, findOther returns when to try again.
func (r *Router) findOther(main *Link) (bool, time.Duration) {
	began := time.Now()
	l := r.race(r.others(main), main.responds, nil)
	if l == nil {
		r.pauseLeaving(began, max(2*r.leavePause, dialStagger))
		return false, time.Until(r.nextLeave)
	}
	r.pauseLeaving(began, 0)
	r.Nodes.markSuspect(main.Node, errAway)
	r.setMain(l)
	return true, 0
}

// findLed replaces main, which can't serve calls that need a majority, with a node
// that knows a leader. Calls that are pending at main are sent again. If there is
// no such node, run searches again after the next failed call.
func (r *Router) findLed(main *Link) (bool, time.Duration) {
	main.lacksMajority.Store(false)
	began := time.Now()
	l := r.race(r.others(main), main.responds, (*Link).hasMajority)
	if l == nil {
		r.pauseLeaving(began, max(2*r.leavePause, dialStagger))
		return false, refreshInterval
	}
	r.pauseLeaving(began, dialStagger)
	// The node's data is out of date, so it isn't suitable for local reads either.
	r.replaceMain(main, l)
	return true, 0
}

// pauseLeaving sets the pause between the search for another main that began at the
// given time and the next one.
func (r *Router) pauseLeaving(began time.Time, pause time.Duration) {
	r.leavePause = min(pause, roundPauseMax)
	r.nextLeave = began.Add(jitter(r.leavePause))
}

// replaceMain makes l the main link and closes the previous one. Calls that are
// pending there are sent again.
func (r *Router) replaceMain(main, l *Link) {
	r.setMain(l)
	r.near.CompareAndSwap(main, nil)
	main.Close(errLeft)
}

// findLeader moves main to the leader. If that fails, it returns when to try again.
// In the meantime, main forwards calls to the leader.
func (r *Router) findLeader(main *Link, leader uint64) (bool, time.Duration) {
	n := r.Nodes.byID(leader)
	if n == nil {
		signal(r.needsAddr)
		return false, refreshPause
	}
	if wait := r.crowdDelay(main, leader); wait > 0 {
		return false, wait
	}
	// A suspect that has become the leader gets one attempt.
	if ok, at := r.Nodes.trusted(n, time.Now()); !ok && leader == r.triedLeader {
		return false, time.Until(at)
	}
	if wait := time.Until(r.nextChase); wait > 0 {
		return false, wait
	}
	r.triedLeader = leader
	l := r.race([]*Node{n}, func() bool { return main.responds() && main.Leader.Load() == leader }, nil)
	if l == nil {
		return false, jitter(roundPauseMax)
	}
	// Two nodes may each believe that the other is the leader until both have
	// caught up.
	if l.Leader.Load() == leader {
		r.chasePause, r.nextChase = 0, time.Time{}
	} else {
		r.chasePause = min(max(2*r.chasePause, dialStagger), roundPauseMax)
		r.nextChase = time.Now().Add(r.chasePause)
	}
	// A near that is connected to the same node isn't reused as main: the leader
	// that it last reported may be out of date, which would move main back.
	if near := r.near.Load(); near != nil && near.Node == n {
		r.near.Store(nil)
		near.Drain()
	}
	r.setMain(l)
	// The former leader's disk may have stalled, and the new leader can serve its calls.
	time.AfterFunc(supersededGrace, func() {
		if r.main.Load() != main {
			main.Supersede()
		}
	})
	return true, 0
}

// crowdDelay returns how much longer the client stays at main before it moves to a
// new leader. If all clients of a crowded node moved at once, the leader would miss
// its heartbeats, and they would have to move again after the next election.
func (r *Router) crowdDelay(main *Link, leader uint64) time.Duration {
	if leader != r.delayedFor {
		spread := min(chaseSpread*main.crowding, maxChaseSpread)
		r.delayedFor, r.delayedUntil = leader, time.Now().Add(rand.N(spread+1))
	}
	return time.Until(r.delayedUntil)
}

// preferred returns the id of the node to try first after l, which may be nil: the
// leader, unless the target has Stay. Zero means any node.
func (r *Router) preferred(l *Link) uint64 {
	if l == nil || r.Target.Stay != "" {
		return 0
	}
	return l.Leader.Load()
}

// others returns all nodes except l's, in the order to try them.
func (r *Router) others(l *Link) []*Node {
	var list []*Node
	for _, n := range r.Nodes.order(r.preferred(l), time.Now()) {
		if n != l.Node {
			list = append(list, n)
		}
	}
	return list
}

// setMain makes l the main link. The previous main continues to serve local reads
// if it is suitable and there is no near. Otherwise it closes after its last call.
// near is stored before main changes, so that local reads never go to l in between.
func (r *Router) setMain(l *Link) {
	old := r.main.Load()
	keep := old != nil && old != l && old.Usable() && !old.GoingAway.Load() && r.fits(old) && r.near.Load() == nil
	if keep {
		r.near.Store(old)
	}
	r.main.Store(l)
	r.Log.Debug("calls go to node", "addr", l.Node.Addr, "node", l.NodeID.Load(), "leader", l.Leader.Load())
	r.announce(nil)
	if old != nil && old != l && !keep {
		old.Drain()
	}
}

// refresh reads the members' addresses every refreshInterval, and when run needs one
// that it doesn't know, until the client is closed.
func (r *Router) refresh() {
	for {
		if addrs, err := r.Members(r.ctx); err == nil {
			r.Nodes.SetMembers(addrs)
		} else if r.ctx.Err() == nil {
			r.Log.Debug("failed to read the members", "err", err)
		}
		r.notify()
		if sleep.For(r.ctx, refreshPause) != nil {
			return
		}
		r.idle(refreshInterval-refreshPause, r.needsAddr)
	}
}
