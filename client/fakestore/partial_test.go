package fakestore

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// TestPartial reads a setting beside a counter that has filled the history.
func TestPartial(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Store) {
		config := s.tree.Config()
		config.History = 20
		s.mu.Lock()
		_, _ = s.command(&store.Command{Kind: store.Configure, Config: &config})
		s.mu.Unlock()
		c := s.Client()
		ctx := t.Context()
		good, _ := c.Set(ctx, "/app/limit", []byte("10"))
		then := time.Now()
		time.Sleep(time.Second)
		for range 50 {
			c.Set(ctx, "/app/counter", nil)
		}
		if rev, err := c.RevAt(ctx, "/app/**", then); err != nil || rev != good {
			t.Errorf("RevAt: %d, %v; want %d", rev, err, good)
		}
		var paths []string
		note := client.Partial(func(g client.Gap) { paths = append(paths, "gap "+g.Path) })
		for f := range c.Walk(ctx, "/app/**", client.AtRev(good), note) {
			paths = append(paths, f.Path)
		}
		if want := []string{"gap /app/counter", "/app/limit"}; !slices.Equal(paths, want) {
			t.Errorf("Walk: %q, want %q", paths, want)
		}
		if gaps, err := c.Gaps(ctx, "/app/**", client.AtRev(good)); err != nil || len(gaps) != 1 {
			t.Errorf("Gaps: %v, %v", gaps, err)
		}
		s.Forget()
		if _, err := c.Gaps(ctx, "/app/**", client.AtRev(good)); !errors.Is(err, client.ErrTooLate) {
			t.Errorf("Gaps after Forget: %v", err)
		}
	})
}
