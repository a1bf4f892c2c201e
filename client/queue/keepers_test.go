package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/httpsession"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// longIdle is enough time for an idle keeper to end, and for a sweep after that.
const longIdle = 5 * time.Minute

// Open sessions leave nothing of a queue that they no longer use, whether they held the
// keeper's lock or waited for it. The next worker starts a new keeper.
func TestIdleKeeperEnds(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		go httpsession.Sweep(t.Context(), st.Client(), func() bool { return true })
		q := open(t, st.Client())
		workers := []*sessiontest.Program{sessiontest.Start(t, st), sessiontest.Start(t, st)}
		for range 2 {
			for _, p := range workers {
				put(t, q, "job", Delay(time.Second))
				if err := reserve(t, q, p, "job", 2*time.Second).Done(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Sleep(longIdle)
			if left := st.Files("/lock/**"); len(left) > 0 {
				t.Fatal("remaining files:", left)
			}
		}
	})
}

// A keeper stays for a waiting worker, for a reserved job and for a delayed job.
func TestNeededKeeperStays(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		p := sessiontest.Start(t, st)
		time.AfterFunc(longIdle, func() {
			if _, err := q.Put(t.Context(), []byte("job"), Delay(time.Second), TTR(longIdle)); err != nil {
				t.Error(err)
			}
		})
		reserve(t, q, p, "job", longIdle+time.Minute)
		synctest.Sleep(longIdle + time.Minute)
		check(t, q, Stats{Ready: 1})

		if err := reserve(t, q, p, "job", time.Second).Release(t.Context(), longIdle); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(longIdle + time.Minute)
		check(t, q, Stats{Ready: 1})
	})
}
