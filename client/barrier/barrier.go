package barrier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
)

// MaxCount is the maximum number of programs. One transaction marks the files of
// all programs as open, and a transaction can change at most this many files.
const MaxCount = 128

// leaveTimeout limits the time that Wait takes after ctx is done.
const leaveTimeout = time.Second

var (
	// ErrBadName means that the name is not valid for a barrier.
	ErrBadName = lockqueue.ErrBadName
	// ErrBadCount means that the count is not between 1 and MaxCount, or differs
	// from the count that waiting programs have passed to Wait. Wait returns it
	// when a heartbeat has shown that one of these programs is alive.
	ErrBadCount = errors.New("bad count")
)

// record is the content of a program's file.
type record struct {
	V     int  `json:"v"`
	Count int  `json:"count"`
	Open  bool `json:"open,omitempty"`
}

const recordVersion = 1

// Wait blocks until count programs, including this one, have called Wait with the
// same name. All of them must use the same count. If ctx is done first, Wait
// returns ctx's error, and the barrier waits for another program instead. While the
// store is unavailable, Wait keeps waiting.
func Wait(ctx context.Context, s *session.Session, name string, count int) error {
	if err := owned.CheckName(name); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	if count < 1 || count > MaxCount {
		return fmt.Errorf("barrier %s: %w: %d is not between 1 and %d", name, ErrBadCount, count, MaxCount)
	}
	w := &waiter{s: s, st: s.Store(), dir: owned.Barriers + "/" + name, count: count}
	for {
		err := recipe.Retry(ctx, func() error { return w.wait(ctx) })
		if err == nil {
			return nil
		}
		if !errors.Is(err, session.ErrLost) {
			return fmt.Errorf("barrier %s: %w", name, err)
		}
	}
}

// waiter holds the state of one call to Wait.
type waiter struct {
	s     *session.Session
	st    session.Store
	dir   string
	count int
}

// wait creates the program's file and waits until it is marked as open. If the file
// is gone because the session was lost, the error wraps session.ErrLost.
func (w *waiter) wait(ctx context.Context) error {
	if err := w.checkCounts(ctx); err != nil {
		return err
	}
	f, err := owned.TryCreate(ctx, w.s, w.dir, recipe.JSON(record{V: recordVersion, Count: w.count}))
	if f != nil && (errors.Is(err, session.ErrLost) || recipe.Transient(err)) && ctx.Err() == nil {
		return w.resolveFile(ctx, f.Path)
	}
	if err != nil {
		return err
	}
	reaper := owned.NewReaper(w.st, w.s.ID, nil)
	defer reaper.Close()
	for files, err := range owned.Follow(ctx, w.st, w.dir+"/*") {
		reaper.Update(files)
		open := false
		if err == nil {
			open, err = w.check(ctx, f, files)
		}
		if errors.Is(err, session.ErrLost) {
			return w.resolveFile(ctx, f.Path)
		}
		if err != nil {
			return w.leave(ctx, f, err)
		}
		if open {
			break
		}
	}
	return nil
}

