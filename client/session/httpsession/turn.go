package httpsession

import (
	"errors"
	"net/http"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// turnResponse is the response that describes the caller's entry.
type turnResponse struct {
	heartbeatAck
	Held  bool   `json:"held"`
	Token int64  `json:"token"`
	Path  string `json:"path"`
	// Ahead is the number of entries that the caller waits for, or 0 if it holds the
	// lock. It may be as old as the request's listing.
	Ahead int `json:"ahead"`
	// Overdue is set if the caller waits only for programs that seem to be dead.
	// Clients then keep asking after their timeout, as lock.Try keeps waiting.
	Overdue bool `json:"overdue,omitempty"`
}

// awaitTurn responds when the caller holds the lock, or after wait. It waits for at
// least overdueWait behind overdue sessions. own is the caller's entry, or nil if this
// request has not read it.
//
// The caller holds the lock if a read of the queue or an Await shows too few entries ahead of
// its own, and a later read finds its session. Sessions never return, so both existed at
// that rev. It may rely on the lock until lasts_ms after it first sent its last
// acknowledged heartbeat. This is the deadline of package liveness, so
// client/session/SAFETY.md applies.
func (c *call) awaitTurn(r heartbeatAck, own *lockqueue.Entry, wait time.Duration) (int, any, error) {
	start := time.Now()
	p, err := c.locate(own)
	if err != nil {
		return 0, nil, err
	}
	t := turnResponse{heartbeatAck: r, Token: p.own.Rev, Path: p.own.Path}
	if p.holds {
		return c.grant(t, p)
	}
	if !p.frontIsAlive {
		c.watchSessions(p.ahead, p.conf.Limit)
		overdue, _ := lockqueue.Overdue(c.ctx, c.st, c.Session, p.ahead, p.conf.Limit) // only a hint
		t.Overdue = len(overdue) > 0
	}
	if t.Overdue {
		wait = max(wait, overdueWait)
	}
	ahead, err := c.awaitAhead(p, start.Add(wait))
	switch {
	case errors.Is(err, client.ErrRevMismatch):
		return 0, nil, c.entryOrSessionLost()
	case err != nil:
		return 0, nil, err
	case ahead >= p.conf.Limit:
		t.Ahead = ahead
		return http.StatusAccepted, t, nil
	}
	if err := c.authorize(HoldLock, p.own.Path); err != nil { // the rule may have changed
		return 0, nil, err
	}
	t.Overdue = false
	return c.grant(t, p)
}

// entryPosition describes the caller's entry, according to a listing.
type entryPosition struct {
	own          lockqueue.Entry
	conf         lockqueue.Conf
	ahead        []lockqueue.Entry // may lack the newest arrivals, unless own is shared
	holds        bool
	frontIsAlive bool // see queueListing
}

// locate returns the position of the caller's entry, which it reads if own is nil.
func (c *call) locate(own *lockqueue.Entry) (p entryPosition, err error) {
	if own == nil {
		if own, err = c.ownEntry(); err != nil {
			return p, err
		}
	}
	if own == nil {
		return p, c.entryOrSessionLost()
	}
	l, err := c.listingFor(*own)
	if err != nil {
		return p, err
	}
	p = entryPosition{own: *own, conf: l.Conf, ahead: l.ahead(*own), frontIsAlive: l.frontIsAlive}
	switch {
	case l.has(*own):
		p.holds = len(p.ahead) < p.conf.Limit
		return p, nil
	case l.rev >= own.Rev || own.Shared:
		return p, c.entryOrSessionLost()
	}
	// The queue may have emptied since the listing, and have another limit now.
	p.conf, err = lockqueue.ReadConf(c.ctx, c.st, c.name)
	p.conf.Limit = max(p.conf.Limit, 1)
	if errors.Is(err, client.ErrNotExist) {
		err = nil // as in lockqueue.Read
	}
	return p, err
}

// awaitAhead waits until the entry holds the lock, or until the deadline. It returns the number
// of entries that it waits for. The error wraps client.ErrRevMismatch if the entry is gone.
func (c *call) awaitAhead(p entryPosition, deadline time.Time) (int, error) {
	if p.own.Shared {
		// No glob matches only the writers. The last one usually leaves last.
		for left := len(p.ahead); left > 0; left-- {
			if remain, err := c.awaitAny(p.own, p.ahead[left-1:left], deadline); err != nil || remain {
				return left, err
			}
		}
		return 0, nil
	}
	// The node scans the queue to count it. That is pointless while the nearest
	// entries alone would fill the lock.
	if limit := p.conf.Limit; limit <= min(len(p.ahead), maxNearest) {
		remain, err := c.awaitAny(p.own, p.ahead[len(p.ahead)-limit:], deadline)
		if remain || err != nil && !errors.Is(err, client.ErrRevMismatch) {
			return len(p.ahead), err
		}
	}
	request := awaitOlder(p.own, livestate.EntryDir(c.name)+"/*")
	request.AtMost = p.conf.Limit - 1
	return c.await(request, deadline)
}

// awaitOlder returns the request to wait for the files that match glob and are older than own.
// It has no condition on the session, because each heartbeat would wake all its waiters.
func awaitOlder(own lockqueue.Entry, glob string) client.Await {
	return client.Await{Glob: glob, Before: own.Rev, If: []client.Cond{client.Unchanged(own.Path, own.Rev)}}
}

// awaitAny waits until an entry of list leaves. It reports whether all remain at the deadline.
// The error wraps client.ErrRevMismatch if own has left, or an entry of list other than the first.
func (c *call) awaitAny(own lockqueue.Entry, list []lockqueue.Entry, deadline time.Time) (remain bool, err error) {
	request := awaitOlder(own, list[0].Path)
	for _, e := range list[1:] {
		request.If = append(request.If, client.Unchanged(e.Path, e.Rev))
	}
	older, err := c.await(request, deadline)
	return err == nil && older > 0, err
}

// await repeats a request until it is satisfied, or until the deadline. It returns the number
// of older files.
func (c *call) await(request client.Await, deadline time.Time) (int, error) {
	for {
		left := max(time.Until(deadline), 0)
		request.For = (left + time.Millisecond - 1).Truncate(time.Millisecond) // a node counts in ms
		a, err := c.st.Await(c.ctx, request)
		if c.ctx.Err() != nil {
			return 0, c.ctx.Err()
		}
		if err != nil || a.Older <= request.AtMost || !time.Now().Before(deadline) {
			return a.Older, err
		}
	}
}

// grant responds to a caller whose entry holds the lock, if its session still exists.
func (c *call) grant(t turnResponse, p entryPosition) (int, any, error) {
	_, err := c.readSession()
	if err == nil && p.conf.Mode == lockqueue.ElectionMode {
		err = c.announce(p.own)
	}
	t.Held = true
	return http.StatusOK, t, err
}

// entryOrSessionLost returns the error for a caller that is not in the queue. It names the
// session if that is gone too.
func (c *call) entryOrSessionLost() error {
	if _, err := c.readSession(); err != nil {
		return err
	}
	return c.entryLost()
}

func (c *call) entryLost() error {
	path, _ := lockqueue.Spec{Name: c.name}.EntryPath(c.Session, c.Place) // checked by authorizeEntry
	return newError(doozerpb.Code_NOENT, path, "place %d of the session is not in the queue of %s: join it with PUT", c.Place, c.name)
}
