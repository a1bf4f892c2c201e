package agent

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/redistest"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// maxLag returns the server's min-replicas-max-lag.
func maxLag(t *testing.T, r *redistest.Server) string {
	return r.Client().ConfigGet(t.Context(), lagSetting).Val()[lagSetting]
}

// TestSlowCommand checks that no write is rejected after slow commands. With hz 1, Redis
// counts its replicas right after each of them.
func TestSlowCommand(t *testing.T) {
	t.Parallel()
	defaults := func(c *failover.Conf) {
		c.GateLagS = 1
		c.HangMs = 10_000
	}
	g := newGroup(t, 1, defaults, "enable-debug-command yes", "hz 1")
	m, _ := g.awaitMaster(0)
	m.until("the grace has begun", func() bool { return maxLag(t, m.redis) == strconv.Itoa(graceLagS) })
	for i := range 2 {
		m.redis.Do("DEBUG", "SLEEP", "2.1")
		for range 20 {
			if _, err := m.redis.Try("INCR", "n"); err != nil {
				t.Fatalf("INCR after slow command %d: %v, want no error", i+1, err)
			}
		}
	}
}

// TestGraceEnds checks that Redis itself restores gate_lag_s if the agent hangs, even while
// writes are paused.
func TestGraceEnds(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	r.Do("CLIENT", "PAUSE", 3_600_000, "WRITE")
	running, hang := context.WithCancel(t.Context())
	defer hang()
	g := &grace{env: testEnv(t, replica.Target{Addr: r.Addr}), lagS: 1, valid: func() bool {
		if running.Err() != nil {
			<-t.Context().Done()
		}
		return true
	}}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { g.run(t.Context()) })
	r.Until("the grace has begun", func() bool { return maxLag(t, r) == strconv.Itoa(graceLagS) })
	hang()
	r.Until("the grace has ended", func() bool { return maxLag(t, r) == "1" })

	if longest, bound := graceRounds*graceRound, failover.DefaultConf().GateBound(); longest >= bound {
		t.Errorf("the pending rounds last %v, want less than %v", longest, bound)
	}
}
