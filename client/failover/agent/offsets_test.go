package agent

import (
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestOffsetsDue checks when a node publishes its offset and its lag.
func TestOffsetsDue(t *testing.T) {
	t.Parallel()
	const last, soon, later = 1000, 2000, 60_000
	for _, tt := range []struct {
		name, self string
		state      failover.State
		s          failover.Stat
		want       bool
	}{
		{"the master has new writes", "m", failover.Running, failover.Stat{Role: "master", Offset: 9, At: later}, true},
		{"the master has new writes, but published recently", "m", failover.Running, failover.Stat{Role: "master", Offset: 9, At: soon}, false},
		{"the master has no new writes", "m", failover.Running, failover.Stat{Role: "master", At: later}, false},
		{"there is no master", "m", failover.Electing, failover.Stat{Role: "master", Offset: 9, At: later}, false},
		{"a replica follows the master", "r", failover.Running, failover.Stat{Role: "replica", Link: "up", At: soon}, true},
		{"a replica has published since", "done", failover.Running, failover.Stat{Role: "replica", Link: "up", At: later}, false},
		{"a replica without a link", "done", failover.Running, failover.Stat{Role: "replica", Link: "down", At: later}, true},
		{"a Redis that is down", "r", failover.Running, failover.Stat{Role: "down", At: later}, false},
	} {
		o := offsets{node: tt.self}
		if tt.self == "done" {
			o.masterRev = 5
		}
		v := &failover.View{Register: failover.Register{State: tt.state, Node: "m"}, Nodes: []failover.NodeView{{Node: failover.Node{Name: "m"}, Stat: failover.Stat{Rev: 5}}}}
		if got := o.due(v, &tt.s, &failover.Stat{At: last}); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}
