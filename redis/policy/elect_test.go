package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// TestElect checks elections after the loss of the master a. b has the best bid
// unless the case changes that. TestSimulation covers the same rules by checking
// that no data is lost.
func TestElect(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(v *View, b, c *Bid)
		want   string // "" for none
	}{
		{"more of the history", func(*View, *Bid, *Bid) {}, "b"},
		{"the other one has more", func(_ *View, _, c *Bid) { c.Offset = 110 }, "c"},
		{"part of a copy", func(_ *View, b, _ *Bid) { b.CopyIncomplete = true }, "c"},
		{"priority 0", func(_ *View, b, _ *Bid) { b.Priority = 0 }, "c"},
		{"another history", func(_ *View, b, _ *Bid) { b.ReplID = "other" }, "c"},
		{"less than the master started with", func(_ *View, b, c *Bid) {
			b.Offset = 40
			c.Offset = 30
		}, ""},
		{"only parts of copies", func(_ *View, b, c *Bid) {
			b.CopyIncomplete = true
			c.CopyIncomplete = true
		}, ""},
		{"a newer version of Redis", func(v *View, b, c *Bid) {
			v.Nodes[0].Redis = "Redis 7.0.15"
			v.Nodes[1].Redis = "Redis 8.0.1"
			v.Nodes[2].Redis = "Redis 7.0.15"
			c.Offset = 100
		}, "c"},
		{"a newer version with more data", func(v *View, b, c *Bid) {
			v.Nodes[0].Redis = "Redis 7.0.15"
			v.Nodes[1].Redis = "Redis 8.0.1"
			v.Nodes[2].Redis = "Redis 7.0.15"
		}, "b"},
		{"an unknown version", func(v *View, b, c *Bid) {
			v.Nodes[1].Redis = "Redis 8.0.1"
			v.Nodes[2].Redis = "Redis 7.0.15"
			c.Offset = 100
		}, "b"},
		{"it has reached the floor", func(v *View, _, _ *Bid) { v.Nodes[0].Floor = Position{ReplID: "r", Offset: 100} }, "b"},
		{"below the floor", func(v *View, _, _ *Bid) { v.Nodes[0].Floor = Position{ReplID: "r", Offset: 101} }, ""},
		{"below a floor from a promise", func(v *View, _, _ *Bid) { v.Nodes[2].Floor = Position{ReplID: "r", Offset: 101} }, ""},
		{"the floor of another master", func(v *View, _, _ *Bid) { v.Nodes[0].Floor = Position{ReplID: "q", Offset: 101} }, "b"},
		{"promoted by hand", func(_ *View, _, c *Bid) {
			c.ReplID = "q"
			c.ReplID2 = "r"
			c.SecondReplOffset = 101
			c.Offset = 200
		}, "c"},
		{"promoted by hand with less", func(_ *View, _, c *Bid) {
			c.ReplID = "q"
			c.ReplID2 = "r"
			c.SecondReplOffset = 91
			c.Offset = 200
		}, ""},
		{"it can't save, but has more", func(_ *View, b, _ *Bid) { b.CantSave = true }, "b"},
		{"it can't save, and has no more", func(_ *View, b, c *Bid) {
			b.CantSave = true
			c.Offset = 100
		}, "c"},
		{"it has dropped writes", func(_ *View, b, _ *Bid) { dropWrites(b) }, "c"},
		{"both have dropped writes", func(_ *View, b, c *Bid) { dropWrites(b, c) }, "b"},
		{"the complete one is below the floor", func(v *View, b, _ *Bid) {
			dropWrites(b)
			v.Nodes[0].Floor = Position{ReplID: "r", Offset: 100}
		}, "b"},
		{"dropped writes with priority 0", func(v *View, b, c *Bid) {
			dropWrites(b, c)
			v.Nodes[1].Priority = 0
		}, "c"},
		{"sync, and only one with dropped writes has the last writes", func(v *View, b, _ *Bid) {
			dropWrites(b)
			v.Conf.Sync = 1
		}, ""},
		{"sync, and a complete one has them too", func(v *View, b, c *Bid) {
			dropWrites(b)
			v.Conf.Sync = 1
			c.Offset = 100
		}, "c"},
		{"sync, and the complete one has confirmed every write", func(v *View, b, _ *Bid) {
			dropWrites(b)
			v.Conf.Sync = 2
		}, "c"},
		{"the complete one is from an older RDB file", func(_ *View, b, c *Bid) {
			dropWrites(b)
			restart(c)
		}, "b"},
		{"the complete one is from an RDB file that has as much", func(_ *View, b, c *Bid) {
			dropWrites(b)
			restart(c)
			c.Offset = 100
		}, "c"},
		{"the complete one is an empty cache", func(v *View, b, c *Bid) {
			dropWrites(b)
			restart(b, c)
			v.Conf.RestartWaitMs = 0
			c.ReplID = "other"
			c.Keys = 0
		}, "b"},
		{"enough for sync", func(v *View, _, _ *Bid) { v.Conf.Sync = 1 }, "b"},
		{"too few for sync", func(v *View, _, c *Bid) {
			v.Conf.Sync = 1
			c.Source = SourceRDB
		}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bid := func(name string, offset int64) Bid {
				return Bid{Node: name, Session: "s" + name, RunID: "r" + name, ReplID: "r", Offset: offset, SecondReplOffset: -1, Priority: 100, DataInMemory: true, Keys: 10}
			}
			v := &View{
				Epoch:    7,
				Conf:     DefaultConf(),
				HasConf:  true,
				Register: Register{State: Electing, Prev: "a", ReplID: "r", StartOffset: 50},
				Bids:     []Bid{bid("b", 100), bid("c", 90)},
			}
			v.Conf.Nodes = 3
			for _, name := range []string{"a", "b", "c"} {
				v.Nodes = append(v.Nodes, NodeView{Name: name, Session: "s" + name, Priority: 100, Alive: name != "a"})
			}
			tt.change(v, &v.Bids[0], &v.Bids[1])
			got := ""
			c := Elect(v, time.Hour, time.Hour)
			if c.Winner != nil {
				got = c.Winner.Node
			}
			if got != tt.want {
				t.Errorf("elected %q, want %q: %s", got, tt.want, c.Why)
			}
		})
	}
}

