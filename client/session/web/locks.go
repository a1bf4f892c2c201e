package web

import (
	"cmp"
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
		sp.Mode, sp.Shared = "rw", sp.Mode == "read"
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
