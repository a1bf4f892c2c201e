package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/leader"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/internal/timing"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// spec returns the parameters of the queue, as the packages lock and election
// choose them.
func (c *call) spec() (line.Spec, error) {
	sp := line.Spec{Name: c.name, Mode: cmp.Or(c.Mode, "mutex"), Limit: c.Limit, Why: c.Why}
	switch {
	case !slices.Contains([]string{"mutex", "read", "write", leader.Mode}, sp.Mode):
		return sp, badRequest("mode is %.64q: use mutex, read, write or election; a semaphore is a mutex with a limit", c.Mode)
	case sp.Mode != "mutex" && c.Limit > 1:
		return sp, badRequest("the mode %s can't have a limit", sp.Mode)
	case sp.Mode != leader.Mode && c.Value != "":
		return sp, badRequest("only an election has a value: set the mode to election")
	case sp.Mode == leader.Mode && c.Why != "":
		return sp, badRequest("an election has a value instead of why")
	case sp.Mode == leader.Mode:
		sp.Why = c.Value // the entry keeps the value until its owner leads
	case sp.Mode != "mutex":
		sp.Shared = sp.Mode == "read"
		sp.Mode = "rw"
	case c.Limit > 1:
		sp.Mode = "semaphore"
	}
	return sp, nil
}

// authorizeEntry prepares a request for the caller's entry in a queue. It returns
// the path that a new entry with sp gets.
func (c *call) authorizeEntry(sp line.Spec) (path string, err error) {
	if err := c.checkSession(); err != nil {
		return "", err
	}
	if path, err = sp.EntryPath(c.Session, c.Place); err != nil {
		return "", err
	}
	return path, c.authorize(HoldLock, path)
}

// indexIn returns the index of the caller's entry in list, or -1. The entry may be
// shared or not: only the request that creates it has a mode.
func (c *call) indexIn(list []line.Entry) int {
	exclusive, _ := line.Spec{Name: c.name}.EntryPath(c.Session, c.Place) // checked by authorizeEntry
	shared, _ := line.Spec{Name: c.name, Shared: true}.EntryPath(c.Session, c.Place)
	return slices.IndexFunc(list, func(e line.Entry) bool { return e.Path == exclusive || e.Path == shared })
}

// ownEntry returns the caller's entry, or nil.
func (c *call) ownEntry() (*line.Entry, error) {
	list, err := line.EntriesOf(c.ctx, c.st, c.Session, c.name)
	if i := c.indexIn(list); i >= 0 {
		return &list[i], nil
	}
	return nil, err
}

// acquire serves PUT /v1/locks/NAME. It adds the caller's entry if it is missing.
func (c *call) acquire() (int, any, error) {
	sp, err := c.spec()
	if err != nil {
		return 0, nil, err
	}
	path, err := c.authorizeEntry(sp)
	if err != nil {
		return 0, nil, err
	}
	f, err := c.change(func(*sessionFile) (client.Txn, error) {
		t, err := sp.Add(c.ctx, c.st, path)
		if errors.Is(err, line.ErrConf) {
			if state, _, err := line.Read(c.ctx, c.st, c.name); err == nil {
				c.watchSessions(state.Entries, state.Holders) // if they are dead, a later request succeeds
			}
			err = newError(doozerpb.Code_REV_MISMATCH, line.Root+"/"+c.name+"/conf", "%v", err)
		}
		if err != nil {
			return t, err
		}
		e, err := c.ownEntry()
		switch {
		case e == nil:
			return t, err
		case e.Path != path:
			return t, badRequest("place %d is in the queue with another mode: release it, or use another place", c.Place)
		}
		return client.Txn{}, nil
	})
	if err != nil {
		return 0, nil, err
	}
	// A script that only repeats this request must send heartbeats often enough.
	return c.awaitTurn(c.renewed(f), min(c.wait(), timing.Of(f.TTL()).Interval))
}

