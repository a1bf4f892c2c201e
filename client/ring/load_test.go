package ring

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

// No node gets more than the factor times its share, however uneven the keys are.
func TestLoadBound(t *testing.T) {
	for _, algo := range []Algo{HRW, Slots, MD5} {
		f := testFile(algo, 10)
		if err := f.SetWeight("node4", 3*One, false); err != nil {
			t.Fatal(err)
		}
		r := mustNew(t, f)
		l := NewLoad(1.25)
		busy := map[string]int{}
		var picked []*Node
		rnd := rand.New(rand.NewPCG(4, 1))
		for i := range 3000 {
			if len(picked) > 0 && rnd.IntN(3) == 0 {
				k := rnd.IntN(len(picked))
				l.Done(picked[k])
				busy[picked[k].Name]--
				picked = slices.Delete(picked, k, k+1)
			}
			n := l.Pick(r, fmt.Sprintf("key%d", rnd.IntN(3))) // three hot keys
			limit := math.Ceil(1.25 * float64(len(picked)+1) * float64(n.Weight) / 12000)
			picked = append(picked, n)
			busy[n.Name]++
			if float64(busy[n.Name]) > limit {
				t.Fatalf("%s: after %d picks %s has %d, its limit is %f", algo, i, n.Name, busy[n.Name], limit)
			}
		}
		for _, n := range picked {
			l.Done(n)
		}
		if l.total != 0 || len(l.byNode) != 0 {
			t.Errorf("%s: %d requests remain, %v", algo, l.total, l.byNode)
		}
	}
}

// The owner is picked first, and then the other nodes in the order of their ranks.
func TestLoadOrder(t *testing.T) {
	r := mustNew(t, testFile(HRW, 5))
	l := NewLoad(1)
	want := r.Owners(nil, "hello", 5)
	for i := range 10 {
		if n := l.Pick(r, "hello"); n != want[i%5] {
			t.Errorf("pick %d is %s, want %s", i, n.Name, want[i%5].Name)
		}
	}
	if n := NewLoad(1.25).Pick(mustNew(t, testFile(HRW, 0)), "x"); n != nil {
		t.Errorf("a ring without nodes: %v", n)
	}
	l.Done(&Node{Name: "nobody"}) // has no effect
}

// Several goroutines can share a Load.
func TestLoadShared(t *testing.T) {
	r := mustNew(t, testFile(HRW, 10))
	l := NewLoad(1.25)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 500 {
				l.Done(l.Pick(r, "hot"))
			}
		})
	}
	wg.Wait()
	if l.total != 0 {
		t.Errorf("%d requests remain", l.total)
	}
}

func TestMovesShape(t *testing.T) {
	if _, _, err := Moves(mustNew(t, testFile(HRW, 2)), mustNew(t, testFile(MD5, 2))); err != ErrShape {
		t.Error(err)
	}
	moves, total, err := Moves(mustNew(t, testFile(MD5, 0)), mustNew(t, testFile(MD5, 1)))
	if err != nil || math.Abs(total-1) > 1e-9 || len(moves) != 1 || moves[0].From != "" || moves[0].To != "node1" {
		t.Errorf("%v, %f, %v", moves, total, err)
	}
}
