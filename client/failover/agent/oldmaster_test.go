package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/redistest"
)

// TestOldMasterWithoutAgent checks that the other agents demote a master whose agent is gone,
// but no other server at its address. It keeps the writes that only it has, and its own agent
// saves them when it returns.
func TestOldMasterWithoutAgent(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	next := g.others(m)[0]
	g.setConf(func(c *failover.Conf) { c.Paused = true })
	m.until("it is paused", func() bool { return m.agent.f.View().Conf.Paused })
	if err := next.stop(); err != nil {
		t.Fatal(err)
	}
	next.redis.Do("REPLICAOF", fenceHost, fencePort)
	m.redis.Do("SET", "only", "here")
	if err := m.stop(); err != nil {
		t.Fatal(err)
	}
	next.start()
	g.setConf(func(c *failover.Conf) { c.Paused = false })
	g.await("there is an election", func(v failover.View) bool { return len(v.Bids) > 0 && v.Register.State == failover.Electing })
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbPromote, To: next.name, AcceptLoss: true}); err != nil {
		t.Fatal(err)
	}
	_, v = g.awaitMaster(v.Epoch)
	m.until("it is fenced", func() bool { return m.redis.Info("master_port") == fencePort })
	if got := m.redis.Do("GET", "only"); got != "here" {
		t.Errorf("the old master has %q, want its last write", got)
	}

	old, _ := v.Node(m.name)
	stranger := redistest.Start(t)
	if isOldMaster(t.Context(), next, stranger, &old) {
		t.Error("a server with another history counts as the old master")
	}
	adopted := redistest.Start(t, markSetting+" "+mark{"c", "i", "other"}.String())
	adopted.Follow(next.redis)
	adopted.Master()
	if isOldMaster(t.Context(), next, adopted, &old) {
		t.Error("the master of another group counts as the old master")
	}
	adopted.Do("CONFIG", "SET", markSetting, "")
	if !isOldMaster(t.Context(), next, adopted, &old) {
		t.Error("a master with the group's history and no mark does not count as the old master")
	}

	m.start()
	g.awaitReplicas(next)
	lost, err := os.ReadFile(filepath.Join(m.cfg.Dir, LostFile("g", v.Register.Election)))
	if !strings.Contains(string(lost), "only") {
		t.Errorf("the saved writes are %q, %v; want the last write of the old master", lost, err)
	}
	next.st.Cut()
	defer next.st.Heal()
	ctx, cancel := context.WithTimeout(t.Context(), lagLimit)
	defer cancel()
	if isOldMaster(ctx, next, adopted, &old) {
		t.Error("an agent without the store would demote a master")
	}
}

// isOldMaster reports whether the agent of by would demote r as the server of n.
func isOldMaster(ctx context.Context, by *node, r *redistest.Server, n *failover.NodeView) bool {
	s := by.agent.redis.at(r.Addr)
	defer s.close()
	in, err := s.info(ctx, "replication")
	return err == nil && by.agent.old.isOldMaster(ctx, s, n, new(in.own()))
}
