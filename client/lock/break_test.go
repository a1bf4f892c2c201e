package lock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// A kept lock outlives its program and is released only by Break.
func TestBreak(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		lk := acquire(t, a, "x")
		if err := Break(t.Context(), b.Client, "x", lk.Token()); !errors.Is(err, ErrNotKept) {
			t.Error(err)
		}
		if err := a.Keep(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.Close()
		next := acquireLater(t, b, "x")
		synctest.Sleep(need.Size(time.Hour, 10*time.Hour))
		if acquired(next) {
			t.Fatal("another client acquired a kept lock")
		}
		if _, err := Try(t.Context(), b.Session, "x"); !errors.Is(err, ErrHeld) {
			t.Error(err)
		}
		if err := Break(t.Context(), b.Client, "x", lk.Token()+1000); !errors.Is(err, client.ErrNotExist) {
			t.Error(err)
		}
		if err := Break(t.Context(), b.Client, "a//b", 1); !errors.Is(err, ErrBadName) {
			t.Error(err)
		}
		if err := Break(t.Context(), b.Client, "x", lk.Token()); err != nil {
			t.Error(err)
		}
		release(t, <-next)
		if left := st.Files("/lock/x/e/*"); len(left) > 0 {
			t.Error("remaining entries:", left)
		}
	})
}

// Without keys, each connection of a program is another author.
func TestBreakAfterReconnect(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a := sessiontest.Start(t, st)
		token, err := st.Client().Set(t.Context(), "/lock/x/e/"+a.ID()+"-1", nil)
		if err := errors.Join(err, a.Keep(t.Context()), Break(t.Context(), a.Client, "x", token)); err != nil {
			t.Fatal(err)
		}
		if left := st.Files("/session/*"); len(left) > 0 {
			t.Error("remaining sessions:", left)
		}
	})
}

// Scripts that only keep and break locks never run long enough to sweep.
func TestBreakLeavesNoFile(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		lk := acquire(t, a, "x")
		if err := a.Keep(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.Close()
		if err := Break(t.Context(), b.Client, "x", lk.Token()); err != nil {
			t.Fatal(err)
		}
		if left := st.Files("/lock/**"); len(left) > 0 {
			t.Error("remaining files:", left)
		}
	})
}

// An entry whose session id has the wrong form never expires, so Break must release it.
func TestBreakWithoutSession(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		token := st.Set("/lock/x/e/0123456789abcdef-1", `{"v":1,"nonce":"n"}`)
		p := sessiontest.Start(t, st)
		if _, err := Try(t.Context(), p.Session, "x"); !errors.Is(err, ErrHeld) {
			t.Fatalf("Try = %v, want ErrHeld", err)
		}
		if err := Break(t.Context(), p.Client, "x", token); err != nil {
			t.Fatal(err)
		}
		release(t, acquire(t, p, "x"))
	})
}

// The reply to the heartbeat that marks the session as kept is lost, and the
// program exits. The lock stays held.
func TestKeepAndClose(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		acquire(t, p, "x")
		p.Client.Fault(func(op, path string) fakestore.Fault {
			if op == "txn" {
				return fakestore.LoseReply
			}
			return fakestore.None
		})
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Keep(short); err == nil {
			t.Fatal("Keep reported no error although its reply was lost")
		}
		p.Client.Fault(nil) // the session still waits for the reply
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if _, err := Try(t.Context(), sessiontest.Start(t, st).Session, "x"); !errors.Is(err, ErrHeld) {
			t.Error("another client acquired a kept lock:", err)
		}
	})
}

// A waiter whose entry is deleted by hand joins the queue again. A holder loses the
// lock.
func TestDeletedByHand(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		lk := acquire(t, a, "x")
		next := acquireLater(t, b, "x")
		entries := st.Files("/lock/x/e/*")
		if len(entries) != 2 {
			t.Fatalf("%d entries, want 2", len(entries))
		}
		// The waiter's entry goes first, or it could acquire the lock between the deletions.
		for _, e := range entries {
			if e.Path != lk.Path() {
				st.Del(e.Path)
			}
		}
		st.Del(lk.Path())
		time.Sleep(time.Second)
		st.Set("/lock/x/e/zz", "not an entry")
		synctest.Sleep(time.Second)
		if err := lk.Check(t.Context()); !errors.Is(err, session.ErrLost) || !cancelled(lk.Context()) {
			t.Error("Check of a deleted entry:", err)
		}
		if _, err := lk.Set(t.Context(), "/data", nil); !errors.Is(err, session.ErrLost) {
			t.Error(err)
		}
		release(t, <-next)
	})
}

// If the session of a live holder is deleted by hand, the next client acquires the
// lock only after the holder has noticed, at its next heartbeat.
func TestSessionDeletedByHand(t *testing.T) {
	for _, after := range []time.Duration{0, time.Second, 4 * time.Second} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
			lk := acquire(t, a, "x")
			next := acquireLater(t, b, "x")
			time.Sleep(2*ttl + after)
			deleted := time.Now()
			st.Del(session.PathOf(a.ID()))
			second := <-next
			if !cancelled(lk.Context()) || !errors.Is(context.Cause(lk.Context()), session.ErrLost) {
				t.Errorf("after %v, two clients hold the lock", after)
			}
			if took := time.Since(deleted); took > ttl {
				t.Errorf("the next client waited for %v", took)
			}
			release(t, second)
		})
	}
}

// A writer also waits for a live reader whose session is deleted if it is not directly ahead.
func TestReaderDeletedByHand(t *testing.T) {
	for after := ttl / 7; after < ttl; after += ttl / 7 {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			reader := sessiontest.Start(t, st)
			reading := acquire(t, reader, "x", Read())
			nearest := acquire(t, sessiontest.Start(t, st), "x", Read())
			writing := acquireLater(t, sessiontest.Start(t, st), "x", Write())
			time.Sleep(after)
			st.Del(session.PathOf(reader.ID()))
			release(t, nearest)
			<-writing
			if reading.Valid() {
				t.Errorf("after %v, a reader and a writer hold the lock", after)
			}
		})
	}
}

// The store is restored from a backup that contains one of two locks. Both locks
// are lost, and the store rejects writes by their holders. Both can be acquired
// again at once, with larger tokens.
func TestRestored(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		old := []*Lock{acquire(t, a, "early")}
		waits := acquireLater(t, b, "early")
		backup := st.Rev()
		old = append(old, acquire(t, a, "late"))
		st.Restore(backup)
		for i, lk := range old {
			if !cancelled(lk.Context()) || lk.Valid() || !errors.Is(context.Cause(lk.Context()), session.ErrLost) {
				t.Errorf("%s is still held: %v", lk.Name(), context.Cause(lk.Context()))
			}
			if _, err := lk.Set(t.Context(), "/x", nil); !errors.Is(err, session.ErrLost) {
				t.Errorf("a write under %s: %v", lk.Name(), err)
			}
			began := time.Now()
			var again *Lock
			if i == 0 {
				again = <-waits
			} else {
				again = acquire(t, b, lk.Name())
			}
			if again.Token() <= lk.Token() || time.Since(began) > time.Second {
				t.Errorf("%s: token %d after %d, acquired in %v", lk.Name(), again.Token(), lk.Token(), time.Since(began))
			}
			release(t, again)
		}
	})
}
