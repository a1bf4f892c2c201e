package promise

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
)

// givenPromise is the promise that an agent has given to the master. It is safe for
// concurrent use.
type givenPromise struct {
	mu    sync.Mutex // guards the fields below
	until time.Time
	// replacing reports that the agent is writing the register in place of the
	// master. replaced is the last epoch in which it did, or may have done so.
	replacing bool
	replaced  int64
	// closed reports that the agent has stopped and can't keep a promise.
	closed bool
	// lastEpoch and lastSeq identify the last authenticated request.
	lastEpoch, lastSeq int64
	// prevAgentExited reports that the previous agent of this node can't be running any
	// more.
	prevAgentExited bool
}

// extend extends the promise to a time from now, unless it already lasts longer.
func (g *givenPromise) extend(d time.Duration) {
	if d > time.Until(g.until) {
		g.until = time.Now().Add(d)
	}
}

// inForce reports whether a promise is in force.
func (g *givenPromise) inForce() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Now().Before(g.until)
}

// begin prevents new promises until end is called. It returns false if a promise is
// in force.
func (g *givenPromise) begin() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.replacing = !time.Now().Before(g.until)
	return g.replacing
}

// end permits promises again, except in the given epoch if the master may have been
// replaced. err is the error of the write.
func (g *givenPromise) end(epoch int64, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.replacing = false
	if !errors.Is(err, client.ErrRevMismatch) {
		g.replaced = epoch
	}
}

// close prevents any further promise.
func (g *givenPromise) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

// resume is called when the agent starts. The previous process may have promised not
// to replace the master just before it exited.
func (p *Peer) resume(v *failover.View) {
	p.given.mu.Lock()
	defer p.given.mu.Unlock()
	n, known := v.Node(p.cfg.Name)
	p.given.prevAgentExited = !known || n.Instance == p.cfg.Instance
	if m, ok := v.Node(v.Register.Node); ok && m.Name != p.cfg.Name && elects(&m, p.cfg.Name) {
		p.given.extend(longestPromise(v, &m))
	}
}

// longestPromise returns the longest promise that the master m may request.
func longestPromise(v *failover.View, m *failover.NodeView) time.Duration {
	return max(v.Conf.TTL(), time.Duration(m.TTLms)*time.Millisecond)
}

// Electors returns the value of Node.Electors for a master whose gate is open: the
// names of all nodes, or "" if the group is not failsafe.
func (p *Peer) Electors(v *failover.View) string {
	p.given.mu.Lock()
	p.given.prevAgentExited = true
	p.given.mu.Unlock()
	if !v.Conf.Failsafe {
		return ""
	}
	return names(v)
}

// MayReplace reports whether this agent may replace the running master that the
// register names, after the session in the register ends.
func (p *Peer) MayReplace(v *failover.View) bool {
	m, _ := v.Node(v.Register.Node)
	c := v.Cmd
	p.given.mu.Lock()
	defer p.given.mu.Unlock()
	switch {
	case !v.Register.Writable():
		return true
	case time.Now().Before(p.given.until):
		return false
	case m.Electors == "", c != nil && c.AcceptLoss && !c.Done && c.Epoch == v.Epoch:
		return true
	case m.Name == p.cfg.Name:
		// An agent with another directory may run on another host than the master.
		return p.given.prevAgentExited
	}
	return elects(&m, p.cfg.Name)
}

// elects reports whether the master m names a node in Electors.
func elects(m *failover.NodeView, name string) bool {
	return slices.Contains(strings.Fields(m.Electors), name)
}

// promise gives the promise and returns "", or returns the reason for refusing it.
// proven reports that the request came from an agent of the group.
func (p *Peer) promise(m *message, proven bool) string {
	p.given.mu.Lock()
	defer p.given.mu.Unlock()
	v := p.cfg.Follower.View()
	master, _ := v.Node(m.Node)
	switch {
	case p.given.closed:
		return "the agent has stopped"
	case m.Group != p.cfg.Group:
		return "another group"
	case !v.Conf.Failsafe:
		return "failsafe is off"
	case m.Epoch != v.Epoch || v.Register.State != failover.Running || v.Register.Node != m.Node:
		return fmt.Sprintf("epoch %d, %s %s", v.Epoch, v.Register.State, v.Register.Node)
	case !v.MasterAlive:
		return "its session has expired"
	case p.given.replacing, p.given.replaced == m.Epoch:
		return "an election may have begun"
	case !proven:
		return cmp.Or(p.secret.unknown(), "the request is not signed by the master")
	case m.To != p.cfg.Name:
		return "the request is for another server"
	case p.given.lastEpoch == m.Epoch && m.Seq <= p.given.lastSeq:
		return "an old request"
	case m.ForMs > longestPromise(&v, &master).Milliseconds():
		return "the request is for longer than ttl_ms"
	case p.cfg.IsMaster():
		return "its Redis is a master too"
	case p.cfg.FloorError != nil && p.cfg.FloorError() != nil:
		return "its agent can't write to --dir"
	}
	p.given.lastEpoch, p.given.lastSeq = m.Epoch, m.Seq
	p.given.extend(time.Duration(m.ForMs) * time.Millisecond)
	p.cfg.Floor(m.Floor)
	return ""
}
