package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// TestCutOff checks the health of a group, and the decision of its master a, when b and c
// report that they can't reach a.
func TestCutOff(t *testing.T) {
	promote := &Cmd{Verb: VerbPromote, AcceptLoss: true, To: "b", Epoch: 7}
	for _, tt := range []struct {
		name    string
		change  func(v *View)
		serving bool
		kind    Kind
		why     string
	}{
		{"both report it", func(*View) {}, false, WriteRegister, "can't reach"},
		{"one reaches it", func(v *View) { v.Nodes[1].Stat.NoMaster = false }, true, Idle, ""},
		{"an old report", func(v *View) { v.Nodes[1].Stat.Epoch = 6 }, true, Idle, ""},
		{"a slow command", func(v *View) { v.Nodes[0].Stat.Slow = true }, true, Idle, ""},
		{"one agent is dead", func(v *View) { v.Nodes[2].Alive = false }, false, Idle, "no majority"},
		{"paused", func(v *View) { v.Conf.Paused = true }, false, Idle, "paused"},
		{"below the floor", func(v *View) { v.Nodes[0].Held = Held{ReplID: "r", Offset: 71} }, false, Idle, "promote b"},
		{"an operator promotes", func(v *View) { v.Cmd = promote }, false, WriteRegister, "promote"},
		{"the previous master was cut off too", func(v *View) {
			v.Register.Why = unreachable
			v.Register.ReplID2 = "q"
			v.Register.StartOffset = 70
			v.Nodes[1].Stat.ReplID = "q"
			v.Nodes[2].Stat.ReplID = "q"
		}, false, Idle, "has not helped"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := Situation{Name: "a", Session: "sa", Valid: true, SinceAuto: time.Hour}
			s.Own = Own{Up: true, Master: true, GateOpen: true, ReplID: "r"}
			s.View = View{Epoch: 7, Conf: DefaultConf(), MasterAlive: true, Fresh: true}
			s.View.Register = Register{State: Running, Node: "a", Session: "sa", ReplID: "r"}
			for _, name := range []string{"a", "b", "c"} {
				n := NodeView{Node: Node{Name: name, Session: "s" + name, Priority: 100}, Alive: true}
				n.Stat = Stat{Role: RoleReplica, Whole: true, ReplID: "r", Offset: 70, Epoch: 7, NoMaster: true}
				s.View.Nodes = append(s.View.Nodes, n)
			}
			tt.change(&s.View)
			if ok, why := s.View.Serving(); ok != tt.serving {
				t.Errorf("Serving() = %t, %q; want %t", ok, why, tt.serving)
			}
			if act := Decide(s); act.Kind != tt.kind || !strings.Contains(act.Why, tt.why) {
				t.Errorf("Decide() = %s, %q; want %s, %q", act.Kind, act.Why, tt.kind, tt.why)
			}
		})
	}
}

func TestCanFailOver(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(v *View, b *Stat)
		why    string
	}{
		{"healthy", func(*View, *Stat) {}, ""},
		{"paused", func(v *View, _ *Stat) { v.Conf.Paused = true }, "paused"},
		{"a stale view", func(v *View, _ *Stat) { v.Fresh = false }, "the store"},
		{"only promises", func(v *View, _ *Stat) { v.Promised = true }, "the store"},
		{"no link", func(_ *View, b *Stat) { b.Link = "down" }, "its link"},
		{"too old", func(_ *View, b *Stat) { b.LagMs = 16_000 }, "max_lag_s"},
		{"old without a limit", func(v *View, _ *Stat) { v.Conf.MaxLagS = 0 }, ""},
		{"an idle master", func(_ *View, b *Stat) { b.LagMs, b.MasterOffset = 16_000, 0 }, ""},
		{"too many bytes", func(v *View, _ *Stat) { v.Conf.MaxLagBytes = 9 }, "max_lag_bytes"},
	} {
		v := View{Conf: DefaultConf(), Fresh: true, Register: Register{State: Running, Node: "a"}}
		v.Nodes = []NodeView{
			{Node: Node{Name: "a", Priority: 100}, Alive: true, Stat: Stat{Role: RoleMaster}},
			{Node: Node{Name: "b", Priority: 100}, Alive: true, Stat: Stat{Role: RoleReplica, Link: "up", Offset: 60, MasterOffset: 70, LagMs: 500}},
		}
		tt.change(&v, &v.Nodes[1].Stat)
		if ok, why := CanFailOver(&v); ok != (tt.why == "") || !strings.Contains(why, tt.why) {
			t.Errorf("%s: %t, %q; want %q", tt.name, ok, why, tt.why)
		}
	}
}
