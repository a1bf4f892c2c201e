package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestLoopback checks that agents on several hosts that all announce a loopback
// address get a message with the remedy.
func TestLoopback(t *testing.T) {
	t.Parallel()
	r := registration{env: &env{cfg: Config{Name: "b", Announce: "127.0.0.1:6379"}}, node: failover.Node{Host: hostname()}}
	other := failover.Node{Name: "a", Addr: "127.0.0.1:6379", Host: "elsewhere"}
	for _, tt := range []struct{ name, addr, host, want string }{
		{"a", "127.0.0.1:6379", "elsewhere", "start each agent with --announce"},
		{"b", "127.0.0.1:6379", "elsewhere", "start each agent with --announce"},
		{"a", "127.0.0.1:6379", hostname(), "start each agent with --announce"},
		{"b", "10.0.0.1:6379", "elsewhere", "an agent on elsewhere is running as server b"},
	} {
		err := r.takenError(&failover.Node{Name: tt.name, Addr: tt.addr, Host: tt.host})
		if !errors.Is(err, ErrTaken) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
	v := &failover.View{Nodes: []failover.NodeView{{Node: other, Alive: true}}}
	if got := r.unreachable(v); !strings.Contains(got, "--announce") {
		t.Errorf("a node on another host: %q", got)
	}
	for _, addr := range []string{"10.0.0.1:6379", "[::2]:6379", "redis1:6379"} {
		r.cfg.Announce = addr
		if got := r.unreachable(v); got != "" {
			t.Errorf("%s: %q", addr, got)
		}
	}
	r.cfg.Announce = "localhost:6379"
	v.Nodes[0].Host = hostname()
	if got := r.unreachable(v); got != "" {
		t.Errorf("all on one host: %q", got)
	}
}
