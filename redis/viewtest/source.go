// Package viewtest (internal to doozer) has a source of views that a test controls, and
// clients of Redis Sentinel in other languages.
package viewtest

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// Source is a failover.ViewSource whose view is set by a test. It is safe for
// concurrent use.
type Source struct {
	mu      sync.Mutex // guards the fields below
	view    failover.View
	changed sleep.Broadcast
}

// New returns a source with a fresh view of the group g1. The group has the nodes
// n1, n2, ... at addrs, with agents at port 26379 of 10.0.0.1, 10.0.0.2, ... n1 is
// the running master.
func New(addrs ...string) *Source {
	v := failover.View{Group: "g1", Rev: 10, Epoch: 10, Fresh: true, HasConf: true, MasterAlive: true, Conf: failover.DefaultConf()}
	v.Conf.Nodes = len(addrs)
	for i, addr := range addrs {
		name := fmt.Sprint("n", i+1)
		n := failover.NodeView{Alive: true}
		n.Node = failover.Node{Name: name, Addr: addr, Session: "s" + name, Agent: fmt.Sprintf("10.0.0.%d:26379", i+1), Priority: 100}
		n.Stat = failover.Stat{Role: failover.RoleReplica, Link: "up", RunID: fmt.Sprintf("%040d", i+1), Epoch: 10}
		v.Nodes = append(v.Nodes, n)
	}
	s := &Source{view: v}
	s.Change(func(v *failover.View) { run(v, "n1") })
	return s
}

// View returns the current view.
func (s *Source) View() failover.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view
}

// Changed returns a channel that is closed when the view changes.
func (s *Source) Changed() <-chan struct{} { return s.changed.Next() }

// Change applies fn to the view and wakes the waiters.
func (s *Source) Change(fn func(*failover.View)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.view
	v.Nodes = slices.Clone(v.Nodes)
	fn(&v)
	s.view = v
	s.changed.Notify()
}

// Elect starts an election, in a new epoch.
func (s *Source) Elect() { s.Change(elect) }

// Run makes node, which must be in the view, the running master in a new epoch.
func (s *Source) Run(node string) { s.Change(func(v *failover.View) { run(v, node) }) }

func elect(v *failover.View) {
	v.Epoch++
	prev := cmp.Or(v.Register.Node, v.Register.Prev)
	v.Register = failover.Register{State: failover.Electing, Prev: prev, Rev: v.Epoch}
}

func run(v *failover.View, node string) {
	v.Epoch++
	prev := v.Register.Prev
	if v.Register.Node != "" && v.Register.Node != node {
		prev = v.Register.Node
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		n.Stat.Epoch = v.Epoch
		if n.Name != node {
			if n.Stat.Role == failover.RoleMaster {
				n.Stat.Role = failover.RoleReplica
			}
			continue
		}
		n.Stat.Role = failover.RoleMaster
		v.Register = failover.Register{
			State: failover.Running, Node: node, Addr: n.Addr, Session: n.Session, RunID: n.Stat.RunID,
			Prev: prev, Rev: v.Epoch, StartOffset: v.Epoch,
		}
	}
}

// Refusing returns an address that refuses connections until the test ends.
func Refusing(t testing.TB) (addr string) {
	t.Helper()
	return loopback.Addr(t)
}
