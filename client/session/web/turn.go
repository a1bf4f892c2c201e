package web

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/leader"
	"github.com/doozer-store/doozer/client/session/line"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// turn is the response that describes the caller's entry.
type turn struct {
	renewal
	Held  bool   `json:"held"`
	Token int64  `json:"token"`
	Path  string `json:"path"`
	// Ahead is the number of entries that the caller waits for, or 0 if it holds the
	// lock.
	Ahead int `json:"ahead"`
	// Overdue is set if the caller waits only for programs that seem to be dead. A
	// client whose own wait has ended then keeps asking, as lock.Try keeps waiting.
	Overdue bool `json:"overdue,omitempty"`
}

// awaitTurn responds when the caller holds the lock, or after wait. It waits for at
// least overdueWait behind overdue sessions.
//
// The caller holds the lock if a read of the queue shows too few entries ahead of its
// own, and a later read finds its session. Sessions never return, so both existed at
// the first read. It may rely on the lock until lasts_ms after it first sent its last
// acknowledged heartbeat. This is the deadline of package session, so
// docs/lock-safety.md applies.
func (c *call) awaitTurn(r renewal, wait time.Duration) (int, any, error) {
	start := time.Now()
	for {
		state, rev, err := line.Read(c.ctx, c.st, c.name)
		if err != nil {
			return 0, nil, err
		}
		// Read the session second: if it exists now, it existed at rev.
		f, err := c.readSession()
		if err != nil {
			return 0, nil, err
		}
		i := c.indexIn(state.Entries)
		if i < 0 {
			return 0, nil, c.entryLost()
		}
		own, ahead := state.Entries[i], state.Ahead(i)
		t := turn{renewal: r, Token: own.Rev, Path: own.Path}
		t.TTLms = f.TTLms
		if len(ahead) < state.Conf.Limit {
			if state.Conf.Mode == leader.Mode {
				err = c.announce(own)
			}
			t.Held = true
			return http.StatusOK, t, err
		}
		c.watchSessions(ahead, state.Conf.Limit)
		overdue, _ := line.Overdue(c.ctx, c.st, c.Session, ahead, state.Conf.Limit) // only a hint
		if t.Overdue = len(overdue) > 0; t.Overdue {
			wait = max(wait, overdueWait)
		}
		waiting, cancel := context.WithDeadline(c.ctx, start.Add(wait))
		t.Ahead, err = c.awaitDeletions(waiting, rev, own, ahead, state.Conf.Limit)
		timedOut := waiting.Err() != nil && c.ctx.Err() == nil
		cancel()
		if timedOut {
			return http.StatusAccepted, t, nil
		}
		if err != nil && !errors.Is(err, client.ErrTooLate) {
			return 0, nil, err
		}
		if err := c.authorize(HoldLock, own.Path); err != nil { // the rule may have changed
			return 0, nil, err
		}
	}
}

// awaitDeletions follows the queue after rev, until own is deleted or fewer than
// limit of the entries ahead remain. It returns the number that remain.
func (c *call) awaitDeletions(ctx context.Context, rev int64, own line.Entry, ahead []line.Entry, limit int) (int, error) {
	if ctx.Err() != nil {
		return len(ahead), ctx.Err()
	}
	left := make(map[string]bool, len(ahead))
	for _, e := range ahead {
		left[e.Path] = true
	}
	for ev, err := range c.st.Watch(ctx, line.Root+"/"+c.name+"/e/*", client.From(rev+1), client.NoResync()) {
		if err != nil {
			return len(left), err
		}
		delete(left, ev.Path) // an entry that is written again moves to the end
		if len(left) < limit || ev.Path == own.Path {
			break
		}
	}
	return len(left), ctx.Err()
}

func (c *call) entryLost() error {
	path, _ := line.Spec{Name: c.name}.EntryPath(c.Session, c.Place) // checked by authorizeEntry
	return newError(doozerpb.Code_NOENT, path, "place %d of the session is not in the queue of %s: join it with PUT", c.Place, c.name)
}

// readLeader returns the term in the file that names the leader, or 0, and the
// condition that this file is unchanged.
func (c *call) readLeader() (term int64, unchanged client.Cond, err error) {
	f, err := c.st.Get(c.ctx, leader.Path(c.name))
	if errors.Is(err, client.ErrNotExist) {
		return 0, client.Missing(leader.Path(c.name)), nil
	}
	term, _ = leader.Decode(f.Value)
	return term, client.Unchanged(f.Path, f.Rev), err
}

// announce publishes the value of an entry that leads, unless an earlier request
// has done so. If the store has no room for the value, the entry leads without it.
func (c *call) announce(own line.Entry) error {
	term, unchanged, err := c.readLeader()
	if err != nil || term == own.Rev {
		return err
	}
	err = c.commit(client.Txn{
		If: []client.Cond{client.Unchanged(own.Path, own.Rev)},
		Do: []client.Op{client.SetOp(leader.Path(c.name), leader.Encode(own.Rev, own.Why))},
	})
	if errors.Is(err, client.ErrTooLarge) {
		if term == 0 {
			return nil
		}
		err = c.commit(client.Txn{ // the value of the previous leader
			If: []client.Cond{client.Unchanged(own.Path, own.Rev), client.Exists(unchanged.Path)},
			Do: []client.Op{client.DelOp(unchanged.Path)},
		})
		if interfered(err) {
			return errContended()
		}
	}
	if errors.Is(err, client.ErrRevMismatch) {
		return c.entryLost()
	}
	return err
}

// resign returns the transaction that deletes the published value if it belongs to
// the given term. Its condition fails if another request announces the term first.
func (c *call) resign(term int64) (client.Txn, error) {
	published, unchanged, err := c.readLeader()
	switch {
	case errors.Is(err, client.ErrIsDir): // "doozer run" keeps files there
		return client.Txn{}, nil
	case published == term:
		return client.Txn{If: []client.Cond{unchanged}, Do: []client.Op{client.DelOp(unchanged.Path)}}, nil
	}
	return client.Txn{If: []client.Cond{unchanged}}, err
}
