package agent

import "testing"

// TestFullStore checks that one failover after another succeeds in a full store, and is
// recorded.
func TestFullStore(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.store.Limit(1)
	for _, key := range []string{"a", "b"} {
		g.spread(m, key)
		old, before := m, len(v.History)
		old.redis.Kill()
		m, v = g.awaitMaster(v.Epoch)
		if m == old || m.redis.Do("GET", key) != "1" || len(v.History) <= before {
			t.Fatalf("%s is the master after %s, with the history %+v", m.name, old.name, v.History)
		}
		old.redis.Run()
		g.awaitReplicas(m)
		g.awaitReady(m)
	}
}
