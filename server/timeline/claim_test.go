package timeline

import (
	"fmt"
	"math/rand/v2"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestStateOfRival(t *testing.T) {
	own := ID{500, []byte("m")}
	cluster := []byte("c")
	stateOf := func(o *Origin, r *doozerpb.WhoResponse) RivalState {
		n := &Node{Cluster: cluster, Timeline: own, Incarnation: []byte("i"), Origin: o}
		return n.Classify(r).State
	}
	who := func(epoch uint64, id string, leader, age uint64, claims bool) *doozerpb.WhoResponse {
		return &doozerpb.WhoResponse{
			BootstrapId: []byte(id),
			Claims:      claims,
			Header:      &doozerpb.Header{ClusterId: cluster, Epoch: epoch, Leader: leader, AgeMs: age},
		}
	}
	other := who(1, "x", 1, 0, false)
	other.Header.ClusterId = []byte("d")
	empty := who(0, "x", 1, 0, false)
	empty.Header.ClusterId = nil
	for what, c := range map[string]struct {
		r    *doozerpb.WhoResponse
		want RivalState
	}{
		"a node that joins":                    {&doozerpb.WhoResponse{}, RivalAbsent},
		"a node of another cluster":            {other, RivalAbsent},
		"a standby without data":               {empty, RivalUnclear},
		"a member of this timeline":            {who(500, "m", 1, 0, false), RivalAbsent},
		"an old node without a majority":       {who(1, "x", 0, 60_000, false), RivalAbsent},
		"an old node during an election":       {who(1, "x", 0, 100, false), RivalUnclear},
		"an old node with a majority":          {who(1, "x", 2, 0, false), RivalServesOld},
		"an earlier restore":                   {who(499, "x", 1, 0, false), RivalPrevails},
		"a restore in the same epoch":          {who(500, "a", 1, 0, false), RivalPrevails},
		"a claim of an earlier restore":        {who(499, "x", 0, 0, true), RivalYields},
		"a claim of a later restore":           {who(501, "a", 0, 0, true), RivalPrevails},
		"a claim in the same epoch, lower id":  {who(500, "a", 0, 0, true), RivalYields},
		"a claim in the same epoch, higher id": {who(500, "z", 0, 0, true), RivalPrevails},
		"an earlier restore that restarts":     {who(499, "x", 1, 0, true), RivalPrevails},
	} {
		if got := stateOf(&Origin{Epoch: 1}, c.r); got != c.want {
			t.Errorf("%s: %d, want %d", what, got, c.want)
		}
	}
	for what, c := range map[string]struct {
		r    *doozerpb.WhoResponse
		want RivalState
	}{
		"an old node with a majority":       {who(1, "x", 2, 0, false), RivalAbsent},
		"an earlier restore":                {who(499, "x", 1, 0, false), RivalUnclear},
		"a later restore":                   {who(501, "x", 1, 0, false), RivalPrevails},
		"a claim of a later restore":        {who(501, "x", 0, 0, true), RivalYields},
		"an earlier restore that restarts":  {who(499, "x", 1, 0, true), RivalYields},
		"a later restore that restarts too": {who(501, "x", 1, 0, true), RivalPrevails},
	} {
		if got := stateOf(&Origin{Epoch: 1, Claimed: true}, c.r); got != c.want {
			t.Errorf("after the node has served, %s: %d, want %d", what, got, c.want)
		}
	}
}

// TestCheck checks when a node that serves gives up. A joined node has no origin.
func TestCheck(t *testing.T) {
	for _, o := range []*Origin{nil, {Epoch: 1, Claimed: true}} {
		n := &Node{Cluster: []byte("c"), Timeline: ID{500, []byte("m")}, Incarnation: []byte("i"), Origin: o}
		for what, c := range map[string]struct {
			epoch, leader, age uint64
			id                 string
			claims             bool
			newer, others      bool
		}{
			"a newer timeline":                     {epoch: 500, id: "z", leader: 1, newer: true},
			"a newer timeline without a majority":  {epoch: 501, id: "a", age: 60_000, newer: true},
			"a newer timeline that restarts":       {epoch: 501, id: "a", leader: 1, claims: true, newer: true},
			"a newer timeline that has not served": {epoch: 501, id: "a", claims: true},
			"an older timeline":                    {epoch: 500, id: "a", leader: 1, others: true},
			"the original timeline":                {epoch: 1, id: "x", leader: 2, others: true},
			"a node of the same timeline":          {epoch: 500, id: "m", leader: 1},
		} {
			r := &doozerpb.WhoResponse{
				BootstrapId: []byte(c.id),
				Claims:      c.claims,
				Header:      &doozerpb.Header{ClusterId: n.Cluster, Epoch: c.epoch, Leader: c.leader, AgeMs: c.age},
			}
			newer, others := CheckRivals(map[string]Rival{"x:1": n.Classify(r)})
			if (newer != "") != c.newer || (len(others) > 0) != c.others {
				t.Errorf("%s: %q, %q", what, newer, others)
			}
		}
	}
}

// TestClaimsInAnyOrder simulates nodes that are restored from one backup, or
// recovered, and claim the cluster in random interleavings, with crashes and
// restarts. Two of them must never serve at the same time.
func TestClaimsInAnyOrder(t *testing.T) {
	const seed = 35
	rnd := rand.New(rand.NewPCG(seed, 0))
	type node struct {
		Node
		listens, serves bool
		superseded      bool // on its disk
		asked           map[string]Rival
	}
	for run := range need.Size(4_000, 20_000) {
		nodes := make([]*node, 2+rnd.IntN(3))
		for i := range nodes {
			nodes[i] = &node{Node: Node{
				ID: 1, Cluster: []byte("c"), Timeline: ID{uint64(500 + rnd.IntN(2)), []byte{byte(rnd.IntN(200)), byte(i)}},
				Incarnation: []byte{byte(i)}, Origin: &Origin{Epoch: 1},
			}}
		}
		var served *node
		for range 200 {
			n := nodes[rnd.IntN(len(nodes))]
			switch {
			case rnd.IntN(30) == 0:
				n.listens = false
				n.serves = false
				n.asked = nil
			case n.superseded || n.serves:
			case !n.listens: // the port is open before the node asks
				n.listens = true
				n.asked = map[string]Rival{}
			case len(n.asked) < len(nodes)-1: // ask one more node
				other := nodes[rnd.IntN(len(nodes))]
				at := fmt.Sprint(other.Timeline)
				if _, done := n.asked[at]; done || other == n {
					continue
				}
				var r Rival
				if other.listens {
					response := other.WhoResponse()
					response.Claims = !other.serves
					r = n.Classify(response)
				}
				n.asked[at] = r
			default:
				switch step, _ := NextClaimStep(n.asked, true); step {
				case Serve:
					n.Origin.Claimed = true
					n.serves = true
				case AskAgain:
					n.asked = map[string]Rival{}
				default:
					n.superseded, n.listens = true, false
				}
			}
			if n.serves && served != n {
				if served != nil && served.serves {
					t.Fatalf("seed %d, run %d: %v and %v serve", seed, run, served.Timeline, n.Timeline)
				}
				served = n
			}
		}
	}
}
