package lock

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client/session/sessiontest"
)

const ttl = sessiontest.TTL

func acquire(t *testing.T, p *sessiontest.Program, name string, opts ...Option) *Lock {
	t.Helper()
	lk, err := Acquire(t.Context(), p.Session, name, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lk
}

// acquireLater calls Acquire in the background. The channel receives the lock.
func acquireLater(t *testing.T, p *sessiontest.Program, name string, opts ...Option) <-chan *Lock {
	return acquireWithin(t.Context(), p, name, opts...)
}

// acquireWithin is like acquireLater, but gives up when ctx is done.
func acquireWithin(ctx context.Context, p *sessiontest.Program, name string, opts ...Option) <-chan *Lock {
	got := make(chan *Lock, 1)
	go func() {
		if lk, err := Acquire(ctx, p.Session, name, opts...); err == nil {
			got <- lk
		}
	}()
	synctest.Wait()
	return got
}

// acquired reports whether got has a lock once all goroutines are idle.
func acquired(got <-chan *Lock) bool {
	synctest.Wait()
	return len(got) > 0
}

func release(t *testing.T, lk *Lock) {
	t.Helper()
	if err := lk.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// cancelled reports whether ctx is done once all goroutines are idle.
func cancelled(ctx context.Context) bool {
	synctest.Wait()
	return ctx.Err() != nil
}
