package fakestore_test

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
)

// TestWorkerStops shows how to test a program that loses its lock. docs/locks.md links to it.
func TestWorkerStops(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s, err := session.Open(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		lk, err := lock.Acquire(t.Context(), s, "job")
		if err != nil {
			t.Fatal(err)
		}
		c.Cut()
		time.Sleep(session.DefaultTTL)
		if lk.Valid() {
			t.Error("the lock is held beyond its TTL")
		}
		c.Heal()
	})
}
