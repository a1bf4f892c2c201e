package agent

import (
	"net"
	"testing"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestProcessOfHostName checks that the agent finds the process of a Redis with a host
// name, which it has to kill if it hangs.
func TestProcessOfHostName(t *testing.T) {
	t.Parallel()
	need.Linux(t, "/proc")
	g := newGroupWith(t, 1, nil, func(n *node) {
		link, err := proxy.New(n.redis.Addr, proxy.Options{}) // it listens on 127.0.0.1
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(link.Close)
		_, port, _ := net.SplitHostPort(link.Addr())
		n.cfg.Redis = "LocalHost:" + port
	})
	m, _ := g.awaitMaster(0)
	m.until("the probe is connected", func() bool { return m.agent.probe.get().up })
	if got := m.agent.probe.get().proc.Pid; got != m.redis.Pid() {
		t.Errorf("found process %d, want %d", got, m.redis.Pid())
	}
}
