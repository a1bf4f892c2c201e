package httpsession

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/timing"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// spec returns the parameters of the queue, as the packages lock and election
// choose them.
func (c *call) spec() (lockqueue.Spec, error) {
	sp := lockqueue.Spec{Name: c.name, Mode: cmp.Or(c.Mode, "mutex"), Limit: c.Limit, Why: c.Why}
	switch {
	case !slices.Contains([]string{"mutex", "read", "write", lockqueue.ElectionMode}, sp.Mode):
		return sp, badRequest("mode is %.64q: use mutex, read, write or election; a semaphore is a mutex with a limit", c.Mode)
	case sp.Mode != "mutex" && c.Limit > 1:
		return sp, badRequest("the mode %s can't have a limit", sp.Mode)
	case sp.Mode != lockqueue.ElectionMode && c.Value != "":
		return sp, badRequest("only an election has a value: set the mode to election")
	case sp.Mode == lockqueue.ElectionMode && c.Why != "":
		return sp, badRequest("an election has a value instead of why")
	case sp.Mode == lockqueue.ElectionMode:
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
func (c *call) authorizeEntry(sp lockqueue.Spec) (path string, err error) {
	if err := c.checkSession(); err != nil {
		return "", err
	}
	if path, err = sp.EntryPath(c.Session, c.Place); err != nil {
		return "", err
	}
	return path, c.authorize(HoldLock, path)
}

// authorizeWaiter is authorizeEntry for a request that may wait for the lock.
func (c *call) authorizeWaiter(sp lockqueue.Spec) (path string, err error) {
	path, err = c.authorizeEntry(sp)
	if err == nil && c.s.cfg.ForWaiters != nil {
		c.st = c.s.cfg.ForWaiters(c.st)
	}
	return path, err
}

// ownEntry returns the caller's entry, or nil. The entry may be shared or not: only the
// request that creates it has a mode.
func (c *call) ownEntry() (*lockqueue.Entry, error) {
	for _, shared := range []bool{false, true} {
		path, _ := lockqueue.Spec{Name: c.name, Shared: shared}.EntryPath(c.Session, c.Place) // checked by authorizeEntry
		e, err := lockqueue.ReadEntry(c.ctx, c.st, path)
		if err == nil {
			return &e, nil
		}
		if !errors.Is(err, client.ErrNotExist) {
			return nil, err
		}
	}
	return nil, nil
}

// acquire serves PUT /v1/locks/NAME. It adds the caller's entry if it is missing.
func (c *call) acquire() (int, any, error) {
	sp, err := c.spec()
	if err != nil {
		return 0, nil, err
	}
	path, err := c.authorizeWaiter(sp)
	if err != nil {
		return 0, nil, err
	}
	var own *lockqueue.Entry
	f, err := c.change(func(*sessionFile) (client.Txn, error) {
		t, err := sp.Add(c.ctx, c.st, path)
		if errors.Is(err, lockqueue.ErrConf) {
			if state, _, err := lockqueue.ReadOrder(c.ctx, c.st, c.name); err == nil {
				c.watchSessions(state.Entries, state.Holders) // if they are dead, a later request succeeds
			}
			err = newError(doozerpb.Code_REV_MISMATCH, lockqueue.ConfPath(c.name), "%v", err)
		}
		if err != nil {
			return t, err
		}
		own, err = c.ownEntry()
		switch {
		case own == nil:
			return t, err
		case own.Path != path:
			return t, badRequest("place %d is in the queue with another mode: release it, or use another place", c.Place)
		}
		return client.Txn{}, nil
	})
	if err != nil {
		return 0, nil, err
	}
	// A script that only repeats this request must send heartbeats often enough.
	return c.awaitTurn(c.acknowledge(f), own, min(c.wait(), timing.Of(f.TTL()).Interval))
}

// getLock serves GET /v1/locks/NAME. It waits for the lock if the request names a
// session, and otherwise lists the queue.
func (c *call) getLock() (int, any, error) {
	if c.Session == "" && c.WaitMs == 0 {
		return c.listQueue()
	}
	if _, err := c.authorizeWaiter(lockqueue.Spec{Name: c.name}); err != nil {
		return 0, nil, err
	}
	f, err := c.readSession()
	if err != nil {
		return 0, nil, err
	}
	return c.awaitTurn(heartbeatAck{Session: c.Session, TTLms: f.TTLms}, nil, c.wait())
}

// releaseResponse is the response to the deletion of a queue entry or an instance. Released
// is true even if the file was already gone, so that all attempts get one response.
type releaseResponse struct {
	heartbeatAck
	Released bool `json:"released"`
}

// release serves DELETE /v1/locks/NAME.
func (c *call) release() (int, any, error) {
	if _, err := c.authorizeEntry(lockqueue.Spec{Name: c.name}); err != nil {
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
	_ = lockqueue.Tidy(c.ctx, c.st, c.name) // the sweep tries again
	return http.StatusOK, releaseResponse{c.acknowledge(f), true}, nil
}

// queueResponse is the response that lists the entries of a lock.
type queueResponse struct {
	Places []placeInfo `json:"places"`
}

// placeInfo describes an entry of a queue.
type placeInfo struct {
	Holds   bool      `json:"holds"`
	Token   int64     `json:"token"`
	Session string    `json:"session"`
	Who     string    `json:"who"`
	Host    string    `json:"host"`
	Why     string    `json:"why"`
	Since   time.Time `json:"since"`
}

func (c *call) listQueue() (int, any, error) {
	if _, err := (lockqueue.Spec{Name: c.name}).EntryPath("", 0); err != nil {
		return 0, nil, err
	}
	if err := c.authorize(ReadDir, livestate.LockDir+c.name); err != nil {
		return 0, nil, err
	}
	state, _, err := lockqueue.Read(c.ctx, c.st, c.name)
	if err != nil {
		return 0, nil, err
	}
	c.watchSessions(state.Entries[:state.Holders], state.Holders)
	q := queueResponse{Places: []placeInfo{}}
	for i, e := range state.Entries {
		var owner liveness.Record
		if f, err := c.st.Get(c.ctx, liveness.PathOf(e.Session), client.Local()); err == nil {
			owner, _ = liveness.ParseRecord(f.Value) // who and host are optional
		}
		q.Places = append(q.Places, placeInfo{i < state.Holders, e.Rev, e.Session, owner.Who, owner.Host, e.Why, e.Since.UTC()})
	}
	return http.StatusOK, q, nil
}

// readLeader returns the term in the file that names the leader, or 0, and the
// condition that this file is unchanged.
func (c *call) readLeader() (term int64, unchanged client.Cond, err error) {
	f, err := c.st.Get(c.ctx, lockqueue.ValuePath(c.name))
	if errors.Is(err, client.ErrNotExist) {
		return 0, client.Missing(lockqueue.ValuePath(c.name)), nil
	}
	term, _ = lockqueue.DecodeValue(f.Value)
	return term, client.Unchanged(f.Path, f.Rev), err
}

// announce publishes the value of an entry that leads, unless an earlier request
// has done so. If the store has no room for the value, the entry leads without it.
func (c *call) announce(own lockqueue.Entry) error {
	term, unchanged, err := c.readLeader()
	if err != nil || term == own.Rev {
		return err
	}
	err = c.commit(client.Txn{
		If: []client.Cond{client.Unchanged(own.Path, own.Rev)},
		Do: []client.Op{client.SetOp(lockqueue.ValuePath(c.name), lockqueue.EncodeValue(own.Rev, own.Why))},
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
