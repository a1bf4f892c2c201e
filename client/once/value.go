package once

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// Value returns the content of the file at path. If the content is older than
// maxAge, one of the callers in all programs computes it again with fn and writes
// the result to the file. The others get the old content in the meantime. Callers
// wait only if the file doesn't exist yet. The age is measured with the clocks of
// this machine and of the store's leader, which should agree.
//
// If fn fails, Value returns its error, together with the old content if there is
// any. fn's context is cancelled when ctx is cancelled, and before another program
// can take over.
//
// If the program that runs fn dies, another one takes over after the TTL of its
// session. Until then one caller in each program waits, and the others get the old
// content.
func Value(ctx context.Context, s *session.Session, path string, maxAge time.Duration,
	fn func(ctx context.Context) ([]byte, error)) ([]byte, error) {
	v := &cachedValue{s: (*liveness.Session)(s), path: path, maxAge: maxAge, fn: fn}
	got, err := v.get(ctx)
	if err != nil {
		return got, fmt.Errorf("value %s: %w", path, err)
	}
	return got, nil
}

// cachedValue holds the parameters of one call to Value.
type cachedValue struct {
	s      *liveness.Session
	path   string
	maxAge time.Duration
	fn     func(ctx context.Context) ([]byte, error)
}

// read returns the file and whether it is fresh. If the file doesn't exist, its Rev
// is 0.
func (v *cachedValue) read(ctx context.Context) (f client.File, fresh bool, err error) {
	f, err = v.s.Store().Get(ctx, v.path)
	if errors.Is(err, client.ErrNotExist) {
		return client.File{}, false, nil
	}
	return f, err == nil && time.Since(f.Time) <= v.maxAge, err
}

func (v *cachedValue) get(ctx context.Context) ([]byte, error) {
	old, fresh, err := v.read(ctx)
	if err != nil || fresh {
		return old.Value, err
	}
	// Use a hash, because the path may have parts that are not allowed in the name
	// of a lock.
	sum := sha256.Sum256([]byte(v.path))
	name := lockName("value/" + hex.EncodeToString(sum[:8]))
	acquire := lock.Acquire
	if old.Rev != 0 {
		if v.s.Recall(name) == computing {
			return old.Value, nil
		}
		v.s.Remember(name, computing)
		defer v.s.Remember(name, nil)
		acquire = lock.Try
	}
	lk, err := acquire(ctx, (*session.Session)(v.s), name, lock.Why(v.path))
	if errors.Is(err, lock.ErrHeld) {
		return old.Value, nil
	}
	if err != nil {
		return old.Value, err
	}
	defer lk.Release(context.WithoutCancel(ctx))
	return v.compute(ctx, lk)
}

// computing is the value that a session remembers while one of its callers computes the
// content.
const computing = "busy"

// compute calls fn under the lock, unless another program has updated the file in
// the meantime.
func (v *cachedValue) compute(ctx context.Context, lk *lock.Lock) ([]byte, error) {
	old, fresh, err := v.read(ctx)
	if err != nil || fresh {
		return old.Value, err
	}
	within, cancel := context.WithCancelCause(ctx)
	defer cancel(lock.ErrReleased)
	defer context.AfterFunc(lk.Context(), func() { cancel(context.Cause(lk.Context())) })()
	made, err := v.fn(within)
	if err != nil {
		return old.Value, err
	}
	if _, err := lk.Set(ctx, v.path, made); err != nil && !errors.Is(err, session.ErrLost) {
		return made, err
	}
	return made, nil // even if the lock was lost and another program computes it too
}
