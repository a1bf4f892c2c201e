package integration

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// increment is a function for Update.
func increment(f client.File) ([]byte, error) {
	n, _ := strconv.Atoi(string(f.Value))
	return strconv.AppendInt(nil, int64(n)+1, 10), nil
}

// No change is lost with many concurrent writers.
func TestUpdate(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				for range 5 {
					if _, err := cl.Update(t.Context(), "/n", increment, client.Message("one more")); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if f, err := cl.Get(t.Context(), "/n"); err != nil || string(f.Value) != "50" {
			t.Errorf("50 updates came to %s, %v", f.Value, err)
		}
	})
}

// Update creates a missing file, writes nothing if fn returns the current value or
// an error, and rejects conditions. fn may modify the value in place.
func TestUpdateOnce(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		ctx := t.Context()
		rev, err := cl.Update(ctx, "/a", func(f client.File) ([]byte, error) {
			if f.Rev != 0 || f.Path != "/a" || f.Value != nil {
				t.Errorf("a missing file is %+v", f)
			}
			return nil, nil
		})
		if f, getErr := cl.Get(ctx, "/a"); err != nil || getErr != nil || f.Rev != rev || f.Len != 0 {
			t.Errorf("an empty file: rev %d, %v; %+v, %v", rev, err, f, getErr)
		}
		same, err := cl.Update(ctx, "/a", func(f client.File) ([]byte, error) { return f.Value, nil })
		if err != nil || same != rev {
			t.Errorf("the same value: rev %d after %d, %v", same, rev, err)
		}
		rev = mustSet(t, cl, "/a", "b a")
		next, err := cl.Update(ctx, "/a", func(f client.File) ([]byte, error) { slices.Sort(f.Value); return f.Value, nil })
		if f, _ := cl.Get(ctx, "/a"); err != nil || next <= rev || string(f.Value) != " ab" {
			t.Errorf("changed in place: rev %d after %d, %q, %v", next, rev, f.Value, err)
		}
		calls := 0
		no := &client.RevMismatchError{Path: "/other"}
		_, err = cl.Update(ctx, "/a", func(client.File) ([]byte, error) { calls++; return []byte("x"), no })
		if f, _ := cl.Get(ctx, "/a"); !errors.Is(err, no) || calls != 1 || f.Rev != next {
			t.Errorf("an error of the function: %v after %d calls", err, calls)
		}
		for _, cond := range []client.WriteOption{client.IfRev(rev), client.IfMissing(), client.IfExists()} {
			if _, err := cl.Update(ctx, "/a", increment, cond); !errors.Is(err, client.ErrBadRequest) {
				t.Errorf("with a condition: %v", err)
			}
		}
	})
}

// If other clients keep changing the file, Update fails at its deadline and changes
// nothing.
func TestUpdateGivesUp(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client(client.WithTimeout(3 * time.Second))
		mustSet(t, cl, "/a", "1")
		other := func(f client.File) ([]byte, error) {
			mustSet(t, cl, "/a", "theirs")
			return []byte("mine"), nil
		}
		start := time.Now()
		_, err := cl.Update(t.Context(), "/a", other)
		if !errors.Is(err, client.ErrRevMismatch) || !errors.Is(err, context.DeadlineExceeded) || !client.Retryable(err) {
			t.Errorf("update: %v", err)
		}
		if d := time.Since(start); d < 2*time.Second || d > 4*time.Second {
			t.Errorf("it gave up after %v", d)
		}
		if f, _ := cl.Get(t.Context(), "/a"); string(f.Value) != "theirs" {
			t.Errorf("the file is %q", f.Value)
		}
		cl.Close()
		if _, err := cl.Update(t.Context(), "/a", increment); !errors.Is(err, client.ErrClosed) || client.Retryable(err) {
			t.Errorf("closed: %v", err)
		}
	})
}
