package lockqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Conf is the configuration of a queue. The first client that uses the queue writes
// it, and the others must use the same.
type Conf struct {
	V     int    `json:"v"`
	Mode  string `json:"mode"`
	Limit int    `json:"limit"`
}

// String describes the configuration, for example "mutex" or "semaphore of 3".
func (c Conf) String() string {
	if c.Limit == 1 {
		return c.Mode
	}
	return fmt.Sprintf("%s of %d", c.Mode, c.Limit)
}

// checkConf returns the condition that the queue still has the configuration of w.
// If the queue is not in use, it also returns the write that creates the
// configuration.
func (w *waiter) checkConf(ctx context.Context) (client.Cond, []client.Op, error) {
	if w.cached.rev != 0 && w.cached.conf == w.sp.conf() {
		return client.Unchanged(ConfPath(w.sp.Name), w.cached.rev), nil, nil
	}
	cond, ops, err := w.sp.matchConf(ctx, w.st)
	if errors.Is(err, ErrConf) && w.tidyDead(ctx) {
		cond, ops, err = w.sp.matchConf(ctx, w.st)
	}
	if err == nil && len(ops) == 0 {
		w.cached.conf = w.sp.conf()
		w.cached.rev = cond.Rev
		w.remember()
	}
	return cond, ops, err
}

// tidyDead deletes the files of the queue if it has entries, and all of them belong to
// dead programs. It reports whether it has done so.
func (w *waiter) tidyDead(ctx context.Context) bool {
	list, err := entries(ctx, w.st, w.sp.Name)
	if err != nil || len(list) == 0 {
		return false
	}
	left, err := w.removeDead(ctx, list, 1)
	return err == nil && left == 0 && Tidy(ctx, w.st, w.sp.Name) == nil
}

// matchConf is checkConf without the cache.
func (sp *Spec) matchConf(ctx context.Context, st liveness.Store) (client.Cond, []client.Op, error) {
	want := sp.conf()
	path := ConfPath(sp.Name)
	f, err := st.Get(ctx, path)
	if errors.Is(err, client.ErrNotExist) {
		return client.Missing(path), []client.Op{client.SetOp(path, recipe.JSON(want))}, nil
	}
	if err != nil {
		return client.Cond{}, nil, err
	}
	var have Conf
	if err := json.Unmarshal(f.Value, &have); err != nil || have != want {
		says := have.String()
		if err != nil {
			says = fmt.Sprintf("%q", f.Value)
		}
		return client.Cond{}, nil, fmt.Errorf("%w: %s contains %s, not %v; acquire the lock as its other clients do, or delete the file if it has none",
			ErrConf, path, says, want)
	}
	return client.Unchanged(path, f.Rev), nil, nil
}

// queueCache is the part of a queue's state that a session remembers between calls to
// Enter.
type queueCache struct {
	conf Conf
	rev  int64 // rev of conf's file; 0 if unknown
	// contended is set if other entries were in the queue last time.
	contended bool
}

func (w *waiter) remember() { w.s.Remember(w.sp.root(), w.cached) }

// ReadConf returns the configuration of a queue. If the queue is not in use, the
// error wraps client.ErrNotExist.
func ReadConf(ctx context.Context, st liveness.Store, name string) (Conf, error) {
	conf, _, err := readConf(ctx, st, name)
	return conf, err
}

// ConfPath returns the path of a queue's configuration.
func ConfPath(name string) string { return livestate.LockDir + name + "/conf" }

func readConf(ctx context.Context, st liveness.Reader, name string, opts ...client.ReadOption) (conf Conf, rev int64, err error) {
	if err := checkName(name); err != nil {
		return Conf{}, 0, err
	}
	f, err := st.Get(ctx, ConfPath(name), opts...)
	if err != nil {
		return Conf{}, 0, err
	}
	if json.Unmarshal(f.Value, &conf) != nil || conf.V != entryVersion {
		return Conf{}, 0, fmt.Errorf("%w: %s contains %q", ErrConf, f.Path, f.Value)
	}
	return conf, f.Rev, nil
}

// SetLimit changes the number of concurrent holders. Entries that are already in
// the queue keep the old limit, so until they have left, the number of holders may
// reach the larger of the two limits. If the new limit is smaller, new entries may
// notice the death of a holder only after all older entries are gone.
//
// If the queue is not in use, the error wraps client.ErrNotExist. If it has another
// mode, the error wraps ErrConf.
func SetLimit(ctx context.Context, st liveness.Store, name, mode string, limit int) error {
	if err := checkLimit(limit); err != nil {
		return err
	}
	for {
		conf, rev, err := readConf(ctx, st, name)
		if err != nil {
			return err
		}
		if conf.Mode != mode {
			return fmt.Errorf("%w: %s is of mode %q", ErrConf, name, conf.Mode)
		}
		if conf.Limit == limit {
			return nil
		}
		conf.Limit = limit
		path := ConfPath(name)
		_, err = st.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged(path, rev)},
			Do: []client.Op{client.SetOp(path, recipe.JSON(conf))},
		})
		if !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
	}
}
