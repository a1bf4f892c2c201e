package agent

import (
	"net"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/proxy"
)

// TestAnnounce checks servers behind address translation: clients and the other
// servers use the announced addresses. One address has a host name.
func TestAnnounce(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 3, nil, func(n *node) {
		nat, err := proxy.New(n.redis.Addr, proxy.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nat.Close)
		n.cfg.Announce = nat.Addr()
		if n.name == "n2" {
			_, port, _ := net.SplitHostPort(nat.Addr())
			n.cfg.Announce = net.JoinHostPort("localhost", port)
		}
	})
	reached := func(m *node, v failover.View) {
		t.Helper()
		if v.Register.Addr != m.cfg.Announce {
			t.Errorf("clients get the address %s, want %s", v.Register.Addr, m.cfg.Announce)
		}
		for _, o := range g.others(m) {
			o.until("it replicates from the announced address", func() bool {
				return o.redis.Info("master_link_status") == "up" &&
					net.JoinHostPort(o.redis.Info("master_host"), o.redis.Info("master_port")) == m.cfg.Announce
			})
			host, port, _ := net.SplitHostPort(o.cfg.Announce)
			m.until("its Redis reports the replica's address", func() bool {
				return strings.Contains(m.redis.Do("INFO", "replication"), "ip="+host+",port="+port+",")
			})
		}
	}
	m, v := g.awaitMaster(0)
	reached(m, v)
	g.awaitReady(m)
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: g.others(m)[0].name}); err != nil {
		t.Fatal(err)
	}
	reached(g.awaitMaster(v.Epoch))
}
