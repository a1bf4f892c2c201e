package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// TestRefusedSwitch checks that a rejected switch explains for each node why it
// can't take over.
func TestRefusedSwitch(t *testing.T) {
	node := func(name string, change func(n *NodeView)) NodeView {
		n := NodeView{Name: name, Priority: 100, Stat: Stat{Role: RoleReplica, Link: "up"}, Alive: true}
		if change != nil {
			change(&n)
		}
		return n
	}
	dead := node("b", func(n *NodeView) { n.Alive = false })
	for _, tt := range []struct {
		name, to string
		nodes    []NodeView
		want     string // "" if the switch begins
	}{
		{"fit", "", []NodeView{dead, node("c", nil)}, ""},
		{"named", "c", []NodeView{dead, node("c", nil)}, ""},
		{"dead", "b", []NodeView{dead, node("c", nil)}, "not fit to be the master: b: its agent is not running"},
		{"unknown", "d", []NodeView{dead}, "not fit to be the master: d: there is no such server"},
		{"alone", "", nil, "no other server is fit to be the master: the group has no other server"},
		{"link", "", []NodeView{dead, node("c", func(n *NodeView) { n.Stat.Link = "down" })},
			"no other server is fit to be the master: b: its agent is not running; c: its link to the master is not up yet"},
		{"role", "c", []NodeView{node("c", func(n *NodeView) { n.Stat.Role = RoleDown })}, "not fit to be the master: c: its Redis is not a replica"},
		{"priority", "c", []NodeView{node("c", func(n *NodeView) { n.Priority = 0 })}, "not fit to be the master: c: its priority is 0"},
		{"note", "c", []NodeView{node("c", func(n *NodeView) { n.Stat.Note = "save \"\"" })}, "not fit to be the master: c: save \"\""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := Situation{Name: "a", View: View{Epoch: 7, Nodes: append([]NodeView{node("a", nil)}, tt.nodes...)}}
			act, ok := s.handleCommand(&Cmd{Verb: VerbSwitch, To: tt.to, Epoch: 7})
			if !ok {
				t.Fatal("the command was ignored")
			}
			if tt.want == "" && (act.Kind != WriteRegister || act.Next.To != "c") || tt.want != "" && (act.Kind != RefuseCommand || act.Why != tt.want) {
				t.Errorf("%s %q to %q", act.Kind, act.Why, act.Next.To)
			}
		})
	}
}

// TestSwitchToOldestVersion checks that a switch without a target prefers the
// oldest version of Redis, because servers of that version can't copy from a newer
// one.
func TestSwitchToOldestVersion(t *testing.T) {
	s := Situation{Name: "a", View: View{Epoch: 7}}
	for _, n := range []Node{
		{Name: "a", Redis: "redis 7.0.1"},
		{Name: "b", Redis: "redis 8.0.0"},
		{Name: "c", Redis: "redis 7.0.2"},
		{Name: "d", Redis: "redis 8.0.0"},
	} {
		n.Priority = 100
		s.View.Nodes = append(s.View.Nodes, NodeView{Node: n, Stat: Stat{Role: RoleReplica, Link: "up"}, Alive: true})
	}
	for _, want := range []string{"c", "d"} {
		if best, why := s.successor(""); best == nil || best.Name != want {
			t.Errorf("%+v, %s; want %s", best, why, want)
		}
		s.View.Nodes[3].Priority = 200 // an operator's choice comes first
	}
}

func TestSwitchToLeastLag(t *testing.T) {
	s := Situation{Name: "a"}
	for name, missing := range map[string]int64{"b": 9000, "c": 10, "d": 500} {
		stat := Stat{Role: RoleReplica, Link: "up", Offset: 1, MasterOffset: 1 + missing}
		s.View.Nodes = append(s.View.Nodes, NodeView{Name: name, Priority: int(missing), Stat: stat, Alive: true})
	}
	if best, why := s.successor(""); best == nil || best.Name != "c" {
		t.Errorf("%+v, %s; want c", best, why)
	}
}

