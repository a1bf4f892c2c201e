package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/fakestore"
)

// TestAdditions starts a copy during an outage, lets it lead, and stops it.
func TestAdditions(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, store *fakestore.Store) {
		wantHealth := func(want int) {
			t.Helper()
			w := httptest.NewRecorder()
			health(w, nil)
			if w.Code != want {
				t.Errorf("health responds with %d, want %d", w.Code, want)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		c := store.Client()
		c.Cut()
		time.AfterFunc(time.Minute, c.Heal)
		ended := make(chan error, 2)
		go func() { ended <- observe(ctx, c) }()
		s, err := openSession(ctx, c)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		wantHealth(http.StatusServiceUnavailable)

		go func() {
			ended <- election.Run(ctx, s, "scheduler", "a", func(ctx context.Context, l *election.Leadership) error {
				current.Store(l)
				return lead(ctx, l)
			})
		}()
		synctest.Sleep(time.Minute)
		wantHealth(http.StatusOK)

		stop()
		for range 2 {
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
		wantHealth(http.StatusServiceUnavailable)
		if len(store.Files("/jobs/progress")) == 0 {
			t.Error("the leader has not saved its progress")
		}
	})
}
