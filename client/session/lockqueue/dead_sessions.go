package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/timing"
)

// The locks of a dead program are freed in two steps. First a client ends its session,
// by the rules of session.AwaitDeath. Then it deletes the entries. The client that does so is
//
//   - a waiter behind the entry, in removeWhenDead;
//   - a caller of Try, or a waiter that has given up, in removeDead;
//   - if no client waits long enough, the cluster's sweep, in DeleteUnused.

// maxRemoved is the number of entries in one removal. A transaction takes no more conditions.
const maxRemoved = 127

// tidyConcurrency is the number of queues that DeleteUnused tidies at once; the others wait. Their
// writes share a sync. A lock takes two syncs, so this keeps up with 500 callers that never pause.
const tidyConcurrency = 256

// removalTxn returns a transaction that deletes entries of one session, if its file is missing.
func removalTxn(list ...Entry) client.Txn {
	t := client.Txn{Message: "its session has ended"}
	t.If = append(t.If, client.Missing(liveness.PathOf(list[0].Session)))
	for _, e := range list {
		t.If = append(t.If, client.Unchanged(e.Path, e.Rev))
		t.Do = append(t.Do, client.DelOp(e.Path))
	}
	return t
}

// removeEntriesOf deletes all entries that the session id has in the queue.
func (w *waiter) removeEntriesOf(ctx context.Context, id string) error {
	for {
		list, err := EntriesOf(ctx, w.st, id, w.sp.Name)
		if len(list) == 0 {
			return err
		}
		_, err = w.st.Txn(ctx, removalTxn(list[:min(len(list), maxRemoved)]...))
		if errors.Is(err, client.ErrRevMismatch) {
			// Usually another client was faster. But the session's file may also be back.
			err = liveness.AwaitOwner(ctx, w.gen.Store(), id, nil)
		} else if len(list) <= maxRemoved {
			return err
		}
		if err != nil {
			return err
		}
	}
}

// removeEntry deletes an entry whose session is gone. A failed condition and an unknown outcome
// are not errors, because the next read of the queue shows the result.
func removeEntry(ctx context.Context, st liveness.Store, e Entry) error {
	_, err := st.Txn(ctx, removalTxn(e))
	if errors.Is(err, client.ErrRevMismatch) || errors.Is(err, client.ErrUnknownOutcome) {
		return nil
	}
	return err
}

// removeDeadBefore removes the entries of dead programs, as Try does. It considers those that were
// ahead of a former entry with the given rev. It doesn't read the queue if a live program would
// stand in the way of that entry anyway.
func (w *waiter) removeDeadBefore(ctx context.Context, rev int64) error {
	a, err := w.st.Await(ctx, client.Await{Glob: livestate.EntryDir(w.sp.Name) + "/*", Before: rev})
	if err != nil || a.Older < w.sp.Limit {
		return err
	}
	if w.sp.Limit == 1 || a.Older > w.sp.Limit {
		overdue, err := Overdue(ctx, w.gen.Store(), w.gen.ID(), []Entry{directlyAhead(a)}, 1)
		if len(overdue) == 0 {
			return err
		}
	}
	list, err := entries(ctx, w.st, w.sp.Name)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e Entry) bool { return e.Rev >= rev })
	return w.failIfHeld(ctx, blockingEntries(list, w.sp.Shared))
}

// removeDead deletes the entries in list that belong to dead programs, unless limit
// entries would remain anyway. It returns the number that remain. It waits for a
// heartbeat or the end of all overdue sessions at once, which takes up to a TTL.
func (w *waiter) removeDead(ctx context.Context, list []Entry, limit int) (left int, err error) {
	overdue, err := Overdue(ctx, w.gen.Store(), w.gen.ID(), list, limit)
	var removed atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(MaxLimit)
	for _, e := range overdue {
		g.Go(func() error {
			if dead, err := liveness.Challenge(ctx, w.gen.Store(), e.Session); !dead {
				return err
			}
			removed.Add(1)
			return removeEntry(ctx, w.st, e)
		})
	}
	err = cmp.Or(err, g.Wait())
	return len(list) - int(removed.Load()), err
}

// Overdue returns the entries in list whose sessions are gone, or seem to have sent
// no heartbeat for half their TTL. It returns none if limit or more other entries
// are in the list, because a waiter then gains nothing from finding out more.
//
// Overdue compares the timestamps that the store's leader has given to those
// sessions and to the caller's, which has the given id. That proves nothing: only
// liveness.Challenge proves that a session has expired.
//
// If the clock of the previous leader was ahead, all new timestamps are equal for a
// while. They show nothing about heartbeats, so such a session counts as overdue.
func Overdue(ctx context.Context, st liveness.Store, id string, list []Entry, limit int) (overdue []Entry, err error) {
	own, err := st.Get(ctx, liveness.PathOf(id))
	if err != nil {
		return nil, err
	}
	for i, e := range list {
		late, err := isOverdue(ctx, st, e, own)
		if late {
			overdue = append(overdue, e)
		}
		if err != nil || i+1-len(overdue) >= limit {
			return nil, err
		}
	}
	return overdue, nil
}

