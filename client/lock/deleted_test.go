package lock

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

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
		for _, e := range entries {
			st.Del(e.Path)
		}
		time.Sleep(time.Second)
		st.Set("/lock/x/e/zz", "not an entry")
		time.Sleep(time.Second)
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
