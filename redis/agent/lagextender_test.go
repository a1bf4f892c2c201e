package agent

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// maxLag returns the server's min-replicas-max-lag.
func maxLag(t *testing.T, r *redistest.Server) string {
	return setting(t, r, lagSetting)
}

// TestSlowCommand checks that no write is rejected after slow commands. With hz 1, Redis
// counts its replicas right after each of them.
func TestSlowCommand(t *testing.T) {
	t.Parallel()
	shortLag := func(c *failover.Conf) {
		c.GateLagS = 1
		c.HangMs = 10_000
		c.TTLms = 20_000
	}
	g := newGroup(t, 1, shortLag, "enable-debug-command yes", "hz 1")
	m, _ := g.awaitMaster(0)
	m.until("the grace has begun", func() bool { return maxLag(t, m.redis) == "20" })
	for i := range 2 {
		m.redis.Do("DEBUG", "SLEEP", "2.1")
		for range 20 {
			if _, err := m.redis.Try("INCR", "n"); err != nil {
				t.Fatalf("INCR after slow command %d: %v, want no error", i+1, err)
			}
		}
	}
}

// setConf changes the settings of the group.
func (g *group) setConf(change func(*failover.Conf)) {
	g.t.Helper()
	_, err := failover.SetConf(g.t.Context(), g.store.Client(), "g", func(c *failover.Conf) error {
		change(c)
		return nil
	})
	if err != nil {
		g.t.Fatal(err)
	}
}

// TestGraceFollowsSettings checks that new settings reach a gate that is already open.
func TestGraceFollowsSettings(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(c *failover.Conf) { c.TTLms = 30_000 })
	m, _ := g.awaitMaster(0)
	for _, step := range []struct {
		change func(*failover.Conf)
		want   string
	}{
		{func(c *failover.Conf) { c.HangMs = 45_000 }, "45"},
		{func(c *failover.Conf) { c.Strict, c.GateLagS = true, 9 }, "9"},
	} {
		g.setConf(step.change)
		m.until("the lag is "+step.want, func() bool { return maxLag(t, m.redis) == step.want })
	}
	m.until("a strict group has no rounds", func() bool { return m.redis.Info("blocked_clients") == "0" })
	g.setConf(func(c *failover.Conf) { c.Strict = false })
	m.until("the grace has begun again", func() bool { return maxLag(t, m.redis) == "45" })
}

// TestGraceRests checks that new settings end the pause of an agent that may not send rounds.
func TestGraceRests(t *testing.T) {
	t.Parallel()
	g := &lagExtender{conf: failover.DefaultConf}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	g.rest(ctx, failover.NewConf(5), time.Hour)
	if ctx.Err() != nil {
		t.Error("the pause has not ended")
	}
}

// TestGraceEnds checks that Redis itself restores gate_lag_s if the agent hangs, even while
// writes are paused.
func TestGraceEnds(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t, lagSetting+" 1")
	r.Do("CLIENT", "PAUSE", 3_600_000, "WRITE")
	running, hang := context.WithCancel(t.Context())
	defer hang()
	g := &lagExtender{env: testEnv(t, replica.Target{Addr: r.Addr}), conf: failover.DefaultConf, valid: func() bool {
		if running.Err() != nil {
			<-t.Context().Done()
		}
		return true
	}}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { g.run(t.Context()) })
	r.Until("the grace has begun", func() bool { return maxLag(t, r) == "10" })
	hang()
	r.Until("the grace has ended", func() bool { return maxLag(t, r) == "1" })

	if longest, bound := graceRounds*graceRound, failover.DefaultConf().GateBound(); longest >= bound {
		t.Errorf("the pending rounds last %v, want less than %v", longest, bound)
	}
}
