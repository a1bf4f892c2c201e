package lock

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// A read of the queue costs as much as the queue is long. These tests check that an event doesn't
// make many waiters read it, which would fill a slow link.

// countQueueReads counts p's reads of the whole queue x from now on.
func countQueueReads(p *sessiontest.Program) *atomic.Int64 {
	var reads atomic.Int64
	p.Client.Fault(func(op, glob string) fakestore.Fault {
		if op == "walk" && glob == "/lock/x/e/*" {
			reads.Add(1)
		}
		return fakestore.None
	})
	return &reads
}

func TestGivingUpCausesNoReads(t *testing.T) {
	direct := func(st session.Store) session.Store { return st }
	for _, tt := range []struct {
		name  string
		limit int
		wrap  func(session.Store) session.Store
	}{
		{"mutex", 1, direct},
		{"semaphore", 2, direct},
		{"semaphore without Await", 2, func(st session.Store) session.Store { return noAwaitStore{st} }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				s, err := session.Open(t.Context(), tt.wrap(st.Client()), session.TTL(ttl))
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				p := &sessiontest.Program{Session: s}
				limit := Limit(tt.limit)
				var held *Lock
				for range tt.limit {
					held = acquire(t, p, "x", limit)
				}
				impatient, giveUp := context.WithCancel(t.Context())
				var patient []<-chan *Lock
				for range 10 {
					patient = append(patient, acquireLater(t, p, "x", limit))
					acquireWithin(impatient, p, "x", limit)
				}
				synctest.Sleep(ttl / 2)

				before := st.Count().Walks
				giveUp()
				synctest.Sleep(ttl / 2) // the session deletes the entries in the background
				if reads := st.Count().Walks - before; reads > 0 {
					t.Errorf("the queue was read %d times, want 0", reads)
				}

				for i, next := range patient {
					release(t, held)
					if !acquired(next) {
						t.Fatalf("waiter %d did not get the lock", i)
					}
					held = <-next
				}
			})
		})
	}
}

// All readers behind a writer notice its silence at the same time.
func TestSilentWriterCausesNoReads(t *testing.T) {
	for name, holder := range map[string]Option{"it holds": nil, "behind a reader": Read(), "behind a writer": Write()} {
		t.Run(name, func(t *testing.T) {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				writer := sessiontest.Start(t, st)
				p := sessiontest.Start(t, st)
				if holder != nil {
					acquire(t, p, "x", holder)
				}
				acquireLater(t, writer, "x", Write())
				for range 10 {
					acquireLater(t, p, "x", Read())
				}
				synctest.Sleep(ttl / 2)

				before := st.Count().Walks
				writer.Client.Cut()
				synctest.Sleep(ttl * 3 / 4)
				if reads := st.Count().Walks - before; reads > 0 {
					t.Errorf("the queue was read %d times, want 0", reads)
				}
			})
		})
	}
}

// A program dies, and a live waiter stands behind each of its entries in a long queue.
func TestDeathCausesNoReads(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dying := sessiontest.Start(t, st)
		p := sessiontest.Start(t, st)
		acquire(t, p, "x")
		for range 10 {
			acquireLater(t, p, "x")
		}
		for range 10 {
			acquireLater(t, dying, "x")
			acquireLater(t, p, "x")
		}
		synctest.Sleep(ttl / 2)

		reads := countQueueReads(p)
		dying.Client.Cut()
		synctest.Sleep(takeoverBound)
		if n := reads.Load(); n > 0 {
			t.Errorf("the queue was read %d times, want 0", n)
		}
		if left := st.Files("/lock/x/e/" + dying.ID() + "*"); len(left) > 0 {
			t.Errorf("%d entries of the dead program remain", len(left))
		}
	})
}

// The first waiter of a semaphore watches all holders, so their silence needs no new read.
func TestSilentHolderCausesNoReads(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		holder := sessiontest.Start(t, st)
		for range 3 {
			acquire(t, holder, "x", Limit(3))
		}
		p := sessiontest.Start(t, st)
		acquireLater(t, p, "x", Limit(3))

		reads := countQueueReads(p)
		holder.Client.Cut()
		synctest.Sleep(ttl * 3 / 4)
		if n := reads.Load(); n > 0 {
			t.Errorf("the queue was read %d times, want 0", n)
		}
	})
}

// A writer removes dead readers concurrently, so it doesn't read the queue for each.
func TestDeadReadersCauseFewReads(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		acquire(t, p, "x", Read())
		for range 30 {
			dying := sessiontest.Start(t, st)
			acquire(t, dying, "x", Read())
			dying.Client.Cut()
		}
		p.Client.Delay(time.Millisecond)
		acquireLater(t, p, "x", Write())
		synctest.Sleep(ttl / 4)

		reads := countQueueReads(p)
		synctest.Sleep(takeoverBound)
		if n := reads.Load(); n > 1 {
			t.Errorf("the queue was read %d times, want at most 1", n)
		}
		if left := st.Files("/lock/x/e/*"); len(left) != 2 {
			t.Errorf("%d entries remain, want 2", len(left))
		}
	})
}

// When the reader directly ahead releases the lock, a writer stops watching former readers.
func TestReleasedReadersAreNotWatched(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		quick := sessiontest.Start(t, st)
		first := acquire(t, quick, "x", Read())
		acquire(t, sessiontest.Start(t, st), "x", Read())
		last := acquire(t, quick, "x", Read())
		writer := sessiontest.Start(t, st)
		acquireLater(t, writer, "x", Write())
		time.Sleep(ttl / 2)
		release(t, first)
		release(t, last)
		synctest.Sleep(ttl / 2)

		released := session.PathOf(quick.ID())
		writer.Client.Fault(func(_, path string) fakestore.Fault {
			if path == released {
				t.Error("the session of a former reader is watched")
			}
			return fakestore.None
		})
		synctest.Sleep(ttl / 2)
	})
}

// A dead program had many entries when the waiter read the queue. The waiter deletes those that
// remain in one transaction, because each write waits for the disk.
func TestDeathCausesOneWrite(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		busy := sessiontest.Start(t, st)
		p := sessiontest.Start(t, st)
		early, finish := context.WithCancel(t.Context())
		acquire(t, p, "x")
		for range 20 {
			acquireWithin(early, busy, "x")
		}
		for range 10 {
			acquireLater(t, p, "x")
		}
		acquireLater(t, busy, "x")
		waiter := sessiontest.Start(t, st)
		acquireLater(t, waiter, "x")
		acquireLater(t, busy, "x")
		time.Sleep(ttl / 2)
		finish()
		synctest.Sleep(ttl / 2)

		var writes atomic.Int64
		waiter.Client.Fault(func(op, path string) fakestore.Fault {
			if op == "txn" && strings.HasPrefix(path, "/lock/x/e/") {
				writes.Add(1)
			}
			return fakestore.None
		})
		busy.Client.Cut()
		synctest.Sleep(takeoverBound)
		if n := writes.Load(); n != 1 {
			t.Errorf("the waiter sent %d deletions, want 1", n)
		}
	})
}
