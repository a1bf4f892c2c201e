package ring_test

import (
	"context"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	. "github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/doozertest"
)

// hang limits every wait in these tests.
const hang = time.Minute

func startStore(t testing.TB) *doozertest.Cluster { return doozertest.Start(t, doozertest.Options{}) }

// connect returns a client of the store, which may be stopped.
func connect(s *doozertest.Cluster) *client.Client {
	return s.Client(client.WithoutWait(), client.WithTimeout(hang))
}

// open returns a Live that is closed when the test ends.
func open(t testing.TB, c *client.Client, name string, cfg Config) *Live {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	l, err := Open(ctx, c, name, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// create creates a ring with the nodes a, b and c.
func create(t testing.TB, c *client.Client, name string, f *File) int64 {
	t.Helper()
	for _, n := range []string{"a", "b", "c"} {
		if err := f.Add(n, Spec{Addr: n + ":1"}); err != nil {
			t.Fatal(err)
		}
	}
	rev, err := Create(t.Context(), c, name, f)
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// edit changes a ring.
func edit(t testing.TB, c *client.Client, name string, fn func(*File) error) int64 {
	t.Helper()
	rev, err := Edit(t.Context(), c, name, fn)
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

func set(t testing.TB, c *client.Client, path, value string) int64 {
	t.Helper()
	rev, err := c.Set(t.Context(), path, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// wait waits for an epoch and returns its ring.
func wait(t testing.TB, l *Live, epoch int64) *Ring {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	r, err := l.Wait(ctx, epoch)
	if err != nil {
		t.Fatalf("epoch %d: %v; status %+v", epoch, err, l.Status())
	}
	return r
}
