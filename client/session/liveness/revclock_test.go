package liveness

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
)

// TestRevClock compares a revClock with a list of all responses. It may be late, but never early.
func TestRevClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 1))
		var clk revClock
		var times []time.Time // of rev 0, 1 and so on
		for rev := range int64(3000) {
			time.Sleep(time.Duration(random.Int64N(int64(10 * time.Second >> random.IntN(14)))))
			clk.add(0, rev)
			times = append(times, time.Now())
			asked := max(0, rev-random.Int64N(1<<random.IntN(14)))
			gap := time.Second << random.IntN(5)
			first := rev
			for first > asked && times[first].Sub(times[first-1]) <= gap {
				first--
			}
			if got := clk.reachedAt(asked, gap); got.Before(times[first]) {
				t.Fatalf("since(%d, %v) is %v too early", asked, gap, times[first].Sub(got))
			}
		}
		if len(clk.observations) > 400 {
			t.Errorf("%d notes", len(clk.observations))
		}
	})
}

// failoverStore is a store whose number of failovers a test can set.
type failoverStore struct {
	Store
	count uint64
}

func (f *failoverStore) Failovers() uint64 { return f.count }

func TestRevClockEndsAtFailover(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		store := &failoverStore{Store: c}
		clk := revClock{Store: store}
		rev := st.Set("/a", "")
		read := func(opts ...client.ReadOption) {
			if _, err := clk.Get(t.Context(), "/a", opts...); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		check := func(after string, want time.Duration) {
			if got := time.Since(clk.reachedAt(rev, time.Hour)); got != want {
				t.Errorf("after %s, the file is %v old, want %v", after, got, want)
			}
		}
		read(client.Local())
		check("a local read", 0)
		read()
		read()
		check("two reads", 2*time.Second)
		store.count++
		check("a failover", 0)
		read()
		check("a read at the next node", time.Second)
		c.Fault(func(string, string) fakestore.Fault {
			store.count++
			return fakestore.None
		})
		read()
		check("a response that may be from the previous node", 0)
	})
}

// An outage doesn't count as silence, even if the session is first read after it.
func TestRevClockOmitsOutage(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		ownerClient := st.Client()
		owner := open(t, ownerClient)
		c := st.Client()
		g, _ := span(t, open(t, c))
		ownerClient.Cut()
		c.Cut()
		time.Sleep(3 * owner.TTL())
		c.Heal()
		healed := time.Now()
		if died := <-awaitDeath(t, g.Store(), owner.ID()); died.Sub(healed) < owner.TTL() {
			t.Errorf("the session expired %v after the outage", died.Sub(healed))
		}
	})
}
