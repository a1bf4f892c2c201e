package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/policy"
)

// switchOff stops the agent and then Redis, as the shutdown of a host does.
func (n *node) switchOff() {
	n.stop()
	n.awaitExpiration()
	n.shutDown()
}

// addExpiringKeys sets keys that expire one by one, for half a minute.
func (n *node) addExpiringKeys() {
	n.redis.Do("EVAL", "for i = 1, 600 do redis.call('SET', 'session' .. i, 1, 'PX', 50 * i) end return 1", 0)
}

// awaitExpiration waits until one more of these keys has expired, if n is a master that has any.
func (n *node) awaitExpiration() {
	before := n.redis.Info("expired_keys")
	n.until("a key has expired", func() bool {
		left := n.redis.Do("EVAL", "local n = 0 for i = 1, 600 do n = n + redis.call('EXISTS', 'session' .. i) end return n", 0)
		return left == "0" || n.redis.Info("role") != "master" || n.redis.Info("expired_keys") != before
	})
}

func (n *node) switchOn() {
	n.st = n.g.store.Client()
	n.cfg.Store = n.st
	n.redis.Run()
	n.start()
}

func (n *node) savedFiles() []string {
	files, _ := filepath.Glob(filepath.Join(n.cfg.Dir, "*-g-*"))
	return files
}

// awaitRecords waits for a master after an epoch, and until all append-only files are known
// to have its history.
func (g *group) awaitRecords(after int64) (*node, failover.View) {
	g.t.Helper()
	m, v := g.awaitMaster(after)
	g.awaitReady(m)
	g.spread(m, fmt.Sprint("epoch", v.Epoch))
	for _, n := range g.nodes {
		n.until("its agent knows the append-only file", func() bool {
			p := n.record()
			return p.ReplID == v.Register.ReplID && !p.FileIsOutdated
		})
	}
	return m, v
}

func (g *group) checkNothingSaved() {
	g.t.Helper()
	for _, n := range g.nodes {
		if files := n.savedFiles(); len(files) > 0 {
			g.t.Fatalf("%s has saved %q, want nothing: %+v", n.name, files, g.f.View().History)
		}
	}
}

// shutdowns are orderly ways to stop a group with the master m.
var shutdowns = []struct {
	name string
	stop func(g *group, m *node)
}{
	{"replicas first", func(g *group, m *node) {
		for _, n := range append(g.others(m), m) {
			n.switchOff()
		}
	}},
	{"all at once", func(g *group, _ *node) {
		var wg sync.WaitGroup
		for _, n := range g.nodes {
			wg.Go(n.switchOff)
		}
		wg.Wait()
	}},
	{"the store before the master", func(g *group, m *node) {
		for _, n := range g.others(m) {
			n.switchOff()
		}
		m.redis.Do("DEL", "probe") // the replicas now have more keys
		m.st.Cut()
		m.switchOff()
	}},
	{"the master first", func(g *group, m *node) {
		for _, n := range append([]*node{m}, g.others(m)...) {
			n.switchOff()
		}
	}},
	{"Redis before its agent", func(g *group, m *node) {
		for _, n := range append(g.others(m), m) {
			n.shutDown()
			n.stop()
		}
	}},
}

func TestNightlyShutdowns(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil, "appendonly yes")
	m, v := g.awaitRecords(0)
	nights := 2
	if need.AtLeast(need.Long) {
		nights = 30
	}
	for night := range nights {
		shutdown := shutdowns[night%len(shutdowns)]
		t.Logf("night %d: %s", night+1, shutdown.name)
		m.redis.Do("INCR", "days")
		m.addExpiringKeys()
		shutdown.stop(g, m)
		for _, n := range g.nodes {
			n.switchOn()
		}
		m, v = g.awaitRecords(v.Epoch)
		g.checkNothingSaved()
		if got := m.redis.Do("GET", "days"); got != fmt.Sprint(night+1) {
			t.Fatalf("GET days = %s, want %d", got, night+1)
		}
	}
}

// TestMaintenanceDuringSwitch checks that a replica that misses a switch saves its data only
// if it has accepted writes itself.
func TestMaintenanceDuringSwitch(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4, nil, "appendonly yes")
	m, v := g.awaitRecords(0)
	plain, promoted := g.others(m)[0], g.others(m)[1]
	plain.switchOff()

	promoted.stop()
	promoted.redis.Do("CONFIG", "SET", "min-replicas-to-write", 0)
	promoted.until("it accepts a write before an agent fences it", func() bool {
		promoted.redis.Master()
		_, err := promoted.redis.Try("SET", "own", "1")
		return err == nil
	})
	promoted.until("it is fenced", func() bool { return promoted.redis.Info("role") == "slave" })
	promoted.cfg.Step = func(policy.Action) error { return errors.New("the host shuts down") }
	promoted.start()
	promoted.until("its agent has exited", func() bool { return len(promoted.ended) > 0 })
	promoted.switchOff()
	promoted.cfg.Step = nil

	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: g.others(m)[2].name}); err != nil {
		t.Fatal(err)
	}
	m, _ = g.awaitMaster(v.Epoch)
	plain.switchOn()
	promoted.switchOn()
	g.awaitReplicas(m)
	if files := plain.savedFiles(); len(files) != 0 {
		t.Errorf("the replica has saved %q, want nothing", files)
	}
	if files := promoted.savedFiles(); len(files) != 1 {
		t.Errorf("the promoted server has saved %q, want one copy", files)
	}
}

// TestPromotionByHandWithoutAgent follows the manual's steps for a lost master. The promoted server
// restarts before its agent has seen it, and returns after the others.
func TestPromotionByHandWithoutAgent(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil, "appendonly yes")
	m, v := g.awaitRecords(0)
	plain, promoted := g.others(m)[0], g.others(m)[1]
	plain.switchOff()
	promoted.stop()
	m.switchOff()

	if err := os.Remove(filepath.Join(promoted.cfg.Dir, "redis.json")); err != nil {
		t.Fatal(err)
	}
	promoted.redis.Master()
	promoted.redis.Do("CONFIG", "SET", "min-replicas-to-write", 0)
	promoted.redis.Do("SET", "own", "1")
	if in := parseInfo(promoted.redis.Do("INFO")); !in.ungated() {
		t.Errorf("the promoted server counts as gated: %v", in)
	}
	promoted.shutDown()

	m.switchOn()
	plain.switchOn()
	m, _ = g.awaitMaster(v.Epoch)
	promoted.switchOn()
	g.awaitReplicas(m)
	if files := promoted.savedFiles(); len(files) != 1 {
		t.Errorf("the promoted server has saved %q, want one copy", files)
	}
}

// TestShutdownDuringSwitch stops both servers after the master has become a replica, and before
// its successor is promoted.
func TestShutdownDuringSwitch(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 2, nil, func(n *node) {
		n.cfg.Step = func(act policy.Action) error {
			if strings.Contains(act.Why, "was not completed") {
				return errors.New("the host shuts down")
			}
			return nil
		}
	}, "appendonly yes")
	m, v := g.awaitRecords(0)
	next := g.others(m)[0]
	next.redis.Do("ACL", "SETUSER", "default", "-replicaof", "-psync", "-sync")
	m.switchOff()
	next.shutDown()
	next.stop()
	m.switchOn()
	next.switchOn()
	g.awaitRecords(v.Epoch)
	g.checkNothingSaved()
}