func TestSwitchAvoidsReplicaWithoutMaster(t *testing.T) {
	for _, stat := range []Stat{{MissedMaster: true}, {NoMaster: true}} {
		stat.Role, stat.Link = RoleReplica, "up"
		s := Situation{Name: "a"}
		s.View.Nodes = []NodeView{
			{Node: Node{Name: "b", Priority: 200}, Stat: stat, Alive: true},
			{Node: Node{Name: "c", Priority: 100}, Stat: Stat{Role: RoleReplica, Link: "up", MasterOffset: 500}, Alive: true},
		}
		if best, why := s.successor(""); best == nil || best.Name != "c" {
			t.Errorf("%+v, %s; want c", best, why)
		}
	}
}

// runningGroup returns the situation of a node in a group whose master is a.
func runningGroup(name string, rs RedisState) Situation {
	s := Situation{Name: name, Session: "s" + name, SessionValid: true, SinceAutoFailover: time.Hour, Local: rs}
	s.View = View{Epoch: 7, Conf: NewConf(2), HasConf: true, MasterAlive: true, Fresh: true}
	s.View.Register = Register{State: Running, Node: "a", Addr: "h:1", Session: "sa", RunID: "ra", ReplID: "r"}
	return s
}

func TestPromoteReplacesMasterThatCantSave(t *testing.T) {
	s := runningGroup("a", RedisState{Up: true, Master: true, RunID: "ra", ReplID: "r", DiskError: "MISCONF"})
	if act := Decide(s); act.Kind != Idle || !strings.Contains(act.Why, "--accept-loss") {
		t.Errorf("without a command: %+v", act)
	}
	s.View.Cmd = &Cmd{Verb: VerbPromote, AcceptLoss: true, To: "b", Epoch: 7}
	if next := Decide(s).Next; next.State != Electing || next.To != "b" || !next.AcceptedLoss {
		t.Errorf("the next register is %+v", next)
	}
	s.Local.DiskError = ""
	if act := Decide(s); act.Kind != RefuseCommand {
		t.Errorf("with a working disk: %+v", act)
	}
}

