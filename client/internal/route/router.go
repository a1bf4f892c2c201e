package route

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// errUnwanted closes a link that the client doesn't want, although its node works.
var errUnwanted = errors.New("it knows no leader")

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

// Router carries out the policy. Its goroutine, run, looks at the whole state after each
// event, so merged or duplicate notifications do no harm. It never waits for a node.
type Router struct {
	Config
	Nodes   *NodeTable
	Cluster *Cluster
	mode    routingMode
	// Failovers counts the replacements of a main that was not healthy. Only run changes it.
	Failovers atomic.Uint64

	// ctx is canceled when the client closes. wg counts all goroutines of the
	// client.
	ctx context.Context
	wg  sync.WaitGroup

	// routes is the latest assignment, whose links may have closed since. It has no main
	// until the target's cluster is known. Only run changes it.
	routes atomic.Pointer[assignment]
	demand leaderDemand
	// recheck has a token when the state may have changed.
	recheck chan struct{}
	// finished receives each search when it returns.
	finished chan *search
	// stepped is notified after each step.
	stepped sleep.Broadcast

	mu sync.Mutex
	// changed is notified when the roles change, or a search for a node fails.
	changed sleep.Broadcast
	// closed reports that wg must not grow any more.
	closed bool
	// searchErr is the reason that the last search found no node. It is nil if there is
	// a node.
	searchErr error
	// silent is clientView.silent of the next step.
	silent map[*Conn]time.Duration

	// Only run uses the remaining fields.
	policy   policy
	searches [numGoals]*search
}

// New returns a router that connects to nodes after Start. ctx ends all of its
// goroutines.
func New(ctx context.Context, cfg Config) *Router {
	m := routingMode{stay: cfg.Target.Stay, targetFirst: cfg.TargetFirst && cfg.Target.Stay == ""}
	r := &Router{
		Config: cfg,
		Nodes:  newNodeTable(cfg.Target, cfg.Credentials, cfg.Dial),
		Cluster: &Cluster{
			id:        cfg.Target.Cluster,
			Pinned:    cfg.Target.Cluster != nil,
			log:       cfg.Log,
			onRestore: cfg.OnRestore,
		},
		mode:     m,
		ctx:      ctx,
		demand:   leaderDemand{began: time.Now()},
		recheck:  make(chan struct{}, 1),
		finished: make(chan *search),
		silent:   map[*Conn]time.Duration{},
		policy:   policy{routingMode: m},
	}
	r.routes.Store(&assignment{})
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

// notifyWaiters records the result of a search, and wakes all callers that wait for a node.
func (r *Router) notifyWaiters(searchErr error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.searchErr = searchErr
	r.changed.Notify()
}

// onSilent is SilenceMonitor.OnSilent of the connections in Nodes.
func (r *Router) onSilent(c *Conn, waited time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent[c] = waited
	r.notify()
}

// run follows the policy until the client is closed. It then closes both links.
func (r *Router) run() {
	var ended *search
	for r.ctx.Err() == nil {
		wake := r.step(ended)
		ended = nil
		r.stepped.Notify()
		select {
		case ended = <-r.finished:
		case <-r.recheck:
		case <-time.After(time.Until(wake)):
		case <-r.ctx.Done():
		}
	}
	for _, l := range r.routes.Load().links() {
		l.Close(ErrClosed)
	}
	r.notifyWaiters(ErrClosed)
}

// step makes one decision and carries it out. ended is a finished search, or nil.
// step returns the time of the next decision.
func (r *Router) step(ended *search) time.Time {
	before := r.view()
	r.mu.Lock()
	before.silent = maps.Clone(r.silent)
	clear(r.silent)
	r.mu.Unlock()
	if ended != nil && r.searches[ended.goal] == ended {
		r.searches[ended.goal] = nil
		before.ended = &ended.task
		before.found = ended.found.view()
		before.retryAfter = ended.retryAfter
		if ended.err != nil {
			r.notifyWaiters(ended.err)
		}
		if ended.goal == leaveMain {
			r.update(ended.from, func(s *Status) { s.refusedCall = false })
		}
	}
	a := r.policy.assign(before)
	if old := before.main; old.link != nil && old.link != a.main.link && !old.healthy() {
		r.Failovers.Add(1) // before any call can use the new link
	}
	retired := r.publish(a).links()

	after := r.view()
	due, wake := r.policy.schedule(after)
	r.keepSearches(r.mode.wantedTasks(after), due) // first, so that their attempts don't count as failures
	for _, conn := range a.connsToReset {
		conn.CloseStreams(pipe.ErrSilent)
	}
	if a.closeOldMain {
		before.main.link.Close(errUnwanted)
	}
	if a.closeOtherConns {
		r.Nodes.closeOthers(a.main.node)
	}
	if ended != nil {
		retired = append(retired, ended.found)
	}
	for _, l := range retired {
		if l != nil && l != a.main.link && l != a.secondary.link {
			l.Drain()
		}
	}
	return wake
}

// view returns the state of the client, without the events.
func (r *Router) view() clientView {
	to := r.routes.Load()
	v := clientView{now: time.Now(), main: to.main.link.view(), secondary: to.secondary.link.view(), leaderNeededUntil: r.demand.end()}
	v.leader = r.Nodes.byID(v.main.Leader)
	v.watched = r.Nodes.watched(v.main.node)
	v.oneAddress = len(r.Nodes.TargetAddrs()) == 1
	return v
}

// publish sends new calls to the links of a, and returns the previous assignment.
func (r *Router) publish(a assignment) *assignment {
	old := r.routes.Swap(&a)
	main, secondary := a.main.link, a.secondary.link
	if main != old.main.link {
		r.Log.Debug("calls go to node", "addr", main.Node.Addr, "node", a.main.ID, "leader", a.main.Leader)
	}
	if main != old.main.link || secondary != old.secondary.link || a.localAtMain != old.localAtMain {
		r.notifyWaiters(nil)
	}
	return old
}

// keepSearches cancels the searches that are not wanted, and starts those that are due.
func (r *Router) keepSearches(wanted, due []task) {
	for g, s := range r.searches {
		if s != nil && !slices.Contains(wanted, s.task) {
			s.cancel()
			r.searches[g] = nil
		}
	}
	for _, t := range due {
		if r.searches[t.goal] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(r.ctx)
		s := &search{task: t, r: r, cancel: cancel}
		r.searches[t.goal] = s
		r.wg.Go(func() {
			defer cancel()
			s.perform(ctx)
			select {
			case r.finished <- s:
			case <-r.ctx.Done(): // which closes its link too
			}
		})
	}
}

// links returns secondary and main, except those that are nil.
func (a *assignment) links() []*Link {
	return slices.DeleteFunc([]*Link{a.secondary.link, a.main.link}, func(l *Link) bool { return l == nil })
}