// checkCounts returns an error if a live program waits with another count. It deletes
// the files of such programs that are dead. This can take a TTL, so it happens before
// this program has a file that would make others fail.
func (w *waiter) checkCounts(ctx context.Context) error {
	for f, err := range w.st.Walk(ctx, w.dir+"/*") {
		if err != nil {
			return err
		}
		var r record
		if json.Unmarshal(f.Value, &r) != nil || r.V != recordVersion || r.Open || r.Count == w.count {
			continue
		}
		if owned.SessionOf(f.Path) != "" {
			if err := owned.Challenge(ctx, w.st, f.Path); err != nil {
				return err
			}
		}
		now, err := w.st.Get(ctx, f.Path)
		if err == nil && !isOpen(now.Value) {
			return w.otherCount(r)
		}
		if err != nil && !errors.Is(err, client.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (w *waiter) otherCount(r record) error {
	return fmt.Errorf("%w: others wait for %d programs, not %d", ErrBadCount, r.Count, w.count)
}

// check reports whether the barrier is open. If this program is the last to arrive,
// check opens the barrier.
func (w *waiter) check(ctx context.Context, own *owned.File, files []client.File) (open bool, err error) {
	found := false
	var t client.Txn
	for _, f := range files {
		var r record
		if json.Unmarshal(f.Value, &r) != nil || r.V != recordVersion {
			continue // created by hand
		}
		if f.Path == own.Path {
			found = true
			if r.Open {
				own.Discard(f.Rev)
				return true, nil
			}
		}
		if r.Open || len(t.If) == w.count {
			continue // belongs to another round
		}
		if r.Count != w.count {
			if found {
				continue // the other program gets the error
			}
			return false, w.otherCount(r)
		}
		t.If = append(t.If, client.Unchanged(f.Path, f.Rev))
		t.Do = append(t.Do, client.SetOp(f.Path, recipe.JSON(record{V: recordVersion, Count: w.count, Open: true})))
		if f.Path == own.Path && len(t.If) == w.count {
			if err := w.awaitSilent(ctx, t, f.Time); err != nil {
				return false, err
			}
			return false, w.open(ctx, t)
		}
	}
	if !found {
		return false, session.ErrLost
	}
	return false, nil
}

// awaitSilent waits for the sessions in a round whose heartbeats are late, until they
// send one or expire. If a session expires, its file is deleted and the transaction
// fails. So a program that died while it waited doesn't open the barrier. now is the
// time at which this program arrived.
func (w *waiter) awaitSilent(ctx context.Context, t client.Txn, now time.Time) error {
	for _, op := range t.Do {
		id := owned.SessionOf(op.Path)
		silent, err := liveness.IsSilent(ctx, w.st, id, now)
		if silent && err == nil {
			err = owned.Challenge(ctx, w.st, op.Path)
		}
		if err != nil && !recipe.Transient(err) {
			return err
		}
	}
	return nil
}

// open marks the files of all programs as open. The next event of the directory
// shows whether this succeeded or a program has left.
func (w *waiter) open(ctx context.Context, t client.Txn) error {
	return recipe.Retry(ctx, func() error {
		if _, err := w.st.Txn(ctx, t); !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
		return nil
	})
}

// resolveFile determines the state of a file whose session was lost or whose
// creation got no reply. It returns nil if the barrier was opened with this file.
// Otherwise it deletes the file, because this program will create another one, and
// returns session.ErrLost.
func (w *waiter) resolveFile(ctx context.Context, path string) error {
	for {
		err := recipe.Retry(ctx, func() error { return w.resolveOnce(ctx, path) })
		if !errors.Is(err, client.ErrRevMismatch) { // otherwise the file was opened or deleted in the meantime
			return err
		}
	}
}

func (w *waiter) resolveOnce(ctx context.Context, path string) error {
	f, err := w.st.Get(ctx, path)
	switch {
	case err == nil && isOpen(f.Value):
		return nil // the sweep of another session deletes the file
	case err == nil:
		_, err = w.st.Txn(ctx, recipe.Delete(path, f.Rev))
	case errors.Is(err, client.ErrNotExist):
		var open bool
		open, err = w.wasOpen(ctx, path)
		if open {
			return nil
		}
	}
	if err == nil || errors.Is(err, client.ErrTooLate) {
		return session.ErrLost
	}
	return err
}

// wasOpen reports whether a deleted file was marked as open, according to the
// store's history.
func (w *waiter) wasOpen(ctx context.Context, path string) (bool, error) {
	st, ok := w.st.(interface {
		Log(ctx context.Context, glob string, opts ...client.LogOption) iter.Seq2[client.Event, error]
	})
	if !ok {
		return false, nil
	}
	for ev, err := range st.Log(ctx, path) {
		if err != nil {
			return false, err
		}
		if isOpen(ev.Value) {
			return true, nil
		}
	}
	return false, nil
}

func isOpen(value []byte) bool {
	var r record
	return json.Unmarshal(value, &r) == nil && r.V == recordVersion && r.Open
}

// leave deletes the program's file and returns cause. If the barrier has opened in
// the meantime, it returns nil.
func (w *waiter) leave(ctx context.Context, f *owned.File, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_, err := w.st.Txn(ctx, recipe.Delete(f.Path, f.Rev))
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok && mismatch.Rev != 0 {
		f.Discard(mismatch.Rev)
		return nil
	}
	f.Discard(f.Rev)
	return cause
}
