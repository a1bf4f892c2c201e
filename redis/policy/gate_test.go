package policy

import (
	"strings"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
)

func TestGateSize(t *testing.T) {
	v := View{Conf: DefaultConf(), Register: Register{Node: "a"}}
	for _, name := range []string{"a", "b", "c"} {
		v.Nodes = append(v.Nodes, NodeView{Name: name, Addr: name + ":1"})
	}
	for _, tt := range []struct {
		name, replicas, outside string
		size                    int
	}{
		{"no replicas", "", "", 3},
		{"the group", "b:1 c:1", "", 3},
		{"a backup", "b:1 x:1 c:1", "x:1", 4},
		{"a backup, while c is absent", "b:1 x:2", "x:2", 4},
		{"b has left a dead connection", "b:1 c:1 b:1", "", 4},
		{"the group under other hosts", "y:1 z:1", "", 3},
		{"the same with a dead connection", "y:1 z:1 y:1", "", 4},
		{"the same with a backup", "x:1 y:1 z:1", "?:1", 4},
	} {
		replicas := strings.Fields(tt.replicas)
		outside := strings.Join(OutsideReplicas(&v, replicas), " ")
		if size := GateSize(&v, replicas); size != tt.size || outside != tt.outside {
			t.Errorf("%s: size %d, outside %q; want %d, %q", tt.name, size, outside, tt.size, tt.outside)
		}
	}
}
