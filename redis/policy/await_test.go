package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// The master a is lost, c has bid, and b has not.
func TestBidTime(t *testing.T) {
	conf := NewConf(3)
	long, short := conf.TTL(), conf.Bid()
	ends := func(offset int64, then func(*Bid)) func(*View, *NodeView, *Bid) {
		return func(v *View, _ *NodeView, c *Bid) {
			v.Register.PrevEnd = offset
			then(c)
		}
	}
	healthy := func(*Bid) {}
	for _, tt := range []struct {
		name   string
		change func(v *View, b *NodeView, c *Bid)
		want   time.Duration
	}{
		{"b is late", func(*View, *NodeView, *Bid) {}, long},
		{"b is busy", func(_ *View, b *NodeView, _ *Bid) { b.Stat.Role = RoleDown }, long},
		{"b is busy without a link", func(_ *View, b *NodeView, _ *Bid) { b.Stat = Stat{Role: RoleDown, Link: "down"} }, long},
		{"b has exited or hangs", func(_ *View, b *NodeView, _ *Bid) { b.Stat = Stat{Role: RoleDown} }, 0},
		{"b is loading", func(_ *View, b *NodeView, _ *Bid) { b.Stat = Stat{Role: RoleDown, Link: "down", Loading: true} }, 0},
		{"b has no agent", func(_ *View, b *NodeView, _ *Bid) { b.Alive = false }, 0},
		{"b has priority 0", func(_ *View, b *NodeView, _ *Bid) { b.Priority = 0 }, short},
		{"b has half a copy", func(_ *View, b *NodeView, _ *Bid) { b.Stat.Link = "sync" }, short},
		{"b is saving its data", func(_ *View, b *NodeView, _ *Bid) { b.Stat.Saving = true }, short},
		{"b declines", func(v *View, b *NodeView, _ *Bid) { b.Stat.Epoch, b.Stat.Note = v.Epoch, refused }, short},
		{"b has an earlier note", func(_ *View, b *NodeView, _ *Bid) { b.Stat.Note = refused }, long},
		{"c has the last write", ends(100, healthy), short},
		{"c lacks the last write", ends(101, healthy), long},
		{"the gate was behind", ends(99, healthy), long},
		{"c has it, but can't save", ends(100, func(c *Bid) { c.CantSave = true }), long},
		{"c has it, but has dropped writes", ends(100, func(c *Bid) { dropWrites(c) }), long},
		{"c has all of an orderly stop", func(v *View, _ *NodeView, _ *Bid) { v.Register.OrderlyStop = true }, short},
		{"c is an empty cache", func(v *View, _ *NodeView, c *Bid) {
			v.Conf.RestartWaitMs = 0
			*c = Bid{Node: "c", ReplID: "new", Priority: 100, Source: SourceRDB}
		}, long},
		{"c follows b, which was promoted by hand", func(_ *View, b *NodeView, c *Bid) {
			b.Priority = 0
			c.ReplID, c.ReplID2, c.SecondReplOffset = "q", "r", 91
		}, long},
	} {
		v := &View{Epoch: 7, Conf: conf, HasConf: true, Register: Register{State: Electing, Prev: "a", ReplID: "r"}}
		v.Bids = []Bid{{Node: "c", ReplID: "r", Offset: 100, SecondReplOffset: -1, Priority: 100, DataInMemory: true, Keys: 3}}
		for _, name := range []string{"a", "b", "c"} {
			n := NodeView{Name: name, Priority: 100, Stat: Stat{Role: RoleReplica, Link: "up"}, Alive: name != "a"}
			v.Nodes = append(v.Nodes, n)
		}
		tt.change(v, &v.Nodes[1], &v.Bids[0])
		if c := Elect(v, time.Hour, 0); c.Wait != tt.want {
			t.Errorf("%s: the result is %+v, want a wait of %v", tt.name, c, tt.want)
		}
		if c := Elect(v, time.Hour, tt.want); c.Winner == nil {
			t.Errorf("%s: after %v, the result is %+v", tt.name, tt.want, c)
		}
	}
}

const refused = "Redis refuses the agent's password"

func TestFirstElectionAdvisesLate(t *testing.T) {
	v := &View{Epoch: 7, Conf: NewConf(2), HasConf: true, Register: Register{State: Electing}}
	v.Bids = []Bid{{Node: "a", ReplID: "r", SecondReplOffset: -1, Priority: 100}}
	for _, name := range []string{"a", "b"} {
		v.Nodes = append(v.Nodes, NodeView{Name: name, Priority: 100, Stat: Stat{Role: RoleDown}, Alive: true})
	}
	for since, want := range map[time.Duration]bool{time.Second: false, v.Conf.TTL(): true} {
		if why := Elect(v, since, since).Why; strings.Contains(why, "--accept-loss") != want {
			t.Errorf("after %v, the election says %q", since, why)
		}
	}
}