// dropWrites turns bids into those of servers that have dropped writes.
func dropWrites(bids ...*Bid) {
	for _, b := range bids {
		b.DroppedWrites = true
		b.Priority = 0
	}
}

// restart turns bids into those of servers that have only the data of their disks.
func restart(bids ...*Bid) {
	for _, b := range bids {
		b.Source = SourceRDB
		b.DataInMemory = false
	}
}

func TestOlder(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{"Redis 7.0.15", "Redis 8.0.1", true},
		{"Redis 8.0.1", "Redis 7.0.15", false},
		{"Redis 7.4.0", "Redis 7.10.0", true},
		{"Redis 7.0.11", "Redis 7.0.15", false},
		{"Redis 7.0.15", "Valkey 7.2.5", true},
		{"Redis 7.2.4", "Valkey 8.0.0", true},
		{"Valkey 8.1.0", "Valkey 9.1.0", true},
		{"Valkey 9.1.0", "Redis 8.0.1", true},
		{"", "Redis 8.0.1", false},
		{"Redis 7.0.15", "Redis x", false},
	} {
		if got := HasOlderVersion(&Node{Redis: tt.a}, &Node{Redis: tt.b}); got != tt.want {
			t.Errorf("%q older than %q: %t", tt.a, tt.b, got)
		}
	}
}

