package failover

import (
	"strings"
	"testing"
	"time"
)

// TestFirstElection checks which data wins if the store knows no history of the
// group, as after the loss of the store.
func TestFirstElection(t *testing.T) {
	const different = "hold different data"
	bid := func(node, replID string, offset int64, replID2 string, second int64) Bid {
		return Bid{Node: node, Session: "s" + node, ReplID: replID, Offset: offset, ReplID2: replID2, Second: second, Priority: 100, Keys: 10}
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
		{"only a node with priority 0 has data", []Bid{empty(bid("a", "q", 0, "", -1)), never(bid("b", "r", 100, "", -1))}, "b (10 keys) has data that a lacks"},
		{"a node with priority 0 has the same data", []Bid{bid("a", "r", 100, "", -1), never(bid("b", "r", 100, "", -1))}, "a"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			checkChoice(t, Register{State: Electing}, tt.bids, tt.want)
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
		{"the stored master has nothing else", func(a, _, _ *Bid) { a.Master, a.ReplID, a.ReplID2, a.Offset = true, "q", "", 50 }, "b"},
		{"the stored master has other writes", func(a, _, _ *Bid) { a.Master, a.ReplID, a.ReplID2, a.Offset = true, "q", "", 51 }, "hold different data"},
		{"one is missing", func(_, _, c *Bid) { c.Session = "old" }, "waiting for the data of c"},
		{"one was restarted", func(_, _, c *Bid) { c.Live = false }, "c was restarted"},
		{"the master joined after the backup", func(_, b, _ *Bid) { b.Master = false }, "no server is a master"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var bids []Bid
			for _, name := range []string{"a", "b", "c"} {
				bids = append(bids, Bid{Node: name, Session: "s" + name, ReplID: "r", Offset: 100, ReplID2: "q", Second: 51, Priority: 100, Keys: 10, Live: true, Master: name == "b"})
			}
			tt.change(&bids[0], &bids[1], &bids[2])
			checkChoice(t, Register{State: Electing, Prev: "a"}, bids, tt.want)
		})
	}
}

// checkChoice checks the winner of an election, or part of the reason for none.
func checkChoice(t *testing.T, r Register, bids []Bid, want string) {
	t.Helper()
	v := &View{Epoch: 7, Conf: NewConf(len(bids)), HasConf: true, Register: r, Bids: bids}
	for _, b := range bids {
		v.Nodes = append(v.Nodes, NodeView{Node: Node{Name: b.Node, Session: "s" + b.Node, Priority: b.Priority}, Alive: true})
	}
	c := Elect(v, time.Hour, time.Hour)
	if c.Winner != nil && c.Winner.Node != want || c.Winner == nil && (len(want) == 1 || !strings.Contains(c.Why, want)) {
		t.Errorf("got %+v, %q; want %q", c.Winner, c.Why, want)
	}
}