// getLock serves GET /v1/locks/NAME. It waits for the lock if the request names a
// session, and otherwise lists the queue.
func (c *call) getLock() (int, any, error) {
	if c.Session == "" && c.WaitMs == 0 {
		return c.listQueue()
	}
	if _, err := c.authorizeEntry(line.Spec{Name: c.name}); err != nil {
		return 0, nil, err
	}
	return c.awaitTurn(renewal{Session: c.Session}, c.wait())
}

// released is the response to the deletion of a queue entry or an instance. Released
// is true even if the file was already gone, so that all attempts get one response.
type released struct {
	renewal
	Released bool `json:"released"`
}

// release serves DELETE /v1/locks/NAME.
func (c *call) release() (int, any, error) {
	if _, err := c.authorizeEntry(line.Spec{Name: c.name}); err != nil {
		return 0, nil, err
	}
	f, err := c.change(func(*sessionFile) (client.Txn, error) {
		e, err := c.ownEntry()
		if e == nil {
			return client.Txn{}, err
		}
		t, err := c.resign(e.Rev)
		t.Do = append(t.Do, client.DelOp(e.Path))
		return t, err
	})
	if err != nil {
		return 0, nil, err
	}
	// The next user of the name may have another mode or limit.
	_ = line.Tidy(c.ctx, c.st, c.name) // the sweep tries again
	return http.StatusOK, released{c.renewed(f), true}, nil
}

// queue is the response that lists the entries of a lock.
type queue struct {
	Places []place `json:"places"`
}

// place describes an entry of a queue.
type place struct {
	Holds   bool      `json:"holds"`
	Token   int64     `json:"token"`
	Session string    `json:"session"`
	Who     string    `json:"who"`
	Host    string    `json:"host"`
	Why     string    `json:"why"`
	Since   time.Time `json:"since"`
}

func (c *call) listQueue() (int, any, error) {
	if _, err := (line.Spec{Name: c.name}).EntryPath("", 0); err != nil {
		return 0, nil, err
	}
	if err := c.authorize(ReadDir, line.Root+"/"+c.name); err != nil {
		return 0, nil, err
	}
	state, _, err := line.Read(c.ctx, c.st, c.name)
	if err != nil {
		return 0, nil, err
	}
	c.watchSessions(state.Entries[:state.Holders], state.Holders)
	q := queue{Places: []place{}}
	for i, e := range state.Entries {
		var owner session.Record
		if f, err := c.st.Get(c.ctx, session.PathOf(e.Session), client.Local()); err == nil {
			owner, _ = session.ParseRecord(f.Value) // who and host are optional
		}
		q.Places = append(q.Places, place{i < state.Holders, e.Rev, e.Session, owner.Who, owner.Host, e.Why, e.Since.UTC()})
	}
	return http.StatusOK, q, nil
}

// turn is the response that describes the caller's entry.
type turn struct {
	renewal
	Held  bool   `json:"held"`
	Token int64  `json:"token"`
	Path  string `json:"path"`
	// Ahead is the number of entries that the caller waits for, or 0 if it holds the
	// lock.
	Ahead int `json:"ahead"`
	// Overdue is set if the caller waits only for programs that seem to be dead.
	// Clients then keep asking after their timeout, as lock.Try keeps waiting.
	Overdue bool `json:"overdue,omitempty"`
}

// awaitTurn responds when the caller holds the lock, or after wait. It waits for at
// least overdueWait behind overdue sessions.
//
// The caller holds the lock if a read of the queue shows too few entries ahead of its
// own, and a later read finds its session. Sessions never return, so both existed at
// the first read. It may rely on the lock until lasts_ms after it first sent its last
// acknowledged heartbeat. This is the deadline of package session, so
// client/session/SAFETY.md applies.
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
		own := state.Entries[i]
		ahead := state.Ahead(i)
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
		t.Overdue = len(overdue) > 0
		if t.Overdue {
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
