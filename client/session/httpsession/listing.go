package httpsession

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/session/line"
)

// A waiter needs the list of its queue to know which sessions to watch. If each request read
// it, the work of a node would grow with the square of the waiters. So the requests in a long
// queue share a recent list. That is safe, because the entries ahead of an entry only get fewer.

// listing is a queue at one rev. It is never changed.
type listing struct {
	line.State
	rev       int64
	time      time.Time    // of the read
	exclusive []line.Entry // the entries that are not shared
	// calm is set if the waiters need not look at sessions: the front of the queue is
	// watched, and the first waiter and enough holders to fill the lock send heartbeats. Only a
	// long queue is calm.
	calm bool
}

// readListing reads the queue that the request names.
func (c *call) readListing() (*listing, error) {
	state, rev, err := line.ReadOrder(c.ctx, c.st, c.name)
	if err != nil {
		return nil, err
	}
	l := &listing{State: state, rev: rev}
	l.exclusive = slices.DeleteFunc(slices.Clone(l.Entries), func(e line.Entry) bool { return e.Shared })
	if l.isLong() && len(l.Entries) > l.Holders {
		c.watchSessions(l.Entries, l.Holders)
		c.watchSessions(l.exclusive, l.Conf.Limit)
		holders, waiters := l.Entries[:l.Holders], l.Entries[l.Holders:]
		l.calm = c.areAlive(holders, l.Conf.Limit) && c.areAlive(waiters[:1], 1)
	}
	l.time = time.Now()
	return l, nil
}

// areAlive reports whether n entries of list send heartbeats. It stops reading at the nth,
// since each takes a round trip, and a lock may have hundreds of readers.
func (c *call) areAlive(list []line.Entry, n int) bool {
	overdue, err := line.Overdue(c.ctx, c.st, c.Session, list, n)
	return err == nil && len(overdue) == 0
}

// isLong reports whether l is worth sharing. l may be nil.
func (l *listing) isLong() bool { return l != nil && len(l.Entries) > longQueue }

// serves reports whether a request for own can do without a new read. The waiters that have
// arrived since the read may be missing, unless their sessions have to be watched. A reader
// must know all writers, because a node can't count them.
func (l *listing) serves(own line.Entry) bool {
	if !l.isLong() || time.Since(l.time) >= listingAge {
		return false
	}
	return l.rev >= own.Rev || !own.Shared && len(l.Entries) >= l.Holders+watchedWaiters
}

// has reports whether own is in the list.
func (l *listing) has(own line.Entry) bool {
	rest := l.Entries[len(before(l.Entries, own)):]
	return slices.ContainsFunc(rest, func(e line.Entry) bool { return e.Path == own.Path && e.Rev == own.Rev })
}

// ahead returns the entries in the list that own waits for.
func (l *listing) ahead(own line.Entry) []line.Entry {
	if own.Shared {
		return before(l.exclusive, own)
	}
	return before(l.Entries, own)
}

// before returns the entries of list that are older than own.
func before(list []line.Entry, own line.Entry) []line.Entry {
	i, _ := slices.BinarySearchFunc(list, own.Rev, func(e line.Entry, rev int64) int { return cmp.Compare(e.Rev, rev) })
	return list[:i]
}

// lastListing keeps the last listing of a queue that has been long, while its task runs.
type lastListing struct {
	atomic.Pointer[listing]
	turn chan struct{} // has a token while a request checks or replaces a long listing
}

func newLastListing() *lastListing { return &lastListing{turn: make(chan struct{}, 1)} }

func (*lastListing) run(ctx context.Context) { <-ctx.Done() }

// listingFor returns a listing for the caller's entry. The requests in a long queue take turns,
// so that one read serves many.
func (c *call) listingFor(own line.Entry) (*listing, error) {
	last := c.s.listings.get(c.name)
	if last != nil && last.Load().isLong() {
		select {
		case last.turn <- struct{}{}:
			defer func(turn chan struct{}) { <-turn }(last.turn)
		case <-c.ctx.Done():
			return nil, c.ctx.Err()
		}
		if l := last.Load(); l.serves(own) {
			return l, nil
		}
	}
	l, err := c.readListing()
	if err != nil {
		return nil, err
	}
	if l.isLong() {
		last = c.s.listings.keep(c.name, linger, newLastListing)
	}
	if last != nil {
		last.Store(l)
	}
	return l, nil
}
