package lock

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
)

// ErrNotKept means that the lock's session is not kept. Such a lock is released
// when its session expires, and Break does not release it earlier.
var ErrNotKept = errors.New("the lock's session is not kept, so it expires by itself")

// Break releases a lock whose session was kept with session.Session.Keep. token
// identifies the holder. Break does not cancel the holder's context, but the store
// rejects further writes with the holder's token.
func Break(ctx context.Context, st session.Store, name string, token int64) error {
	if !line.ValidName(name) {
		return fmt.Errorf("lock %s: %w", name, ErrBadName)
	}
	lines, err := line.All(ctx, st, name)
	if err != nil {
		return fmt.Errorf("lock %s: %w", name, err)
	}
	for _, l := range lines {
		for _, e := range l.Entries {
			if l.Name == name && e.Rev == token {
				return breakEntry(ctx, st, name, e)
			}
		}
	}
	return fmt.Errorf("lock %s: %w", name, fmt.Errorf("%w: no queue entry has token %d", client.ErrNotExist, token))
}

func breakEntry(ctx context.Context, st session.Store, name string, e line.Entry) error {
	t := recipe.Delete(e.Path, e.Rev)
	t.Message = "broken by hand"
	f, err := st.Get(ctx, session.PathOf(e.Session))
	switch {
	case errors.Is(err, client.ErrNotExist):
	case err != nil:
		return fmt.Errorf("lock %s: %w", name, err)
	default:
		if r, err := session.ParseRecord(f.Value); err != nil || !r.Kept() {
			return fmt.Errorf("lock %s: %w", name, ErrNotKept)
		}
		t.If = append(t.If, client.Unchanged(f.Path, f.Rev))
		t.Do = append(t.Do, client.DelOp(f.Path))
	}
	if _, err := st.Txn(ctx, t); err != nil {
		return fmt.Errorf("lock %s: %w", name, err)
	}
	return nil
}
