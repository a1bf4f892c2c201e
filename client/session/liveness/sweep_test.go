package liveness

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// All recipes of a session share one sweep, which first ends the expired sessions.
func TestAfterSweep(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dead := PathOf(randomText())
		st.Set(dead, `{"v":1,"ttl_ms":1000}`)
		s := open(t, st.Client())
		var locks, services int // read after Close
		for key, calls := range map[string]*int{"locks": &locks, "services": &services} {
			s.AfterSweep(key, func(ctx context.Context, _ Store) error {
				if len(st.Files(dead)) > 0 {
					t.Error("the expired session still exists")
				}
				*calls++
				return errors.New("an error stops no other function")
			})
		}
		time.Sleep(10 * sweepInterval)
		s.Close()
		if locks != services || locks < 3 || locks > 20 {
			t.Errorf("%d and %d calls in ten intervals", locks, services)
		}
	})
}

// Dead sessions neither put off the first sweep nor make it longer, and it spares the live ones.
func TestSweepOfManyDead(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for range need.Size(10*sweepConcurrency, 3000) {
			st.Set(PathOf(randomText()), `{"v":1,"ttl_ms":15000}`)
		}
		open(t, st.Client(), withTTL(3*time.Minute))
		s := open(t, st.Client())
		s.AfterSweep("", func(context.Context, Store) error { return nil })
		synctest.Sleep(sweepInterval*3/2 + 2*DefaultTTL + time.Second)
		if n := len(st.Files(Dir + "/*")); n != 2 {
			t.Errorf("%d sessions remain, want the two live ones", n)
		}
	})
}

// Live sessions share the sweeps, even if their heartbeats are further apart than those.
func TestSweepsAreShared(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		const sessions = 20
		var all []*Session
		for range sessions {
			all = append(all, open(t, st.Client(), withTTL(10*time.Minute)))
			time.Sleep(10 * time.Second)
		}
		var sweeps atomic.Int64
		for _, s := range all {
			s.AfterSweep("", func(context.Context, Store) error {
				sweeps.Add(1)
				return nil
			})
		}
		synctest.Sleep(2 * sessions * sweepInterval)
		if n := sweeps.Load(); n < sessions || n > 4*sessions {
			t.Errorf("%d sweeps in %d intervals", n, 2*sessions)
		}
	})
}

func TestSweepKeepsUsersFile(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		path := PathOf(randomText())
		st.Set(path, `{"cookie":{"v":1,"ttl_ms":1000}}`)
		_, err := Sweep(t.Context(), st.Client())
		if err != nil || len(st.Files(path)) != 1 {
			t.Errorf("files %v, error %v", st.Files(path), err)
		}
	})
}
