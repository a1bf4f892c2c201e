package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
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
	other := redistest.Start(t)
	ours := ownerMark{"c", old.Instance, "g"}.String()
	for _, tt := range []struct {
		name, mark string
		follow     *redistest.Server
		want       bool
	}{
		{"a master with another history", ours, nil, false},
		{"a master with a copy of the data", "", next.redis, false},
		{"the master of another group", ownerMark{"c", old.Instance, "h"}.String(), next.redis, false},
		{"the old master", ours, next.redis, true},
	} {
		other.Do("CONFIG", "SET", markSetting, tt.mark)
		if tt.follow != nil {
			other.Follow(tt.follow)
			if isOldMaster(t.Context(), next, other, &old) {
				t.Error("a replica counts as the old master")
			}
			other.Master()
		}
		if got := isOldMaster(t.Context(), next, other, &old); got != tt.want {
			t.Errorf("%s counts as the old master: %t, want %t", tt.name, got, tt.want)
		}
	}
	earlier := old
	earlier.Rev--
	if isOldMaster(t.Context(), next, other, &earlier) {
		t.Error("an agent would demote a master whose agent has registered since")
	}
	next.st.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), lagLimit)
	defer cancel()
	if isOldMaster(ctx, next, other, &old) {
		t.Error("an agent without the store would demote a master")
	}
	next.st.Heal()

	// An attempt to save the writes fails after it has promoted the server.
	m.cfg.Step = func(act policy.Action) error {
		if act.Kind == policy.SaveUniqueData && !m.agent.state.local.Master {
			m.redis.Try("REPLICAOF", "NO", "ONE")
			m.agent.state.reread(t.Context(), &v)
		}
		return nil
	}
	m.start()
	g.awaitReplicas(next)
	lost, err := os.ReadFile(filepath.Join(m.cfg.Dir, SavedCommandsFile("g", v.Register.Election)))
	if !strings.Contains(string(lost), "only") {
		t.Errorf("the saved writes are %q, %v; want the last write of the old master", lost, err)
	}
}

func TestAbandoned(t *testing.T) {
	for name, change := range map[string]func(*failover.View){
		"":                        func(*failover.View) {},
		"its agent runs":          func(v *failover.View) { v.Nodes[0].Alive = true },
		"it is the master":        func(v *failover.View) { v.Register.Addr = "a:1" },
		"the master has no agent": func(v *failover.View) { v.MasterAlive = false },
		"the group is paused":     func(v *failover.View) { v.Conf.Paused = true },
		"there is a switch":       func(v *failover.View) { v.Register.State = failover.Switching },
		"the store was restored": func(v *failover.View) {
			v.Epoch = 1 << 50
			v.Register.ReplID = "r"
			v.History = []failover.Hist{{Rev: v.Epoch, Epoch: 1}}
		},
	} {
		v := failover.View{
			Register: failover.Register{State: failover.Running, Addr: "b:1"}, MasterAlive: true,
			Nodes: []failover.NodeView{{Name: "a", Addr: "a:1"}},
		}
		change(&v)
		if got := abandoned(&v, "a"); got != (name == "") {
			t.Errorf("%q: abandoned = %t", name, got)
		}
	}
}

// isOldMaster reports whether the agent of by keeps clients away from r as the server of n.
func isOldMaster(ctx context.Context, by *node, r *redistest.Server, n *failover.NodeView) bool {
	moved := *n
	moved.Addr = r.Addr
	return by.agent.fencer.fence(ctx, &moved)
}
