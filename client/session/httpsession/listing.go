package httpsession

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/session/lockqueue"
)

// A waiter needs the list of its queue to know which sessions to watch. If each request read
// it, the work of a node would grow with the square of the waiters. So the requests in a long
// queue share a recent list. That is safe, because the entries ahead of an entry only get fewer.

// queueListing is a queue at one rev. It is never changed.
type queueListing struct {
	lockqueue.State
	rev       int64
	time      time.Time         // of the read
	exclusive []lockqueue.Entry // the entries that are not shared
	// frontIsAlive is set if the waiters need not look at sessions: the front of the queue is
	// watched, and the first waiter and enough holders to fill the lock send heartbeats. It is set
	// only for a long queue.
	frontIsAlive bool
}

// readListing reads the queue that the request names.
func (c *call) readListing() (*queueListing, error) {
	state, rev, err := lockqueue.ReadOrder(c.ctx, c.st, c.name)
	if err != nil {
		return nil, err
	}
	l := &queueListing{State: state, rev: rev}
	l.exclusive = slices.DeleteFunc(slices.Clone(l.Entries), func(e lockqueue.Entry) bool { return e.Shared })
	if l.isLong() && len(l.Entries) > l.Holders {
		c.watchSessions(l.Entries, l.Holders)
		c.watchSessions(l.exclusive, l.Conf.Limit)
		holders, waiters := l.Entries[:l.Holders], l.Entries[l.Holders:]
		l.frontIsAlive = c.areAlive(holders, l.Conf.Limit) && c.areAlive(waiters[:1], 1)
	}
	l.time = time.Now()
	return l, nil
}

// areAlive reports whether n entries of list send heartbeats. It stops reading at the nth,
// since each takes a round trip, and a lock may have hundreds of readers.
func (c *call) areAlive(list []lockqueue.Entry, n int) bool {
	overdue, err := lockqueue.Overdue(c.ctx, c.st, c.Session, list, n)
	return err == nil && len(overdue) == 0
}

// isLong reports whether l is worth sharing. l may be nil.
func (l *queueListing) isLong() bool { return l != nil && len(l.Entries) > longQueue }

// isFreshFor reports whether a request for own can do without a new read. The waiters that have
// arrived since the read may be missing, unless their sessions have to be watched. A reader
// must know all writers, because a node can't count them.
func (l *queueListing) isFreshFor(own lockqueue.Entry) bool {
	if !l.isLong() || time.Since(l.time) >= listingAge {
		return false
	}
	return l.rev >= own.Rev || !own.Shared && len(l.Entries) >= l.Holders+watchedWaiters
}

// has reports whether own is in the list.
func (l *queueListing) has(own lockqueue.Entry) bool {
	rest := l.Entries[len(before(l.Entries, own)):]
	return slices.ContainsFunc(rest, func(e lockqueue.Entry) bool { return e.Path == own.Path && e.Rev == own.Rev })
}

// ahead returns the entries in the list that own waits for.
func (l *queueListing) ahead(own lockqueue.Entry) []lockqueue.Entry {
	if own.Shared {
		return before(l.exclusive, own)
	}
	return before(l.Entries, own)
}

// before returns the entries of list that are older than own.
func before(list []lockqueue.Entry, own lockqueue.Entry) []lockqueue.Entry {
	i, _ := slices.BinarySearchFunc(list, own.Rev, func(e lockqueue.Entry, rev int64) int { return cmp.Compare(e.Rev, rev) })
	return list[:i]
}

// listingCache keeps the last listing of a queue that has been long, while its task runs.
type listingCache struct {
	atomic.Pointer[queueListing]
	sem chan struct{} // has a token while a request checks or replaces a long listing
}

func newListingCache() *listingCache { return &listingCache{sem: make(chan struct{}, 1)} }

func (*listingCache) run(ctx context.Context) { <-ctx.Done() }

// listingFor returns a listing for the caller's entry. The requests in a long queue take turns,
// so that one read serves many.
func (c *call) listingFor(own lockqueue.Entry) (*queueListing, error) {
	last := c.s.listings.get(c.name)
	if last != nil && last.Load().isLong() {
		select {
		case last.sem <- struct{}{}:
			defer func(sem chan struct{}) { <-sem }(last.sem)
		case <-c.ctx.Done():
			return nil, c.ctx.Err()
		}
		if l := last.Load(); l.isFreshFor(own) {
			return l, nil
		}
	}
	l, err := c.readListing()
	if err != nil {
		return nil, err
	}
	if l.isLong() {
		last = c.s.listings.keepRunning(c.name, taskLinger, newListingCache)
	}
	if last != nil {
		last.Store(l)
	}
	return l, nil
}
