package rollout

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
)

// Memo is the result of the last turn. It stays in the lock when no instance runs.
type Memo struct {
	// Proved is a rev with the last settings that the program of that turn has proved.
	Proved int64 `json:"proved"`
	// Failed is a rev with the settings that have failed in that turn, or 0.
	Failed int64 `json:"failed,omitempty"`
}

// ReadMemo returns the memo of a lock, which is zero if the lock has none.
func ReadMemo(ctx context.Context, st session.Store, lock string, opts ...client.ReadOption) (Memo, error) {
	f, err := st.Get(ctx, lockqueue.ValuePath(lock), opts...)
	if err != nil && !errors.Is(err, client.ErrNotExist) {
		return Memo{}, err
	}
	var m Memo
	if json.Unmarshal(lockqueue.DecodeMemo(f.Value), &m) != nil {
		return Memo{}, nil
	}
	return m, nil
}
