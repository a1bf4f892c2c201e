package agent

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestSentinelSettings checks that the agent follows or reports the settings of Redis
// that Sentinel follows.
func TestSentinelSettings(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "replica-announced no", "replica-priority 10", "replica-announce-port 7", "replica-serve-stale-data no")
	m, _ := g.awaitMaster(0)
	g.await("the settings are published", func(v failover.View) bool {
		n := v.Nodes[0]
		return n.Unannounced && strings.Contains(n.Stat.Warning, "--priority") && strings.Contains(n.Stat.Warning, "--announce")
	})
	m.redis.Do("CONFIG", "SET", "replica-announced", "yes", "replica-priority", "0", "replica-announce-port", m.redis.Port)
	g.await("their changes are published", func(v failover.View) bool {
		n := v.Nodes[0]
		return !n.Unannounced && n.Priority == 0 && n.Stat.Warning == ""
	})
}

func TestRenamedCommands(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"CONFIG", "REPLICAOF", "CLIENT"} {
		s := redistest.Start(t, "rename-command "+name+" secret")
		if got := describeMissingRights(t.Context(), replica.Target{Addr: s.Addr}); !strings.Contains(got, name+"; remove rename-command") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