// TestPrevEnd checks that an election learns the gate's offset only if no write can follow it.
func TestPrevEnd(t *testing.T) {
	for _, tt := range []struct {
		name    string
		rs      RedisState
		session string
		want    int64
	}{
		{"exited", RedisState{Dead: true, RunID: "ra"}, "sa", 90},
		{"hung", RedisState{Hung: true, RunID: "ra"}, "sa", 90},
		{"restarted", RedisState{Up: true, RunID: "new"}, "sa", 90},
		{"running", RedisState{Up: true, RunID: "ra"}, "sa", 0},
		{"exited after the session", RedisState{Dead: true, RunID: "ra"}, "new", 0},
	} {
		s := runningGroup("a", tt.rs)
		s.Session = tt.session
		s.GateOffset = 90
		if got := s.startElection("", true).Next.PrevEnd; got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestReplicaLeavesAddress(t *testing.T) {
	for _, tt := range []struct {
		occupant Occupant
		link     string // "" if it is fenced
		want     ActionKind
	}{
		{OccupantMaster, "down", Idle},
		{OccupantNone, "up", Idle},
		{OccupantNone, "down", Fence},
		{OccupantOther, "up", Fence},
		{OccupantOther, "sync", Fence},
		{OccupantNone, "", Idle},
		{OccupantOther, "", Idle},
		{OccupantMaster, "", Replicate},
	} {
		rs := RedisState{Up: true, ReplID: "r", MasterAddr: "h:1", Link: tt.link}
		if tt.link == "" {
			rs = RedisState{Up: true, ReplID: "r", Fenced: true, Link: "down"}
		}
		for name, change := range map[string]func(*Situation){
			"as usual":                 func(*Situation) {},
			"without the store":        func(s *Situation) { s.SessionValid = false },
			"with a promise":           func(s *Situation) { s.View.MasterAlive, s.BoundByPromise = false, true },
			"paused, without an agent": func(s *Situation) { s.View.MasterAlive, s.View.Conf.Paused = false, true },
		} {
			s := runningGroup("b", rs)
			s.Occupant = tt.occupant
			change(&s)
			if got := Decide(s).Kind; got != tt.want {
				t.Errorf("%+v, %s: got %s", tt, name, got)
			}
			s.LeftMasterAddr = true
			if Decide(s).Kind == Fence {
				t.Errorf("%+v, %s: the agent undoes an operator's REPLICAOF", tt, name)
			}
		}
	}
}

// TestHungMaster checks that a master that hangs is replaced only if another node has
// its data and would be elected. Otherwise the agent waits for it and gives the
// reason.
func TestHungMaster(t *testing.T) {
	whole := Stat{Role: RoleReplica, Link: "up", CopyComplete: true, ReplID: "r", Offset: 70, RunID: "x"}
	with := func(change func(s *Situation)) Situation {
		s := Situation{Name: "a", Session: "sa", SessionValid: true, SinceAutoFailover: time.Hour, Local: RedisState{Hung: true, Killable: true, RunID: "ra"}}
		s.View = View{Epoch: 7, Conf: DefaultConf(), HasConf: true, MasterAlive: true, Fresh: true,
			Register: Register{State: Running, Node: "a", Addr: "h:1", Session: "sa", RunID: "ra", ReplID: "r", StartOffset: 50}}
		for _, name := range []string{"a", "b", "c"} {
			n := NodeView{Name: name, Session: "s" + name, Priority: 100, RunID: "x", Stat: whole, Alive: true}
			s.View.Nodes = append(s.View.Nodes, n)
		}
		change(&s)
		return s
	}
	each := func(s *Situation, change func(n *NodeView)) {
		for i := range s.View.Nodes[1:] {
			change(&s.View.Nodes[1+i])
		}
	}
	for _, tt := range []struct {
		name   string
		change func(s *Situation)
		kind   ActionKind
		why    string
	}{
		{"the others have all data", func(*Situation) {}, Kill, "does not answer"},
		{"the replicas lost their links in the meantime", func(s *Situation) { each(s, func(n *NodeView) { n.Stat.Link = "down" }) }, Kill, "does not answer"},
		{"the replicas are below the floor", func(s *Situation) { s.View.Nodes[0].Floor = Position{ReplID: "r", Offset: 71, Empty: true} }, Idle, "max_lag_s"},
		{"the store is down", func(s *Situation) { s.View.Fresh = false }, Idle, "without the store"},
		{"the others are still copying", func(s *Situation) {
			each(s, func(n *NodeView) { n.Stat.Link, n.Stat.CopyComplete = "sync", false })
		}, Idle, "no other server could take over"},
		{"the others have another history", func(s *Situation) { each(s, func(n *NodeView) { n.Stat.ReplID = "q" }) }, Idle, "no other server could take over"},
		{"the other agents are dead", func(s *Situation) { each(s, func(n *NodeView) { n.Alive = false }) }, Idle, "no other server could take over"},
		{"the others have priority 0", func(s *Situation) { each(s, func(n *NodeView) { n.Priority = 0 }) }, Idle, "no other server could take over"},
		{"sync needs both", func(s *Situation) {
			s.View.Conf.Sync = 1
			s.View.Nodes[1].Alive = false
		}, Idle, "sync is 1"},
		{"it can't be killed", func(s *Situation) { s.Local.Killable, s.Local.NoKillReason = false, "no rights" }, WriteRegister, "can't be killed: no rights"},
		{"it can't be killed, and has the only copy", func(s *Situation) {
			s.Local.Killable = false
			each(s, func(n *NodeView) { n.Stat.CopyComplete = false })
		}, Idle, "no other server could take over"},
		{"it must not be killed", func(s *Situation) { s.Local.Killable, s.Local.KillForbidden = false, true }, Idle, "waiting for it"},
		{"an operator continues without it", func(s *Situation) {
			s.Local.Killable = false
			s.View.Cmd = &Cmd{Verb: VerbPromote, AcceptLoss: true, To: "b", Epoch: 7}
		}, WriteRegister, "promote"},
		{"an operator switches", func(s *Situation) { s.View.Cmd = &Cmd{Verb: VerbSwitch, Epoch: 7} }, RefuseCommand, "--accept-loss"},
		{"paused", func(s *Situation) { s.View.Conf.Paused = true }, Idle, "paused"},
		{"session not valid", func(s *Situation) { s.SessionValid = false }, Idle, "not valid"},
	} {
		if act := Decide(with(tt.change)); act.Kind != tt.kind || !strings.Contains(act.Why, tt.why) {
			t.Errorf("%s: %s, %q; want %s, %q", tt.name, act.Kind, act.Why, tt.kind, tt.why)
		}
	}
}

// TestPausedMaster checks that an operator's switch works while the group is
// paused, even if the master's Redis was restarted. Without a command, the group
// waits and reports that it is paused.
func TestPausedMaster(t *testing.T) {
	s := Situation{Name: "a", Session: "sa", SessionValid: true, Local: RedisState{Up: true, Fenced: true, RunID: "new"}}
	s.View = View{Epoch: 7, HasConf: true, MasterAlive: true, Conf: DefaultConf(),
		Register: Register{State: Running, Node: "a", Addr: "h:1", Session: "sa", RunID: "old", ReplID: "r"},
		Nodes:    []NodeView{{Node: Node{Name: "a", Session: "sa"}, Stat: Stat{Role: RoleReplica, Gate: "closed", Epoch: 7, Note: "paused"}, Alive: true}}}
	s.View.Conf.Paused = true
	if act := Decide(s); act.Kind != Idle || !strings.Contains(act.Why, "resume") {
		t.Errorf("%+v", act)
	}
	if ok, why := s.View.Serving(); ok || why != "a takes no writes: paused" {
		t.Errorf("%t, %q", ok, why)
	}
	s.View.Cmd = &Cmd{Verb: VerbSwitch, To: "b", Epoch: 7}
	if act := Decide(s); act.Kind != WriteRegister || act.Next.State != Electing || act.Next.To != "b" || !act.DropCmd {
		t.Errorf("%+v", act)
	}
	// A Stat from before the node became the master is ignored.
	s.View.Nodes[0].Stat.Epoch = 6
	if ok, why := s.View.Serving(); !ok {
		t.Error(why)
	}
}

// TestPausedWithoutMaster checks that an operator's commands work while the group
// is paused and the agent of the master is gone, for the other nodes and for the
// master's next agent.
func TestPausedWithoutMaster(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		s := Situation{Name: name, Session: "new", SessionValid: true, Local: RedisState{Up: true, RunID: "new"}}
		s.View = View{Epoch: 7, HasConf: true, Conf: DefaultConf(),
			Register: Register{State: Running, Node: "a", Addr: "h:1", Session: "old", RunID: "old", ReplID: "r"}}
		s.View.Conf.Paused = true
		if act := Decide(s); act.Kind != Idle || !strings.Contains(act.Why, "paused") {
			t.Errorf("%s: %+v", name, act)
		}
		for _, c := range []Cmd{{Verb: VerbSwitch, To: "b", Epoch: 7}, {Verb: VerbPromote, AcceptLoss: true, To: "b", Epoch: 7}} {
			s.View.Cmd = &c
			if act := Decide(s); act.Kind != WriteRegister || act.Next.State != Electing || act.Next.To != "b" || !act.DropCmd || len(act.ExpiredSessions) != 1 {
				t.Errorf("%s, %s: %+v", name, c.Verb, act)
			}
		}
	}
}
