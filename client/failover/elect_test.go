package failover

import (
	"testing"
	"time"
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
		{"part of a copy", func(_ *View, b, _ *Bid) { b.Partial = true }, "c"},
		{"priority 0", func(_ *View, b, _ *Bid) { b.Priority = 0 }, "c"},
		{"another history", func(_ *View, b, _ *Bid) { b.ReplID = "other" }, "c"},
		{"less than the master started with", func(_ *View, b, c *Bid) { b.Offset, c.Offset = 40, 30 }, ""},
		{"only parts of copies", func(_ *View, b, c *Bid) { b.Partial, c.Partial = true, true }, ""},
		{"a newer version of Redis", func(v *View, b, c *Bid) {
			v.Nodes[0].Redis, v.Nodes[1].Redis, v.Nodes[2].Redis, c.Offset = "Redis 7.0.15", "Redis 8.0.1", "Redis 7.0.15", 100
		}, "c"},
		{"a newer version with more data", func(v *View, b, c *Bid) {
			v.Nodes[0].Redis, v.Nodes[1].Redis, v.Nodes[2].Redis = "Redis 7.0.15", "Redis 8.0.1", "Redis 7.0.15"
		}, "b"},
		{"an unknown version", func(v *View, b, c *Bid) {
			v.Nodes[1].Redis, v.Nodes[2].Redis, c.Offset = "Redis 8.0.1", "Redis 7.0.15", 100
		}, "b"},
		{"it has reached the floor", func(v *View, _, _ *Bid) { v.Nodes[0].Held = Held{ReplID: "r", Offset: 100} }, "b"},
		{"below the floor", func(v *View, _, _ *Bid) { v.Nodes[0].Held = Held{ReplID: "r", Offset: 101} }, ""},
		{"below a floor from a promise", func(v *View, _, _ *Bid) { v.Nodes[2].Held = Held{ReplID: "r", Offset: 101} }, ""},
		{"the floor of another master", func(v *View, _, _ *Bid) { v.Nodes[0].Held = Held{ReplID: "q", Offset: 101} }, "b"},
		{"promoted by hand", func(_ *View, _, c *Bid) { c.ReplID, c.ReplID2, c.Second, c.Offset = "q", "r", 101, 200 }, "c"},
		{"promoted by hand with less", func(_ *View, _, c *Bid) { c.ReplID, c.ReplID2, c.Second, c.Offset = "q", "r", 91, 200 }, ""},
		{"enough for sync", func(v *View, _, _ *Bid) { v.Conf.Sync = 1 }, "b"},
		{"too few for sync", func(v *View, _, c *Bid) { v.Conf.Sync, c.Restarted = 1, true }, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bid := func(name string, offset int64) Bid {
				return Bid{Node: name, Session: "s" + name, RunID: "r" + name, ReplID: "r", Offset: offset, Second: -1, Priority: 100, Live: true, Keys: 10}
			}
			v := &View{Epoch: 7, Conf: DefaultConf(), HasConf: true, Register: Register{State: Electing, Prev: "a", ReplID: "r", StartOffset: 50}, Bids: []Bid{bid("b", 100), bid("c", 90)}}
			v.Conf.Nodes = 3
			for _, name := range []string{"a", "b", "c"} {
				v.Nodes = append(v.Nodes, NodeView{Node: Node{Name: name, Session: "s" + name, Priority: 100}, Alive: name != "a"})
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
		if got := (&Node{Redis: tt.a}).Older(&Node{Redis: tt.b}); got != tt.want {
			t.Errorf("%q older than %q: %t", tt.a, tt.b, got)
		}
	}
}
