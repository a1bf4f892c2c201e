package consensus

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// eligible returns the nodes that can lead: those with working links in both
// directions to enough nodes for a majority, counting themselves.
func (l *lab) eligible() (ids []uint64) {
	n := uint64(len(l.cores))
	for a := uint64(1); a <= n; a++ {
		both := uint64(1)
		for b := uint64(1); b <= n; b++ {
			if a != b && !l.cut[[2]uint64{a, b}] && !l.cut[[2]uint64{b, a}] {
				both++
			}
		}
		if both*2 > n {
			ids = append(ids, a)
		}
	}
	return ids
}

// allLag reports whether every eligible node lacks entries that others have, so
// that no majority votes for it. Such logs result from leaders that reach some
// nodes but receive responses from too few. Raft guarantees a leader only if all
// nodes of some majority have working links to each other.
func (l *lab) allLag(hubs []uint64) bool {
	return !slices.ContainsFunc(hubs, func(a uint64) bool {
		votes := 0
		for _, n := range l.cores {
			b := n.c.cfg.ID
			if !l.cut[[2]uint64{a, b}] && !l.cut[[2]uint64{b, a}] && l.cores[a-1].lastPosition().compare(n.lastPosition()) >= 0 {
				votes++
			}
		}
		return votes*2 > len(l.cores)
	})
}

// lastPosition returns the position of the last entry in n's log.
func (n *labCore) lastPosition() logPosition {
	index, _ := n.c.storage.LastIndex()
	term, _ := n.c.storage.Term(index)
	return logPosition{term, index}
}

type logPosition struct{ term, index uint64 }

func (p logPosition) compare(o logPosition) int {
	return cmp.Or(cmp.Compare(p.term, o.term), cmp.Compare(p.index, o.index))
}

// partition starts a cluster with a leader and equal logs, cuts links, and checks
// what must hold in any partition. If a node can lead and be elected, then a node
// leads, commits entries and remains leader, and the terms stop rising. When the
// links work again, all nodes follow one leader.
func partition(t *testing.T, n int, cut func(leader uint64) map[[2]uint64]bool) (led bool) {
	t.Helper()
	l := newLab(t, n, nil)
	all := func() bool {
		for _, k := range l.cores {
			if k.c.leader == 0 || k.c.leader != l.cores[0].c.leader || k.entries != l.maxEntries() || k.entries == 0 {
				return false
			}
		}
		return true
	}
	if !l.runUntil(20, all) {
		t.Fatal("no leader at the start")
	}
	l.cut = cut(l.leader())
	hubs := l.eligible()
	before := l.maxEntries()
	// The first election may fail because of a split vote, and so may the second.
	led = len(hubs) > 0 && l.runUntil(30, func() bool { return l.maxEntries() > before+10 })
	if led {
		// An old leader may have to step down, and the last candidate to give up.
		l.runUntil(6, func() bool { return false })
		term := l.term()
		before := l.maxEntries()
		l.runUntil(20, func() bool { return false })
		if l.term() != term {
			t.Errorf("%d nodes, cut %s: the term rose from %d to %d with a working leader", n, links(l.cut), term, l.term())
		}
		if l.maxEntries() < before+10 {
			t.Errorf("%d nodes, cut %s: progress stopped", n, links(l.cut))
		}
	} else {
		l.runUntil(10, func() bool { return false })
		if len(hubs) > 0 && !l.allLag(hubs) {
			t.Errorf("%d nodes, cut %s: no progress, though %v can lead", n, links(l.cut), hubs)
		}
	}
	clear(l.cut)
	if !l.runUntil(30, all) {
		t.Errorf("%d nodes: no common leader after healing", n)
	}
	return led
}

