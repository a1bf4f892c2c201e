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
		kind    ActionKind
		why     string
	}{
		{"both report it", func(*View) {}, false, WriteRegister, "can't reach"},
		{"one reaches it", func(v *View) { v.Nodes[1].Stat.NoMaster = false }, true, Idle, ""},
		{"an old report", func(v *View) { v.Nodes[1].Stat.Epoch = 6 }, true, Idle, ""},
		{"a slow command", func(v *View) { v.Nodes[0].Stat.Slow = true }, true, Idle, ""},
		{"one agent is dead", func(v *View) { v.Nodes[2].Alive = false }, false, Idle, "no majority"},
		{"paused", func(v *View) { v.Conf.Paused = true }, false, Idle, "paused"},
		{"below the floor", func(v *View) { v.Nodes[0].Floor = Position{ReplID: "r", Offset: 71} }, false, Idle, "promote b"},
		{"an operator promotes", func(v *View) { v.Cmd = promote }, false, WriteRegister, "promote"},
		{"the previous master was cut off too", func(v *View) {
			v.Register.Cause = CauseCutOff
			v.Register.ReplID2 = "q"
			v.Register.StartOffset = 70
			v.Nodes[1].Stat.ReplID = "q"
			v.Nodes[2].Stat.ReplID = "q"
		}, false, Idle, "has not helped"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := masterWith(Stat{NoMaster: true})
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

// masterWith returns the situation of the master a in a group of three. Its replicas are whole, and
// report the silence of a as in stat.
func masterWith(stat Stat) Situation {
	s := Situation{Name: "a", Session: "sa", SessionValid: true, SessionValidFor: time.Hour, SinceAutoFailover: time.Hour}
	s.Local = RedisState{Up: true, Master: true, GateOpen: true, ReplID: "r"}
	s.View = View{Epoch: 7, Conf: NewConf(3), MasterAlive: true, Fresh: true}
	s.View.Register = Register{State: Running, Node: "a", Session: "sa", ReplID: "r"}
	for _, name := range []string{"a", "b", "c"} {
		n := NodeView{Name: name, Session: "s" + name, Priority: 100, Alive: true}
		n.Stat = Stat{Role: RoleReplica, CopyComplete: true, ReplID: "r", Offset: 70, Epoch: 7, MissedMaster: stat.MissedMaster, NoMaster: stat.NoMaster}
		s.View.Nodes = append(s.View.Nodes, n)
	}
	return s
}

// TestReturningNetwork checks that no agent trusts the silence of the master just after it has found
// the store again.
func TestReturningNetwork(t *testing.T) {
	s := masterWith(Stat{NoMaster: true})
	conf := s.View.Conf
	for validFor, trusted := range map[time.Duration]bool{0: false, 2 * time.Second: false, settleTime: true} {
		s.SessionValidFor = validFor
		if act := Decide(s); (act.Kind == WriteRegister) != trusted {
			t.Errorf("after %v, the master decides %+v", validFor, act)
		}
		if got := NoMaster(conf, conf.TTL(), validFor); got != trusted {
			t.Errorf("after %v, NoMaster() = %t", validFor, got)
		}
	}
	if NoMaster(conf, conf.TTL()-1, time.Hour) {
		t.Error("the master is reported before the TTL")
	}
	// A stuttering store breaks short sessions so often that they never last for settleTime.
	if short := DefaultConf(); !NoMaster(short, time.Minute, short.TTL()/2) {
		t.Error("with a short TTL, the master is not reported")
	}
}

func TestShouldPauseWrites(t *testing.T) {
	alone, missed := Connectivity{NoReplica: true, NoStore: true}, Connectivity{NoReplica: true}
	promised := func(age time.Duration) Connectivity {
		return Connectivity{NoReplica: true, NoStore: true, Promised: true, PromiseAge: age}
	}
	unmissed := func(s *Situation) { s.View.Nodes[1].Stat.MissedMaster = false }
	for _, tt := range []struct {
		name    string
		contact Connectivity
		change  func(s *Situation)
		want    bool
	}{
		{"cut off from everything", alone, unmissed, true},
		{"the same with promises from an earlier cut", promised(2 * time.Second), unmissed, true},
		{"the same, but the agents keep promising", promised(time.Second), unmissed, false},
		{"the same in a group of two", alone, func(s *Situation) { s.View.Nodes, s.View.Conf.Nodes = s.View.Nodes[:2], 2 }, true},
		{"the same while paused", alone, func(s *Situation) { s.View.Conf.Paused = true }, false},
		{"the same with outdated offsets", alone, func(s *Situation) { s.View.Register.StartOffset = 71 }, true},
		{"the same without a successor", alone, func(s *Situation) { s.View.Nodes[1].Priority, s.View.Nodes[2].Stat.CopyComplete = 0, false }, false},
		{"the same in a switch", alone, func(s *Situation) { s.View.Register.State = Switching }, false},
		{"without the store alone", Connectivity{NoStore: true}, func(*Situation) {}, false},
		{"missed by its replicas", missed, func(*Situation) {}, true},
		{"the same as the network returns", missed, func(s *Situation) { s.SessionValidFor = 0 }, true},
		{"the same, but one acknowledges", Connectivity{}, func(*Situation) {}, false},
		{"the same in a slow command", missed, func(s *Situation) { s.Local.Slow = true }, false},
		{"the same soon after a failover", missed, func(s *Situation) { s.View.Conf.FlapMs, s.SinceAutoFailover = 60_000, time.Second }, false},
		{"the same in sync mode", missed, func(s *Situation) { s.View.Conf.Sync = 1 }, true},
		{"the same, but one has restarted", missed, func(s *Situation) { s.View.Conf.Sync, s.View.Nodes[1].Stat.RunID = 1, "new" }, false},
		{"missed by one", missed, unmissed, false},
		{"missed by no majority", missed, func(s *Situation) { s.View.Nodes[2].Alive = false }, false},
	} {
		s := masterWith(Stat{MissedMaster: true})
		tt.change(&s)
		if got := ShouldPauseWrites(s, tt.contact); got != tt.want {
			t.Errorf("%s: got %t", tt.name, got)
		}
		if s.View.CutOff() != nil {
			t.Errorf("%s: ShouldPauseWrites has changed the view", tt.name)
		}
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
		{"cut off for too long", func(_ *View, b *Stat) { b.LagMs, b.MasterOffset, b.NoMaster = 16_000, 0, true }, "max_lag_s"},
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