// TestFirstElection checks which data wins if the store knows no history of the
// group, as after the loss of the store.
func TestFirstElection(t *testing.T) {
	const different = "hold different data"
	bid := func(node, replID string, offset int64, replID2 string, second int64) Bid {
		return Bid{Node: node, Session: "s" + node, ReplID: replID, Offset: offset, ReplID2: replID2, SecondReplOffset: second, Priority: 100, Keys: 10}
	}
	empty := func(b Bid) Bid { b.Keys = 0; return b }
	never := func(b Bid) Bid { b.Priority = 0; return b }
	for _, tt := range []struct {
		name string
		bids []Bid
		want string // the winner, or part of the reason for none
	}{
		{"one history", []Bid{bid("a", "r", 90, "", -1), bid("b", "r", 100, "", -1)}, "b"},
		{"one has data", []Bid{empty(bid("a", "q", 500, "", -1)), bid("b", "r", 100, "", -1)}, "b"},
		{"no relation", []Bid{bid("a", "q", 90, "", -1), bid("b", "r", 100, "", -1)}, different},
		{"a replica from before the last failover", []Bid{bid("a", "q", 90, "", -1), bid("b", "r", 100, "q", 91)}, "b"},
		{"the lost master has more than the next one started with", []Bid{bid("a", "q", 200, "", -1), bid("b", "r", 100, "q", 91)}, different},
		{"promoted without a write since", []Bid{bid("a", "q", 95, "", -1), bid("b", "r", 90, "q", 91)}, different},
		{"promoted with writes since", []Bid{bid("a", "q", 95, "", -1), bid("b", "r", 92, "q", 91)}, different},
		{"two masters after one", []Bid{bid("a", "p", 95, "q", 91), bid("b", "r", 100, "q", 91)}, different},
		{"only a node with priority 0 has data",
			[]Bid{empty(bid("a", "q", 0, "", -1)), never(bid("b", "r", 100, "", -1))}, "b (10 keys) has data that a lacks"},
		{"a node with priority 0 has the same data", []Bid{bid("a", "r", 100, "", -1), never(bid("b", "r", 100, "", -1))}, "a"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			checkWinner(t, Register{State: Electing}, tt.bids, tt.want)
		})
	}
}

// TestElectionAfterRestore checks that a master continues after a restore of the store
// only if all servers are present and agree.
func TestElectionAfterRestore(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(a, b, c *Bid)
		want   string
	}{
		{"all follow b", func(_, _, _ *Bid) {}, "b"},
		{"a ping after the bid of b", func(a, _, _ *Bid) { a.Offset = 114 }, "b"},
		{"the stored master has nothing else", func(a, _, _ *Bid) {
			a.Master = true
			a.ReplID = "q"
			a.ReplID2 = ""
			a.Offset = 50
		}, "b"},
		{"the stored master has other writes", func(a, _, _ *Bid) {
			a.Master = true
			a.ReplID = "q"
			a.ReplID2 = ""
			a.Offset = 51
		}, "hold different data"},
		{"one is missing", func(_, _, c *Bid) { c.Session = "old" }, "waiting for the data of c"},
		{"one was restarted", func(_, _, c *Bid) { c.DataInMemory = false }, "c was restarted"},
		{"the master joined after the backup", func(_, b, _ *Bid) { b.Master = false }, "no server is a master"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var bids []Bid
			for _, name := range []string{"a", "b", "c"} {
				bids = append(bids, Bid{
					Node:             name,
					Session:          "s" + name,
					ReplID:           "r",
					Offset:           100,
					ReplID2:          "q",
					SecondReplOffset: 51,
					Priority:         100,
					Keys:             10,
					DataInMemory:     true,
					Master:           name == "b",
				})
			}
			tt.change(&bids[0], &bids[1], &bids[2])
			checkWinner(t, Register{State: Electing, Prev: "a"}, bids, tt.want)
		})
	}
}

// checkWinner checks the winner of an election, or part of the reason for none.
func checkWinner(t *testing.T, r Register, bids []Bid, want string) {
	t.Helper()
	v := &View{Epoch: 7, Conf: NewConf(len(bids)), HasConf: true, Register: r, Bids: bids}
	for _, b := range bids {
		v.Nodes = append(v.Nodes, NodeView{Name: b.Node, Session: "s" + b.Node, Priority: b.Priority, Alive: true})
	}
	c := Elect(v, time.Hour, time.Hour)
	if c.Winner != nil && c.Winner.Node != want || c.Winner == nil && (len(want) == 1 || !strings.Contains(c.Why, want)) {
		t.Errorf("got %+v, %q; want %q", c.Winner, c.Why, want)
	}
}
