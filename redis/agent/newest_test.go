package agent

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
)

// awaitStuck waits until the given nodes have bid in an election, and checks that
// it has no winner, however long it lasts.
func (g *group) awaitStuck(after int64, nodes ...*node) {
	g.t.Helper()
	v := g.await("all bids are there", func(v failover.View) bool {
		return v.Epoch > after && (v.Register.State != failover.Electing || len(v.Bids) == len(nodes))
	})
	if c := policy.Elect(&v, time.Hour, time.Hour); v.Register.State != failover.Electing || c.Winner != nil {
		g.t.Fatalf("%s %s, winner %+v", v.Register.State, v.Register.Node, c.Winner)
	}
}

// TestOnlyCopyIsAway checks that no empty server becomes the master while the only
// server with data is missing, even after restart_wait_ms.
func TestOnlyCopyIsAway(t *testing.T) {
	t.Parallel()
	const keys = 20
	g := newGroupWith(t, 3, func(c *failover.Conf) { c.RestartWaitMs = 1 }, func(n *node) {
		if n.name != "n1" {
			return
		}
		n.redis.Master()
		for i := range keys {
			n.redis.Do("SET", fmt.Sprint("k", i), "1")
		}
		n.redis.Save()
		n.redis.Do("CONFIG", "SET", "rdb-key-save-delay", "1000000") // a copy takes 20 s
	})
	v := g.await("n1 is the master", func(v failover.View) bool { return v.Register.State == failover.Running })
	n1 := g.node("n1")
	n1.redis.Kill()
	n1.stop()
	g.awaitStuck(v.Epoch, g.others(n1)...)
	n1.redis.Run()
	n1.start()
	// Its file is from before the group, so nothing shows how old it is.
	g.awaitStuck(v.Epoch, g.nodes...)
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbPromote, AcceptLoss: true}); err != nil {
		t.Fatal(err)
	}
	if m, _ := g.awaitMaster(v.Epoch); m != n1 || m.redis.Do("EXISTS", "k0") != "1" {
		t.Errorf("%s is the master, with %s keys", m.name, m.redis.Do("DBSIZE"))
	}
}

// TestOldFile checks that a server with an old RDB file does not become the master
// after a power cut, and that a server with a recent one does.
func TestOldFile(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.RestartWaitMs, c.MaxLagS = 1, 3 }, savePoint)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	old := g.others(m)[0]
	old.redis.Save()
	old.redis.Kill()
	m.redis.Do("SET", "new", "1")
	g.awaitFloor(m)
	m.redis.Save()
	if m := g.restartAfter(old, m, v.Epoch); m.redis.Do("EXISTS", "new") != "1" {
		t.Errorf("%s is the master with old data", m.name)
	}
}

// TestCacheRestart checks that a cache starts empty after a power cut, although a
// replica has a recent file.
func TestCacheRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, func(c *failover.Conf) { c.RestartWaitMs, c.MaxLagS = 0, 0 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Save()
	if next := g.restartAfter(o, m, v.Epoch); next.redis.Do("EXISTS", "ready") != "0" {
		t.Errorf("%s is the master with the keys of its file", next.name)
	}
}

// restartAfter kills all servers. It starts first, checks that this server is not
// elected, and then starts the old master m. It returns the new master.
func (g *group) restartAfter(first, m *node, epoch int64) *node {
	g.t.Helper()
	g.killAll(m)
	first.redis.Run()
	g.awaitStuck(epoch, first)
	m.redis.Run()
	next, _ := g.awaitMaster(epoch)
	return next
}

// awaitFloor waits until the agent of n knows that the next master needs all data that
// the master has now.
func (g *group) awaitFloor(n *node) {
	g.t.Helper()
	m := g.node(g.f.View().Register.Node)
	at, err := strconv.ParseInt(m.redis.Info("master_repl_offset"), 10, 64)
	if err != nil {
		g.t.Fatal(err)
	}
	// The offset may end in a ping, which the floor passes only with a later write.
	m.redis.Do("SET", "probe", "x")
	n.until("the floor has risen", func() bool {
		if n != m {
			return position.Load[failover.Position](openRecords(n.cfg.Dir), floorFile).Offset >= at
		}
		v := g.f.View()
		its, _ := v.Node(m.name)
		return its.Floor.Offset >= at
	})
}

// breakReplication disconnects the replicas of m for good.
func (g *group) breakReplication(m *node) {
	for _, o := range g.others(m) {
		o.redis.Do("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
		o.redis.Do("CLIENT", "KILL", "TYPE", "master")
	}
}

// TestOrderlyStop checks that a master that stops without a fit replica is not replaced,
// however recently replication broke. It continues with its append-only file, and no
// server saves a copy.
func TestOrderlyStop(t *testing.T) {
	t.Parallel()
	for _, agentFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("agent first ", agentFirst), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 2, func(c *failover.Conf) { c.MaxLagS = 0 }, "appendonly yes")
			m, v := g.awaitMaster(0)
			g.awaitReady(m)
			o := g.others(m)[0]
			g.breakReplication(m)
			m.redis.Do("SET", "new", "1")
			if agentFirst {
				m.stop()
			}
			m.redis.Signal(syscall.SIGTERM)
			<-m.redis.Ended()
			g.await("an operator is asked", func(v failover.View) bool {
				n, _ := v.Node(o.name)
				return strings.Contains(n.Stat.Note, "max_lag_s")
			})
			o.redis.Do("CONFIG", "SET", "masteruser", "", "masterauth", "")
			m.redis.Run()
			if agentFirst {
				m.start()
			}
			if next, _ := g.awaitMaster(v.Epoch); next.redis.Do("EXISTS", "new") != "1" {
				t.Errorf("%s is the master with old data", next.name)
			}
			g.checkNoLoss(m)
		})
	}
}

// overtakenStore delays the write with which node completes a switch, until the target's
// agent has completed it.
type overtakenStore struct {
	session.Store
	node *node
}

func (s *overtakenStore) Txn(ctx context.Context, txn client.Txn) (int64, error) {
	if !strings.HasSuffix(txn.Message, ": promoted") {
		return s.Store.Txn(ctx, txn)
	}
	_, err := s.node.agent.f.Wait(ctx, func(v failover.View) bool {
		return v.Register.State != failover.Switching || v.Register.Node != s.node.name
	})
	if err != nil {
		return 0, err
	}
	return s.Store.Txn(ctx, txn)
}

// TestLosslessRestart checks that a master with an append-only file returns from a
// restart without a report of a loss.
func TestLosslessRestart(t *testing.T) {
	t.Parallel()
	t.Run("the master completes the switch", func(t *testing.T) { testLosslessRestart(t, nil) })
	t.Run("the target completes the switch", func(t *testing.T) {
		testLosslessRestart(t, func(n *node) { n.cfg.Store = &overtakenStore{Store: n.st, node: n} })
	})
}

func testLosslessRestart(t *testing.T, with func(*node)) {
	g := newGroupWith(t, 2, nil, with, "appendonly yes")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Signal(syscall.SIGTERM)
	<-m.redis.Ended()
	m.redis.Run()
	next, _ := g.awaitMaster(v.Epoch)
	g.checkNoLoss(next)
}

// checkNoLoss waits until all servers follow m, and checks that none had to save data.
func (g *group) checkNoLoss(m *node) {
	g.t.Helper()
	g.awaitReplicas(m)
	for _, n := range g.nodes {
		if files, _ := filepath.Glob(filepath.Join(n.cfg.Dir, "*-g-*")); len(files) > 0 {
			g.t.Errorf("%s saved %v", n.name, files)
		}
	}
}
