package watch

import (
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// bytesPerWatch is the memory of globs for which a watch counts once more.
const bytesPerWatch = 4 << 10

// weightOf returns how often a watch of globs counts against Limits.Watchers.
func weightOf(globs ...*store.Glob) int {
	size := 0
	for _, g := range globs {
		size += store.IndexSize(g)
	}
	return 1 + size/bytesPerWatch
}

// reserveWatch counts a watch of g against share, until releaseWatch is called.
func reserveWatch(share *quota.Share, g *store.Glob) *doozerpb.Error {
	if e := share.ReserveWatch(g.String(), store.IndexCost(g)); e != nil {
		return e
	}
	e := share.Reserve(quota.Watches, weightOf(g)-1)
	if e != nil {
		share.ReleaseWatch(g.String(), store.IndexCost(g))
	}
	return e
}

func releaseWatch(share *quota.Share, g *store.Glob) {
	share.Release(quota.Watches, weightOf(g)-1)
	share.ReleaseWatch(g.String(), store.IndexCost(g))
}

// Subscription is a watch for a port of the node that makes its own messages. Only one
// goroutine at a time may call its methods.
type Subscription struct {
	// Ready has a token when Next may have something to return.
	Ready <-chan struct{}

	sub   *subscription
	share *quota.Share
	glob  *store.Glob
}

// Subscribe returns a Subscription that receives all changes that g matches after the Machine's
// rev on return. It counts against share until it is closed.
func (h *Hub) Subscribe(share *quota.Share, g *store.Glob) (*Subscription, *doozerpb.Error) {
	if e := reserveWatch(share, g); e != nil {
		return nil, e
	}
	ready := make(chan struct{}, 1)
	sub := h.subscribe(func() { sleep.Wake(ready) }, false, g)
	return &Subscription{Ready: ready, sub: sub, share: share, glob: g}, nil
}

// Next returns the changes since the previous call, in whole revs. No other change up to rev
// matches. The caller may already have read the first events from the history.
//
// If lagged is true, the queue has overflowed, and the caller must read the changes up to rev
// from the history instead.
func (s *Subscription) Next() (events []*store.Event, rev int64, lagged bool) {
	h := s.sub.hub
	rev = h.rev.Load() // first: all changes up to it are already in the queue
	queued, lagged := s.sub.popAll(nil)
	if lagged {
		s.sub.resume()
		return nil, h.Machine.Rev(), true
	}
	for _, e := range queued {
		events = append(events, e.Event)
		rev = max(rev, e.Rev)
	}
	return events, rev, false
}

// Close ends s.
func (s *Subscription) Close() {
	s.sub.close()
	releaseWatch(s.share, s.glob)
}
