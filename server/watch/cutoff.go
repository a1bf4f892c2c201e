package watch

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

const (
	// confirmInterval is the time between two checks that the node is up to date.
	confirmInterval = time.Second
	// A node is cut off if a check takes longer than cutOffAfter, and longer than
	// cutOffElections election timeouts. Both leave time for an election with a split
	// vote, which must not make all watches reconnect.
	cutOffAfter     = 5 * time.Second
	cutOffElections = 5
)

// Run ends watches and Awaits with NO_QUORUM when the node is cut off, so that their
// callers continue at another node. Local watches stay. Run returns when Serving is
// done.
//
// Run checks as a linearizable read does. The time since the last heartbeat is not
// enough: a node that can't send, or can't write its log, hears the leader but
// applies nothing.
func (h *Hub) Run(electionTimeout time.Duration) {
	limit := max(cutOffAfter, cutOffElections*electionTimeout)
	for {
		select {
		case <-h.Serving.Done():
			return
		case <-h.newWaiter:
		}
		for sleep.For(h.Serving, confirmInterval) == nil && h.hasWaiters() {
			ctx, cancel := context.WithTimeout(h.Serving, limit)
			e := h.ReadIndex(ctx)
			cancel()
			if e.GetCode() == doozerpb.Code_NO_QUORUM && h.Serving.Err() == nil {
				h.endWaiters(wire.Errorf(doozerpb.Code_NO_QUORUM,
					"no majority has confirmed for %v that this node is up to date; continue at another node", limit))
			}
		}
	}
}

// onCutOff makes the hub call end, at most once, if the node is cut off while s is
// open. end must not block.
func (s *subscription) onCutOff(end func(*doozerpb.Error)) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.subs[s]; open {
		h.waiters[s] = end
		sleep.Wake(h.newWaiter)
	}
}

func (h *Hub) hasWaiters() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.waiters) > 0
}

// endWaiters passes e to all functions that onCutOff has registered.
func (h *Hub) endWaiters(e *doozerpb.Error) {
	h.mu.Lock()
	waiters := h.waiters
	h.waiters = map[*subscription]func(*doozerpb.Error){}
	h.mu.Unlock()
	for _, end := range waiters {
		end(e)
	}
}
