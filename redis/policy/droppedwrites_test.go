package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// withDroppedWrites returns the situation of the master a, of whose replicas b and c the named ones
// have dropped writes. Otherwise b would be its successor.
func withDroppedWrites(names string) Situation {
	s := Situation{Name: "a", Session: "sa", SessionValid: true, SinceAutoFailover: time.Hour}
	s.Local = RedisState{Up: true, Master: true, RunID: "ra", ReplID: "r", GateOpen: true}
	s.View = View{Epoch: 7, Conf: NewConf(3), HasConf: true, MasterAlive: true, Fresh: true,
		Register: Register{State: Running, Node: "a", Session: "sa", RunID: "ra", ReplID: "r"}}
	for _, name := range []string{"a", "b", "c"} {
		n := NodeView{Name: name, Session: "s" + name, Priority: 100, Alive: true}
		n.Stat = Stat{Role: RoleReplica, Link: "up", CopyComplete: true, ReplID: "r"}
		if strings.Contains(names, name) {
			n.Stat.DroppedWrites = "dropped"
			n.Stat.Note = "dropped"
		}
		s.View.Nodes = append(s.View.Nodes, n)
	}
	s.View.Nodes[0].Stat.Role = RoleMaster
	return s
}

func TestSuccessorWithDroppedWrites(t *testing.T) {
	ask := func(s *Situation) { s.View.Cmd = &Cmd{Verb: VerbSwitch, Epoch: 7} }
	leave := func(s *Situation) { s.AgentStopping = true }
	end := func(s *Situation) { s.Local.ShuttingDown = true }
	deny := func(s *Situation) { s.Local.DiskError, s.Local.GateOpen = "MISCONF", false }
	for _, tt := range []struct {
		name, dropped string
		change        func(*Situation)
		want          string
	}{
		{"switch", "b", ask, "c"},
		{"switch without a complete one", "bc", ask, ""},
		{"the agent stops", "b", leave, "c"},
		{"it stops without a complete one", "bc", leave, "b"},
		{"a shutdown", "b", end, "c"},
		{"a shutdown without a complete one", "bc", end, "b"},
		{"a full disk without a complete one", "bc", deny, "b"},
		{"another note", "bc", func(s *Situation) { leave(s); s.View.Nodes[1].Stat.Note = "disk full" }, "c"},
		{"sync", "bc", func(s *Situation) { leave(s); s.View.Conf.Sync = 1 }, ""},
	} {
		s := withDroppedWrites(tt.dropped)
		tt.change(&s)
		act := Decide(s)
		if act.Next.To != tt.want {
			t.Errorf("%s: %s to %q, want %q", tt.name, act.Kind, act.Next.To, tt.want)
		}
		if tt.want == "" {
			continue
		}
		s.View.Register = act.Next
		if act := Decide(s); act.Kind != HandOver {
			t.Errorf("%s: then %s: %s", tt.name, act.Kind, act.Why)
		}
		if lost := s.HandedOver(s.Local).Hist.Lost; (len(lost) > 0) != strings.Contains(tt.dropped, tt.want) {
			t.Errorf("%s: the history has the losses %v", tt.name, lost)
		}
	}
}

func TestTargetDropsWritesDuringASwitch(t *testing.T) {
	for dropped, cause := range map[string]Cause{"bc": CauseSwitch, "b": ""} {
		s := withDroppedWrites(dropped)
		s.View.Register = s.switchTo("b", "").withCause(cause).Next
		if act := Decide(s); act.Next.State != Running {
			t.Errorf("cause %q: %s", cause, act.Kind)
		}
	}
}

func TestCanFailOverDespiteDroppedWrites(t *testing.T) {
	s := withDroppedWrites("bc")
	if ok, why := CanFailOver(&s.View); !ok {
		t.Error(why)
	}
	s = withDroppedWrites("b")
	if c := s.predictElection(); c.Winner == nil || c.Winner.Node != "c" {
		t.Errorf("the prediction is %+v", c)
	}
	s.View.Conf.Sync = 1
	if ok, _ := CanFailOver(&s.View); ok {
		t.Error("a replica with dropped writes counts for sync")
	}
}

func TestOnlyBidHasDroppedWrites(t *testing.T) {
	s := withDroppedWrites("b")
	v := &s.View
	v.Register = s.startElection("", true).Next
	v.Bids = []Bid{{Node: "b", Session: "sb", ReplID: "r", DataInMemory: true, Keys: 3, DroppedWrites: true}}
	if c := Elect(v, v.Conf.Bid(), v.Conf.Bid()); c.Winner != nil {
		t.Error("it did not wait for the complete replica")
	}
	v.Conf.Sync = 1
	const want = "b has 3 keys and has dropped writes; compare their data"
	if c := Elect(v, time.Hour, time.Hour); !strings.Contains(c.Why, want) {
		t.Errorf("the advice is %q, want %q", c.Why, want)
	}
}

// The master a has stepped down, and wins again unless the election ends while it abstains.
func TestDroppedWritesAfterAStepDown(t *testing.T) {
	bid := func(name string, dropped bool) Bid {
		return Bid{Node: name, Session: "s" + name, ReplID: "r", Priority: 100, DataInMemory: true, Keys: 3, DroppedWrites: dropped}
	}
	for _, tt := range []struct {
		name  string
		bids  []Bid
		waits bool
		want  string
	}{
		{"c is complete", []Bid{bid("b", true), bid("c", false)}, false, "c"},
		{"neither is complete", []Bid{bid("b", true), bid("c", true)}, false, "b"},
		{"c does not bid", []Bid{bid("b", true)}, true, "b"},
	} {
		s := withDroppedWrites("b")
		v := &s.View
		v.Conf.TTLms = 5000
		v.Register = s.stepDown().Next
		v.Bids = tt.bids
		wait := Elect(v, v.Conf.Bid(), v.Conf.Bid()).Wait
		s.SinceEpoch = v.Conf.Bid() + wait
		c := Elect(v, s.SinceEpoch, s.SinceEpoch)
		if (wait > 0) != tt.waits || !s.abstains() || c.Winner == nil || c.Winner.Node != tt.want {
			t.Errorf("%s: after %v, the result is %+v", tt.name, s.SinceEpoch, c)
		}
	}
}
