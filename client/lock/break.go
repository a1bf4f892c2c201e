package lock

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
)

// ErrNotKept means that the lock's session is not kept. Such a lock is released
// when its session expires, and Break does not release it earlier.
var ErrNotKept = errors.New("the lock's session is not kept, so it expires by itself")

// Break releases a lock whose session was kept with session.Session.Keep. token
// identifies the holder. Break does not cancel the holder's context, but the store
// rejects further writes with the holder's token.
//
// Break ends the holder's session too, unless the entry was written by another identity.
// It also deletes an entry whose name has no valid session id, since that never expires either.
func Break(ctx context.Context, st session.Store, name string, token int64) error {
	if !lockqueue.ValidName(name) {
		return fmt.Errorf("lock %s: %w", name, ErrBadName)
	}
	queues, err := lockqueue.ReadAll(ctx, st, name)
	if err != nil {
		return fmt.Errorf("lock %s: %w", name, err)
	}
	for _, q := range queues {
		for _, e := range q.Entries {
			if q.Name == name && e.Rev == token {
				if err := breakEntry(ctx, st, e); err != nil {
					return fmt.Errorf("lock %s: %w", name, err)
				}
				return nil
			}
		}
	}
	return fmt.Errorf("lock %s: %w", name, fmt.Errorf("%w: no queue entry has fencing token %d", client.ErrNotExist, token))
}

func breakEntry(ctx context.Context, st session.Store, e lockqueue.Entry) error {
	t := recipe.Delete(e.Path, e.Rev)
	t.Message = "broken by hand"
	if e.Session != "" {
		if err := endKeptSession(ctx, st, e, &t); err != nil {
			return err
		}
	}
	if _, err := st.Txn(ctx, t); err != nil {
		return err
	}
	_ = lockqueue.Tidy(ctx, st, e.Name()) // the lock is released, and a sweep tries again
	return nil
}

// endKeptSession adds the deletion of an entry's session to t, if one identity has written both.
// The name of an entry doesn't prove that, and the session may hold other locks.
func endKeptSession(ctx context.Context, st session.Store, e lockqueue.Entry, t *client.Txn) error {
	f, err := st.Get(ctx, session.PathOf(e.Session))
	if errors.Is(err, client.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if r, err := liveness.ParseRecord(f.Value); err != nil || !r.Kept() {
		return ErrNotKept
	}
	entry, err := st.Get(ctx, e.Path)
	if err != nil {
		return err
	}
	if recipe.SameIdentity(entry.Author, f.Author) {
		t.If = append(t.If, client.Unchanged(f.Path, f.Rev))
		t.Do = append(t.Do, client.DelOp(f.Path))
	}
	return nil
}