// isOverdue is Overdue for one entry. own is the caller's session file.
func isOverdue(ctx context.Context, st liveness.Store, e Entry, own client.File) (bool, error) {
	if e.Session == "" {
		return false, nil
	}
	f, err := st.Get(ctx, liveness.PathOf(e.Session))
	if errors.Is(err, client.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	r, err := liveness.ParseRecord(f.Value)
	stands := own.Rev > f.Rev && !own.Time.After(f.Time) && own.Time.After(time.Now())
	return err == nil && !r.Kept() && (stands || own.Time.Sub(f.Time) >= timing.Of(r.TTL()).Gap), nil
}

// RemoveEntries deletes the entries of a session whose file is gone, and the files of
// the queues that are then empty.
func RemoveEntries(ctx context.Context, st liveness.Store, id string) error {
	list, err := EntriesOf(ctx, st, id, "")
	for _, e := range list {
		err = errors.Join(err, removeEntry(ctx, st, e))
		_ = Tidy(ctx, st, e.Name()) // the sweep tries again
	}
	return err
}

// Clean deletes files that are known to be unused, without waiting for a TTL: the
// sessions of processes that have exited on this host, the entries of sessions that
// are gone, and the files of empty queues. The cluster's leader also does this
// periodically, and deletes expired sessions too.
func Clean(ctx context.Context, st liveness.Store) error {
	if err := liveness.EndExited(ctx, st); err != nil {
		return err
	}
	return deleteUnused(ctx, st, 1) // the caller may have a rate limit, or lack the rights
}

// DeleteUnused is like Clean, but ends no session, and tidies many queues at once.
func DeleteUnused(ctx context.Context, st liveness.Store) error {
	return deleteUnused(ctx, st, tidyConcurrency)
}

func deleteUnused(ctx context.Context, st liveness.Store, concurrency int) error {
	// Read the entries before the sessions. If the session of an entry is then missing, it can't
	// return, because ids are not reused.
	queues, err := readQueues(ctx, st, livestate.LockSweep())
	if err != nil {
		return err
	}
	alive := make(map[string]bool)
	for f, err := range st.Walk(ctx, liveness.Dir+"/*", client.NoValues()) {
		if err != nil {
			return err
		}
		alive[f.Path] = true
	}
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var g errgroup.Group
	g.SetLimit(concurrency)
	for _, q := range queues {
		if running.Err() != nil {
			break
		}
		g.Go(func() error {
			err := q.deleteUnused(running, st, alive)
			if recipe.StopsSweep(err) {
				stop(err)
			}
			return err
		})
	}
	err = g.Wait()
	return cmp.Or(context.Cause(running), err)
}

// deleteUnused deletes the entries of sessions that are gone, and tidies the queue if no others
// remain. alive has the paths of all sessions. It keeps a user's file with the name of an entry.
func (s *State) deleteUnused(ctx context.Context, st liveness.Store, alive map[string]bool) error {
	left := len(s.Entries)
	for _, e := range s.Entries {
		if e.Session == "" || e.V != entryVersion || alive[liveness.PathOf(e.Session)] {
			continue
		}
		if err := removeEntry(ctx, st, e); err != nil {
			return err
		}
		left--
	}
	if left > 0 || s.Conf.V != entryVersion {
		return nil
	}
	if _, err := st.Get(ctx, ValuePath(s.Name)); errors.Is(err, client.ErrIsDir) {
		return nil // Tidy would keep everything, but even a failed write goes to the log
	}
	return Tidy(ctx, st, s.Name)
}

// Tidy deletes the configuration of an empty queue, and the value that a dead
// leader has left behind. The next users of the queue write them again. If there
// are files below val, Tidy keeps everything: "doozer run" uses them to show what
// ran last.
func Tidy(ctx context.Context, st liveness.Store, name string) error {
	conf, val := ConfPath(name), ValuePath(name)
	unused := client.Missing(livestate.EntryDir(name)) // a directory exists only while it contains files
	_, err := st.Txn(ctx, client.Txn{
		If: []client.Cond{unused, client.Missing(val), client.Exists(conf)},
		Do: []client.Op{client.DelOp(conf)},
	})
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok && mismatch.Path == val {
		err = tidyWithValue(ctx, st, name)
	}
	if errors.Is(err, client.ErrIsDir) || errors.Is(err, client.ErrRevMismatch) || errors.Is(err, client.ErrNotExist) {
		return nil
	}
	return err
}

// tidyWithValue is Tidy for a queue whose val exists. It keeps a file that no leader
// has written, or that has a memo.
func tidyWithValue(ctx context.Context, st liveness.Store, name string) error {
	val, err := st.Get(ctx, ValuePath(name))
	if err != nil {
		return err
	}
	conf := ConfPath(name)
	t := client.Txn{If: []client.Cond{client.Missing(livestate.EntryDir(name)), client.Unchanged(val.Path, val.Rev), client.Exists(conf)}}
	if livestate.KindOf(val.Path, val.Value) == livestate.Locks && DecodeMemo(val.Value) == nil {
		t.Do = append(t.Do, client.DelOp(val.Path))
	}
	t.Do = append(t.Do, client.DelOp(conf))
	_, err = st.Txn(ctx, t)
	return err
}
