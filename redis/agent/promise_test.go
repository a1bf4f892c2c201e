package agent

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/policy"
)

func newFailsafeGroup(t *testing.T, nodes int) *group {
	t.Helper()
	return newGroupWith(t, nodes, func(c *failover.Conf) {
		c.TTLms = 8000
		c.Failsafe = true
		c.MaxLagS = 3
	}, func(n *node) {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		n.cfg.Web = lis.Addr().String()
		n.started = func(a *Agent) {
			s := &http.Server{Handler: Promises(func(string) *Agent { return a })}
			go s.Serve(lis) // ends with Close
			t.Cleanup(func() { s.Close() })
		}
	})
}

// TestFloorWithoutStore checks that writes during an outage of the store are protected
// too, even if the replica's agent is restarted.
func TestFloorWithoutStore(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	g := newFailsafeGroup(t, 2)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	g.breakReplication(m)
	m.st.Cut()
	o.st.Cut()
	m.redis.Do("SET", "new", "1")
	g.awaitFloor(o)
	m.redis.Kill()
	o.stop()
	o.st.Heal()
	o.start()
	g.awaitStuck(v.Epoch, o)
	m.st.Heal()
}

// TestFailsafe checks that a failsafe master accepts writes during an outage of the
// store while all other agents respond, and rejects them when one agent does not.
func TestFailsafe(t *testing.T) {
	t.Parallel()
	g := newFailsafeGroup(t, 3)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	for _, n := range g.nodes {
		n.st.Cut()
	}
	// The session becomes invalid when another client could end it.
	m.until("its session is not valid", func() bool {
		_, valid := m.agent.tracker.current()
		return !valid
	})
	// On a busy machine a promise may arrive late, which closes the gate for a
	// while.
	taken := 0
	m.until("writes continue", func() bool {
		_, err := m.redis.Try("SET", "a", "1")
		if _, valid := m.agent.tracker.current(); err == nil && !valid {
			taken++
		}
		return taken >= 100
	})
	m.until("its view is fresh, but promises no failover", func() bool {
		v := m.agent.View()
		_, why := policy.CanFailOver(&v)
		return v.Fresh && strings.Contains(why, "the store")
	})
	// Writes stop if one of the other agents does not promise.
	g.others(m)[0].stop()
	m.until("writes are rejected", func() bool {
		_, err := m.redis.Try("SET", "a", "2")
		return err != nil
	})
	for _, n := range g.nodes {
		n.st.Heal()
	}
	g.awaitMaster(v.Epoch - 1)
}

// TestFailsafeFailover checks that a failsafe group fails over while one node is
// away. Promises must neither delay the election nor require more bids. It also
// checks that the master warns if the other agents can't promise.
func TestFailsafeFailover(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.Failsafe = true })
	m, v := g.awaitMaster(0)
	g.awaitReplicas(m)
	g.await("the master names the nodes that may replace it", func(v failover.View) bool {
		n, _ := v.Node(m.name)
		return n.Electors == "n1 n2 n3"
	})
	g.await("there is a warning", func(v failover.View) bool {
		n, _ := v.Node(m.name)
		return n.Stat.NoFailsafe && strings.Contains(n.Stat.Warning, "neither --web nor --sentinel")
	})
	away := g.others(m)[0]
	away.stop()
	away.redis.Kill()
	m.redis.Kill()
	if next, _ := g.awaitMaster(v.Epoch); next == m || next == away {
		t.Errorf("%s is the master", next.name)
	}
}
