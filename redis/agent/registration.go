package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/promise"
)

// registerNode registers the node if its entry is missing or outdated. It returns an
// error if the node can't be registered.
func (a *Agent) registerNode(ctx context.Context, v *failover.View) error {
	id, _ := a.tracker.current()
	if id == "" || a.setup.preparedRunID == "" && a.state.problem == "" {
		return nil
	}
	if a.setup.preparedRunID == "" {
		// The group must not depend on a Redis that has never passed the checks in
		// setup.prepare.
		if a.cfg.WaitForUsableRedis {
			return nil
		}
		return a.setup.startError()
	}
	want := failover.Node{
		Name: a.cfg.Name, Addr: a.cfg.Announce, Session: id, Agent: a.cfg.Sentinel, Web: a.cfg.Web,
		Priority: a.setup.priority(), Instance: a.instance, Host: hostname(), Version: a.cfg.Version, RunID: a.state.syncedRunID,
		TTLms:    a.s.TTL().Milliseconds(),
		AgentTLS: a.cfg.SentinelTLS != nil, Electors: a.electors(v), Redis: a.registration.node.Redis,
		Unannounced: a.setup.settings["replica-announced"] == "no",
	}
	if a.state.info != nil {
		want.Redis = a.state.info.version()
	}
	return a.registration.update(ctx, v, want)
}

// electors returns the names for Node.Electors. The master changes them only while
// its gate is open, so that the write does not delay a failover.
func (a *Agent) electors(v *failover.View) string {
	r := &v.Register
	if r.State == failover.Running && r.Node == a.cfg.Name && a.gate.isOpen() {
		return a.promises.Electors(v)
	}
	if a.registration.node.Name != "" {
		return a.registration.node.Electors
	}
	old, _ := v.Node(a.cfg.Name)
	return old.Electors
}

// registration is the entry of this node in the store. Only the loop uses it.
type registration struct {
	*env
	state    *observedState
	promises *promise.Peer
	node     failover.Node // as last written
}

// update writes the entry and updates v, unless the entry is current. It returns an
// error if another agent has the name or the Redis.
func (r *registration) update(ctx context.Context, v *failover.View, want failover.Node) error {
	if r.node.Session == want.Session && r.node == want {
		return nil
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Name != want.Name && n.Alive && n.Addr == want.Addr {
			return r.takenError(&n.Node)
		}
	}
	old, there := v.Node(want.Name)
	if there && old.Instance != want.Instance && old.Alive {
		if free, err := r.contend(ctx, &old); !free {
			return err
		}
	}
	// An election without a history compares the data itself.
	if local := &r.state.local; !there && v.Register.ReplID != "" && !v.Restored() && local.Up && local.Keys > 0 && !policy.HasGroupHistory(v, local) {
		return fmt.Errorf("%w: %d keys that are not a copy of group %s; make sure that it is the right server, and start it without its files",
			ErrForeignData, local.Keys, v.Group)
	}
	cond := client.Missing(r.paths.Node(want.Name))
	if there {
		cond = client.Unchanged(r.paths.Node(want.Name), old.Rev)
	}
	if want.Electors != r.node.Electors {
		r.promises.Reset()
	}
	_, err := r.commit(ctx, client.Txn{
		If: []client.Cond{cond, client.Exists(liveness.PathOf(want.Session))},
		Do: []client.Op{client.SetOp(r.paths.Node(want.Name), want.Encode())},
	})
	if err != nil {
		r.log.Warn("registering the server failed", "err", err)
		return nil
	}
	r.node = want
	*v = r.f.View()
	return nil
}

// contend reports whether this node's name is free. It returns an error if another live
// agent has it.
func (r *registration) contend(ctx context.Context, old *failover.NodeView) (free bool, err error) {
	r.log.Warn("another agent is registered under this name; waiting for its session to end", "session", old.Session, "host", old.Host)
	dead, err := liveness.Challenge(ctx, r.sessionsOf(old.Name), old.Session)
	if err == nil && !dead {
		return false, r.takenError(&old.Node)
	}
	return dead, nil
}

// takenError returns the error for an agent whose name or address belongs to n, a
// node with a live agent.
func (r *registration) takenError(n *failover.Node) error {
	if n.Addr != r.cfg.Announce {
		return fmt.Errorf("%w: an agent on %s is running as server %s of the group", ErrTaken, n.Host, n.Name)
	}
	// Equal host names prove nothing: containers and cloned machines have them.
	return fmt.Errorf("%w: server %s, on %s, also announces %s; if it has another Redis, start each agent with --announce and the address of its host",
		ErrTaken, n.Name, n.Host, n.Addr)
}

// unreachable warns if this node announces an address that nodes on other hosts
// can't reach.
func (r *registration) unreachable(v *failover.View) string {
	if !isLoopback(r.cfg.Announce) {
		return ""
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Alive && n.Host != "" && n.Host != r.node.Host && r.node.Host != "" {
			return fmt.Sprintf("other hosts can't reach %s; start the agent with --announce and the address of its host", r.cfg.Announce)
		}
	}
	return ""
}

// isLoopback reports whether only programs on the same host can reach addr.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (strings.EqualFold(host, "localhost") || ip.IsLoopback() || ip.IsUnspecified())
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}
