package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ports"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/timeline"
	"github.com/doozer-store/doozer/store"
)

// rivalChecker looks for rivals: nodes of other timelines of this node's cluster. It applies the
// rules of package timeline. Before the first node of a new timeline serves, it asks the former
// nodes, and a node that meets a newer timeline exits for good.
type rivalChecker struct {
	*Member
	warning atomic.Pointer[string] // a warning that names the rivals that serve; nil if unknown
}

// self describes this node to its rivals.
func (r *rivalChecker) self() *timeline.Node {
	id := r.id.BootstrapID()
	return &timeline.Node{
		ID: r.id.ID, Cluster: r.clusterID(), Timeline: timeline.ID{Epoch: r.epoch(), Random: id[:]}, Incarnation: r.id.IncarnationID(), Origin: r.id.Origin,
	}
}

// ClaimTimeline gives m the node's state, and returns nil when the node may serve it. Only the
// first node of a new timeline has to ask its rivals for that.
//
// lis is the node's client port. It is open before the node asks, so a rival that claims the
// cluster at the same time finds this node. Nodes that are still loading their data accept
// connections, and answer later.
func (m *Member) ClaimTimeline(machine *state.Machine, lis *ports.Port) error {
	m.machine = machine
	r := m.rivals
	o := r.id.Origin // set only for the first node after a restore or recovery
	if o == nil {
		return nil
	}
	stop := r.serveWhoKeepingPort(lis, r.self().WhoResponse())
	defer stop()
	started := time.Now()
	for {
		rivals := r.ask(context.Background())
		waitForUnclear := time.Since(started) < timeline.ClaimTimeout
		switch step, addr := timeline.NextClaimStep(rivals, waitForUnclear); step {
		case timeline.Serve:
			for addr, rival := range rivals {
				if rival.State == timeline.RivalUnclear {
					r.log.Warn("a program at the address of a former node gives no clear answer; if it is a node of this cluster, stop it", "addr", addr)
				}
			}
			if o.Claimed {
				return nil
			}
			o.Claimed = true
			return r.id.Save(r.cfg.DataDir)
		case timeline.Blocked:
			return fmt.Errorf("the node at %s still serves this cluster, without the restored data: "+
				"stop all old nodes first, or use the old data directory again; "+
				"for a rehearsal, leave them running and restore with --copy", addr)
		case timeline.GiveUp:
			stop()
			_ = lis.Close() // other claimants no longer wait for this node
			addr = r.servingAddr(addr)
			return r.runs.Supersede(fmt.Sprintf("the node at %s continues this cluster after another restore or recovery; "+
				"to add this node, start it with an empty --data-dir and --join %s", addr, addr))
		}
		time.Sleep(timeline.ClaimInterval)
	}
}

// servingAddr returns the address of the rival that serves. The rival at addr has precedence over
// this node, but may itself give up because of another rival. That one may have started later, and
// may wait for timeline.ClaimTimeout before it serves.
func (r *rivalChecker) servingAddr(addr string) string {
	for started := time.Now(); time.Since(started) < 2*timeline.ClaimTimeout; time.Sleep(timeline.ClaimInterval) {
		for at, rival := range r.ask(context.Background()) {
			if rival.State == timeline.RivalPrevails && rival.Serves {
				return at
			}
		}
	}
	return addr
}

// addrs returns the client addresses at which nodes of other timelines may run.
func (r *rivalChecker) addrs() (addrs []string) {
	r.machine.View(func(st *store.Store) { addrs = timeline.Rivals(st, r.id.Origin) })
	return slices.DeleteFunc(addrs, func(addr string) bool { return address.Check(addr) != nil })
}

// ask asks all rivals at the same time who they are. The keys of the result
// are their addresses.
func (r *rivalChecker) ask(ctx context.Context) map[string]timeline.Rival {
	self := r.self()
	addrs := r.addrs()
	var wg sync.WaitGroup
	var mu sync.Mutex
	out := map[string]timeline.Rival{}
	for _, addr := range addrs {
		wg.Go(func() {
			var found timeline.Rival
			if who, err := r.askOne(ctx, addr); err != nil {
				found.State = timeline.RivalUnclear
			} else if who != nil {
				found = self.Classify(who)
			}
			mu.Lock()
			defer mu.Unlock()
			out[addr] = found
		})
	}
	wg.Wait()
	return out
}

// askOne returns nil if no program listens at addr. A node that is loading its
// data already listens, and responds later.
func (r *rivalChecker) askOne(ctx context.Context, addr string) (*doozerpb.WhoResponse, error) {
	r.cfg.Network.Resolve(ctx, addr)
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := r.cfg.Network.Dial(dialing, addr)
	if err != nil {
		return nil, nil
	}
	_ = conn.Close() // it only had to show that a program listens
	return r.whoAt(ctx, addr, r.cfg.Keys.Dial())
}

// serveWhoKeepingPort is like serveWho, but the port stays open afterwards. Otherwise a rival could
// conclude that this node is not running.
func (m *Member) serveWhoKeepingPort(clients *ports.Port, r *doozerpb.WhoResponse) (stop func()) {
	lis := keepOpenListener{clients}
	stopServer := m.serveWho(lis, r)
	return func() {
		stopServer()
		lis.setDeadline(time.Time{})
	}
}

// keepOpenListener is a listener that stays open when its user closes it.
type keepOpenListener struct{ *ports.Port }

// Close makes Accept return.
func (l keepOpenListener) Close() error {
	l.setDeadline(time.Unix(1, 0))
	return nil
}

func (l keepOpenListener) setDeadline(t time.Time) {
	if lis, ok := l.Listener.(interface{ SetDeadline(time.Time) error }); ok {
		_ = lis.SetDeadline(t) // fails only if the listener is closed
	}
}

// run looks for other timelines that are served, for example after a network partition. It
// stops the node if a newer one is served, and returns when ctx is done.
func (r *rivalChecker) run(ctx context.Context) {
	ticker := time.NewTicker(timeline.CheckInterval)
	defer ticker.Stop()
	for {
		newer, serving := timeline.CheckRivals(r.ask(ctx))
		if newer != "" {
			r.cfg.Fail(r.runs.Supersede("the node at " + newer + " continues this cluster after a later restore or recovery"))
			return
		}
		warning := ""
		if len(serving) > 0 {
			warning = "another timeline of this cluster is served at " + strings.Join(serving, ", ") +
				": stop these nodes, and let them join with empty data directories"
		}
		if old := r.warning.Swap(&warning); warning != "" && (old == nil || *old != warning) {
			r.log.Error(warning, "epoch", r.epoch())
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// TimelineWarning names the rivals that serve another timeline, or returns "".
func (m *Member) TimelineWarning() string {
	if w := m.rivals.warning.Load(); w != nil {
		return *w
	}
	return ""
}
