package httpsession

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// crowd is more waiters than a node watches.
const crowd = watchedWaiters + 20

// enqueue adds the places from first to last to the queue of the lock a, and returns the last response.
func (n *node) enqueue(t *testing.T, id, fields string, first, last int) (r response) {
	t.Helper()
	for place := first; place <= last; place++ {
		r = n.send(t.Context(), `PUT /v1/locks/a {"session":%q,"place":%d,%s}`, id, place, fields)
		if r.status == 0 {
			t.Fatalf("place %d: %+v", place, r)
		}
	}
	return r
}

// The waiters in a long queue share one read of it, and a release wakes exactly the next holders.
func TestLongQueue(t *testing.T) {
	for _, tt := range []struct {
		holder, waiter string
		holders        int
		ahead, next    int // of the last waiter; after one release
	}{
		{`"why":"x"`, `"why":"x"`, 1, crowd - 1, 1},
		{`"limit":20`, `"limit":20`, 20, crowd - 1, 1},
		{`"limit":40`, `"limit":40`, 40, crowd - 1, 1},
		{`"mode":"write"`, `"mode":"read"`, 1, 1, crowd - 1},
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			n := startNode(t, st)
			id, _ := n.live(t)
			n.enqueue(t, id, tt.holder, 1, tt.holders)
			n.enqueue(t, id, tt.waiter, tt.holders+1, crowd)
			time.Sleep(listingAge)
			if r := n.enqueue(t, id, tt.waiter, crowd, crowd); r.Held || r.Ahead != tt.ahead {
				t.Errorf("%s: the last waiter got %+v, want %d ahead", tt.waiter, r, tt.ahead)
			}
			synctest.Sleep(listingAge)

			before := st.Count()
			held := make([]bool, crowd+1)
			var requests sync.WaitGroup
			for place := tt.holders + 1; place <= crowd; place++ {
				requests.Go(func() {
					held[place] = n.send(t.Context(), "GET /v1/locks/a?session=%s&place=%d&wait_ms=2000", id, place).Held
				})
				synctest.Wait()
			}
			after := st.Count()
			if walks, gets := after.Walks-before.Walks, after.Gets-before.Gets; walks != 1 || gets > 4*crowd {
				t.Errorf("%s: the waiters made %d reads of the queue and %d of files, want 1, and a few each", tt.waiter, walks, gets)
			}

			n.want(t, 200, "DELETE /v1/locks/a?session=%s", id)
			requests.Wait()
			waiters := held[tt.holders+1:]
			if slices.Contains(waiters[:tt.next], false) || slices.Contains(waiters[tt.next:], true) {
				t.Errorf("%s: after a release, the waiters hold %v, want the first %d", tt.waiter, waiters, tt.next)
			}
		})
	}
}

// One live reader shows that a writer has to wait. The node need not read the others' sessions.
func TestWriterBehindManyReaders(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id, _ := n.live(t)
		n.enqueue(t, id, `"mode":"read"`, 1, crowd)
		synctest.Sleep(listingAge)
		before := st.Count().Gets
		r := n.enqueue(t, id, `"mode":"write"`, crowd+1, crowd+1)
		if gets := st.Count().Gets - before; r.Held || gets > 20 {
			t.Errorf("the writer got %+v after %d reads of files, want to wait after a few", r, gets)
		}
	})
}

// Any holder of a semaphore may release it, and the entries directly ahead may stay or give up.
func TestSemaphoreWakes(t *testing.T) {
	for _, leave := range [][]int{{1, 2}, {1, 3}, {3, 2}} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			n := startNode(t, st)
			id := n.open(t)
			n.enqueue(t, id, `"limit":2`, 1, 4)
			for i, place := range leave {
				time.AfterFunc(time.Duration(i+1)*time.Second, func() {
					n.send(t.Context(), "DELETE /v1/locks/a?session=%s&place=%d", id, place)
				})
			}
			start := time.Now()
			r := n.send(t.Context(), "GET /v1/locks/a?session=%s&place=4&wait_ms=5000", id)
			if took := time.Since(start); !r.Held || took != 2*time.Second {
				t.Errorf("%v leave: got %+v after %v, want the lock after 2s", leave, r, took)
			}
		})
	}
}

// A shared listing lacks the newest entries. It must not let a second client hold the lock.
func TestOutdatedListing(t *testing.T) {
	for _, tt := range []struct{ old, holder, waiter string }{
		{`"limit":2`, `"why":"x"`, `"why":"x"`},
		{`"mode":"read"`, `"mode":"write"`, `"mode":"read"`},
		{`"mode":"write"`, `"mode":"write"`, `"mode":"read"`},
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			n := startNode(t, st)
			old, id := n.open(t), n.open(t)
			n.enqueue(t, old, tt.old, 1, crowd)
			n.want(t, 200, "DELETE /v1/sessions/%s", old)
			holder := n.enqueue(t, id, tt.holder, 1, 1)
			if waiter := n.enqueue(t, id, tt.waiter, 2, 2); !holder.Held || waiter.Held {
				t.Errorf("after %s: the holder got %+v, and the waiter %+v", tt.old, holder, waiter)
			}
		})
	}
}

// A reader waits for every writer ahead, also if the last one gives up.
func TestReaderBehindWriters(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.enqueue(t, id, `"mode":"write"`, 1, 2)
		n.enqueue(t, id, `"mode":"read"`, 3, 3)
		time.AfterFunc(time.Second, func() { n.send(t.Context(), "DELETE /v1/locks/a?session=%s&place=2", id) })
		if r := n.want(t, 202, "GET /v1/locks/a?session=%s&place=3&wait_ms=2000", id); r.Ahead != 1 {
			t.Errorf("got %+v, want 1 ahead", r)
		}
	})
}

// A waiter that arrives behind many dead ones needs one TTL for each watchedWaiters of them, and
// learns that they are overdue.
func TestLongQueueOfTheDead(t *testing.T) {
	for _, dead := range []int{watchedWaiters, crowd} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				first, n := startNode(t, st), startNode(t, st)
				ids := make([]string, dead)
				for i := range ids {
					ids[i] = first.open(t)
				}
				first.Close()
				for _, id := range ids {
					st.Set("/lock/a/e/"+id+"-1", "{}")
					if id == ids[longQueue] {
						n.want(t, 202, "GET /v1/locks/a?session=%s", id) // its listing lacks the rest
					}
				}
				id, _ := n.live(t)
				n.want(t, 202, `PUT /v1/locks/a {"session":%q}`, id)
				time.Sleep(ttl * 2 / 3)
				if r := n.send(t.Context(), `PUT /v1/locks/a {"session":%q}`, id); !r.Overdue {
					t.Errorf("got %+v, want overdue", r)
				}
				bound := ttl * 12 / 10
				if dead > watchedWaiters {
					bound += bound + 4*time.Second
				}
				if took := ttl*2/3 + n.await(t, "a", id); took > bound {
					t.Errorf("held after %v, want at most %v", took, bound)
				}
				n.fails(t, doozerpb.Code_NOENT, "GET /v1/locks/a?session=%s", ids[0])
			})
		})
	}
}