// links describes what is cut: 1>2 means that messages from 1 to 2 are lost.
func links(cut map[[2]uint64]bool) (s string) {
	var all []string
	for k, is := range cut {
		if is {
			all = append(all, fmt.Sprintf("%d>%d", k[0], k[1]))
		}
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

// directed returns all ordered pairs of n nodes.
func directed(n uint64) (pairs [][2]uint64) {
	for a := uint64(1); a <= n; a++ {
		for b := uint64(1); b <= n; b++ {
			if a != b {
				pairs = append(pairs, [2]uint64{a, b})
			}
		}
	}
	return pairs
}

// chosenCut cuts the pairs whose bits are set.
func chosenCut(pairs [][2]uint64, bits uint64) map[[2]uint64]bool {
	cut := map[[2]uint64]bool{}
	for i, p := range pairs {
		cut[p] = bits>>i&1 == 1
	}
	return cut
}

// TestEveryPartitionOfThree cuts every possible set of one-way links between three
// nodes.
func TestEveryPartitionOfThree(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it has one goroutine")
	cryptotest.SetGlobalRandom(t, 1)
	pairs := directed(3)
	led := 0
	for bits := range uint64(1) << len(pairs) {
		if partition(t, 3, func(uint64) map[[2]uint64]bool { return chosenCut(pairs, bits) }) {
			led++
		}
	}
	t.Logf("%d partitions, a node led in %d of them", 1<<len(pairs), led)
}

// TestPartitionsOfFive cuts sets of two-way links between five nodes: all of them
// in the long tier, otherwise a selection. Then it cuts random sets of one-way
// links, and finally the named ones.
func TestPartitionsOfFive(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it has one goroutine")
	cryptotest.SetGlobalRandom(t, 2)
	var edges [][2]uint64
	for _, p := range directed(5) {
		if p[0] < p[1] {
			edges = append(edges, p)
		}
	}
	both := func(edges [][2]uint64, bits uint64) map[[2]uint64]bool {
		cut := chosenCut(edges, bits)
		for _, e := range edges {
			cut[[2]uint64{e[1], e[0]}] = cut[e]
		}
		return cut
	}
	rng := rand.New(rand.NewPCG(5, 5))
	long := need.AtLeast(need.Long)
	runs, led := 0, 0
	note := func(did bool) {
		runs++
		if did {
			led++
		}
	}
	for bits := range uint64(1) << len(edges) {
		if long || rng.IntN(32) == 0 {
			note(partition(t, 5, func(uint64) map[[2]uint64]bool { return both(edges, bits) }))
		}
	}
	pairs := directed(5)
	oneWay := 30
	if long {
		oneWay = 3000
	}
	for range oneWay {
		bits := rng.Uint64() & rng.Uint64() // a quarter of the links
		note(partition(t, 5, func(uint64) map[[2]uint64]bool { return chosenCut(pairs, bits) }))
	}
	for _, named := range []struct {
		name string
		keep func(a, b, leader uint64) bool
	}{
		{"leader alone", func(a, b, l uint64) bool { return a != l && b != l }},
		{"leader hears no peer", func(_, b, l uint64) bool { return b != l }},
		{"no peer hears the leader", func(a, _, l uint64) bool { return a != l }},
		{"all meet at one follower", func(a, b, l uint64) bool { hub := l%5 + 1; return a == hub || b == hub }},
		{"all meet at the leader", func(a, b, l uint64) bool { return a == l || b == l }},
		{"ring", func(a, b, _ uint64) bool { return a%5+1 == b || b%5+1 == a }},
		{"chain", func(a, b, _ uint64) bool { return a+1 == b || b+1 == a }},
		{"bridge", func(a, b, _ uint64) bool { return a == 3 || b == 3 || (a < 3) == (b < 3) }},
		{"one link of the leader", func(a, b, l uint64) bool { x := l%5 + 1; return !(a == l && b == x || a == x && b == l) }},
	} {
		t.Log(named.name)
		note(partition(t, 5, func(leader uint64) map[[2]uint64]bool {
			cut := map[[2]uint64]bool{}
			for _, p := range directed(5) {
				cut[p] = !named.keep(p[0], p[1], leader)
			}
			return cut
		}))
	}
	t.Logf("%d partitions, a node led in %d of them", runs, led)
}
