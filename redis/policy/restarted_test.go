package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// TestElectRestarted checks elections among restarted servers after
// restart_wait_ms. The last master a is missing, and b has the best bid unless the
// case changes that.
func TestElectRestarted(t *testing.T) {
	a := func(v *View) *NodeView { return &v.Nodes[0] }
	lastLog := func(v *View, b *Bid) {
		v.Register.Prev = b.Node
		b.ReplID = "x"
		b.Source = SourceUncheckedFile
		b.RecordedReplID = "r"
		b.RecordedOffset = 60
	}
	shortLog := func(v *View, b *Bid) {
		lastLog(v, b)
		b.RecordedReplID = ""
		b.Source = SourceCutFile
	}
	for _, tt := range []struct {
		name   string
		change func(v *View, b, c *Bid)
		want   string // the winner, or part of the reason for none
	}{
		{"newer file", func(*View, *Bid, *Bid) {}, "b"},
		{"older than the floor", func(v *View, _, _ *Bid) { a(v).Floor = Position{ReplID: "r", Offset: 101} }, "doozer redis promote b --group g --accept-loss"},
		{"as new as the floor", func(v *View, _, _ *Bid) { a(v).Floor = Position{ReplID: "r", Offset: 100} }, "b"},
		{"empty", func(_ *View, b, c *Bid) {
			b.ReplID = "x"
			b.Keys = 0
			c.ReplID = "y"
			c.Keys = 0
		}, "max_lag_s"},
		{"empty, as the master was", func(v *View, b, c *Bid) {
			a(v).Floor = Position{ReplID: "r", Offset: 101, Empty: true}
			b.ReplID = "x"
			b.Keys = 0
			c.ReplID = "y"
			c.Keys = 0
		}, "b"},
		{"files from before the last master", func(_ *View, b, c *Bid) {
			b.Offset = 40
			c.Offset = 30
		}, "max_lag_s"},
		{"a cache with an old file", func(v *View, b, c *Bid) {
			v.Conf.RestartWaitMs = 0
			b.Offset = 40
			c.ReplID = "y"
			c.Keys = 0
		}, "c"},
		{"a cache with only old files", func(v *View, b, c *Bid) {
			v.Conf.RestartWaitMs = 0
			b.Offset = 40
			c.Offset = 30
		}, "max_lag_s"},
		{"a file of a server without persistence", func(_ *View, b, _ *Bid) { b.Source = SourceNone }, "c"},
		{"unknown data", func(_ *View, b, c *Bid) { b.ReplID, b.Keys = "x", 1000 }, "promote SERVER"},
		{"an unknown history with a higher offset", func(_ *View, b, _ *Bid) { b.ReplID = "x" }, "promote SERVER"},
		{"an unknown history with a lower offset", func(_ *View, _, c *Bid) { c.ReplID = "x" }, "promote SERVER"},
		{"an unknown history with fewer keys", func(_ *View, b, _ *Bid) { b.ReplID, b.Keys = "x", 9 }, "promote SERVER"},
		{"an unknown history beside an old file", func(_ *View, b, c *Bid) {
			b.ReplID = "x"
			c.Offset = 40
		}, "promote SERVER"},
		{"one agent knows the origin of a history", func(_ *View, b, c *Bid) {
			b.ReplID = "x"
			c.ReplID = "x"
			c.ReplID2, c.SecondReplOffset = "r", 81
		}, "b"},
		{"the last master's file has fewer keys", func(v *View, b, c *Bid) {
			lastLog(v, c)
			c.Keys = 3
		}, "c has 3 keys from its append-only file as the last master, b has 10 keys at offset 100; compare their data"},
		{"an old file has keys that were deleted", func(v *View, b, c *Bid) {
			lastLog(v, c)
			c.Source = SourceWholeFile
			b.Offset, b.Keys = 40, 1000
		}, "c"},
		{"an old file has more keys than an unchecked one", func(v *View, b, c *Bid) {
			lastLog(v, c)
			b.Offset, b.Keys = 40, 1000
		}, "b may have writes that c lacks"},
		{"a shortened file with fewer keys", func(v *View, b, c *Bid) {
			shortLog(v, c)
			c.Keys = 3
		}, "b"},
		{"a shortened file with as many keys", func(v *View, b, c *Bid) { shortLog(v, c) }, "shortened append-only file; compare"},
		{"flushed since the old file", func(_ *View, b, _ *Bid) { b.Keys = 0 }, "b"},
		{"the last master has an append-only file", func(v *View, b, c *Bid) {
			v.Register.Prev = "c"
			c.ReplID = "x"
			c.Source = SourceUncheckedFile
			c.RecordedReplID = "r"
			c.RecordedOffset = 99
			a(v).Floor = Position{ReplID: "r", Offset: 99}
		}, "c"},
		{"its record is older than the floor", func(v *View, b, c *Bid) {
			lastLog(v, c)
			c.Source = SourceWholeFile
			a(v).Floor = Position{ReplID: "r", Offset: 99}
		}, "b"},
		{"no other file has the floor either", func(v *View, b, c *Bid) {
			lastLog(v, c)
			c.Source = SourceWholeFile
			a(v).Floor = Position{ReplID: "r", Offset: 101}
		}, "max_lag_s"},
		{"the same position on a disk that stalls", func(v *View, _, c *Bid) {
			c.Offset = 100
			v.Nodes[1].Stat.DiskStalled = true
		}, "c"},
		{"more data on a disk that stalls", func(v *View, _, _ *Bid) { v.Nodes[1].Stat.DiskStalled = true }, "b"},
		{"its append-only file is outdated", func(v *View, b, c *Bid) {
			v.Register.Prev = "c"
			c.ReplID = "x"
			c.Source = SourceOlderFile
			c.RecordedReplID = "r"
		}, "b"},
		{"its agent does not know that file", func(v *View, b, c *Bid) {
			v.Register.Prev = "c"
			c.ReplID = "x"
			c.Source = SourceUncheckedFile
		}, "promote SERVER"},
		{"that file is beside an old one", func(v *View, b, c *Bid) {
			v.Register.Prev = "c"
			c.ReplID = "x"
			c.Source = SourceUncheckedFile
			b.Offset = 40
		}, "promote SERVER"},
		{"the same position with more keys", func(_ *View, _, c *Bid) { c.Offset, c.Keys = 100, 11 }, "c"},
		{"an append-only file", func(_ *View, _, c *Bid) {
			c.ReplID = "x"
			c.Source = SourceUncheckedFile
			c.RecordedReplID = "r"
			c.RecordedOffset = 110
		}, "c"},
		{"only a node with priority 0 has the data", func(_ *View, b, c *Bid) {
			b.Priority = 0
			c.ReplID = "x"
			c.Keys = 0
			c.Offset = 0
		}, "promote b"},
		{"a node with priority 0 is slightly ahead", func(_ *View, b, _ *Bid) { b.Priority = 0 }, "c"},
		{"an operator accepts a loss", func(v *View, b, c *Bid) {
			b.ReplID = "x"
			b.Keys = 0
			b.Offset = 1000
			v.Cmd = &Cmd{Verb: VerbPromote, AcceptLoss: true, Epoch: 7}
		}, "c"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bid := func(name string, offset int64) Bid {
				return Bid{Node: name, Session: "s" + name, ReplID: "r", Offset: offset, SecondReplOffset: -1, Priority: 100, Source: SourceRDB, Keys: 10}
			}
			v := &View{
				Group:    "g",
				Epoch:    7,
				Conf:     DefaultConf(),
				HasConf:  true,
				Register: Register{State: Electing, Prev: "a", ReplID: "r", StartOffset: 50},
				Bids:     []Bid{bid("b", 100), bid("c", 90)},
			}
			for _, name := range []string{"a", "b", "c"} {
				v.Nodes = append(v.Nodes, NodeView{Name: name, Session: "s" + name, Priority: 100, RunID: "old", Alive: name != "a"})
			}
			tt.change(v, &v.Bids[0], &v.Bids[1])
			if c := Elect(v, time.Second, time.Hour); c.Winner != nil && v.Cmd == nil && v.Conf.RestartWaitMs > 0 {
				t.Errorf("%s won before restart_wait_ms", c.Winner.Node)
			}
			c := Elect(v, time.Hour, time.Hour)
			if c.Winner != nil && c.Winner.Node != tt.want || c.Winner == nil && (len(tt.want) == 1 || !strings.Contains(c.Why, tt.want)) {
				t.Errorf("got %+v, %q; want %q", c.Winner, c.Why, tt.want)
			}
		})
	}
}
