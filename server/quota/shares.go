package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/memory"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/wire"
)

// Resource is a resource with a limit that all callers share.
type Resource uint8

const (
	Watches Resource = iota
	RevWaits
	Proposals
	ProposalBytes
	Conns
	Backups
	ProposalSteps
	Calls
	Streams
	resources
)

var resourceNames = [resources]string{
	"watches", "requests that wait for a future rev", "pending writes", "bytes of pending writes", "connections", "backups",
	"steps of pending writes", "calls", "streaming calls",
}

// Shares tracks how much of each resource every identity uses. One identity can use
// up to half of each limit. In a cluster without keys, callers have no identity,
// and have the whole limits together. Shares is safe for concurrent use.
type Shares struct {
	limits     *Limits
	clock      func() int64
	heap       heap
	audit      *audit.Recorder
	byIdentity sync.Map // identity to *Share; has each identity that has called since the start
	plans      *budget  // see Share.PlanInTurn
	node       *Share   // the sum of all shares, and the share of callers without an identity

	// Unidentified is the share of all connections without a known key.
	Unidentified *Share
}

// Share is the usage of one identity, or of the whole node.
//
// Reserve, CheckWrite, ReserveWatch, InTurn, NewHold and NewReservation accept a nil Share, which
// has no limits. So do the methods that release their results.
type Share struct {
	of            *Shares
	node          *Share // nil for the share of the node
	identity      string
	used          [resources]atomic.Int64
	requests      Pacer
	globs         globs
	responses     *budget      // bytes; see Limits.ResponseBytes
	bulkResponses *budget      // the same for messages above bulkResponse
	steps         *budget      // of heavy writes; see Limits.ProposalSteps
	turns         *budget      // see InTurn
	jsonTurns     *budget      // see Reservation.WriteJSON; much shorter than other turns
	plans         *budget      // see PlanInTurn
	requestBytes  atomic.Int64 // see Limits.RequestBytes
}

// NewShares returns Shares of l. clock returns a monotonic time in nanoseconds.
func NewShares(l *Limits, clock func() int64, r *audit.Recorder) *Shares {
	s := &Shares{limits: l, clock: clock, heap: heap{room: memory.Room}, audit: r, plans: newBudget(nodePlans, nil)}
	s.node = &Share{
		of:            s,
		responses:     newBudget(l.nodeResponseBytes(), nil),
		bulkResponses: newBudget(l.nodeResponseBytes(), nil),
		steps:         newBudget(l.ProposalSteps, nil),
		turns:         newBudget(identityTurns()+1, nil),
		jsonTurns:     newBudget(identityTurns(), nil),
		plans:         newBudget(1, s.plans),
	}
	s.Unidentified = s.newShare("callers without a known key")
	return s
}

func (s *Shares) newShare(identity string) *Share {
	return &Share{
		of: s, node: s.node, identity: identity,
		responses:     newBudget(s.limits.ResponseBytes, s.node.responses),
		bulkResponses: newBudget(s.limits.ResponseBytes, s.node.bulkResponses),
		steps:         newBudget(s.limits.ProposalSteps/2, s.node.steps),
		turns:         newBudget(identityTurns(), s.node.turns),
		jsonTurns:     newBudget(identityTurns(), s.node.jsonTurns),
		plans:         newBudget(1, s.plans),
	}
}

// Of returns the share of the permit's identity, or the node's if it has none.
func (s *Shares) Of(permit access.Permit) *Share {
	who := permit.Identity()
	if who == "" {
		return s.node
	}
	h, ok := s.byIdentity.Load(who)
	if !ok {
		h, _ = s.byIdentity.LoadOrStore(who, s.newShare(who))
	}
	return h.(*Share)
}

// Reserve adds n to h's usage of t, or returns an error if that exceeds the share or the
// limit of the node. The first use may exceed either, so that the largest write is possible.
func (h *Share) Reserve(t Resource, n int) *doozerpb.Error {
	if h == nil || n == 0 {
		return nil
	}
	if t == ProposalBytes {
		return h.reserveWrite(n)
	}
	return h.reserve(t, n)
}

// CheckWrite returns an error if the heap has no room for a write of n bytes. Reserve checks
// that too. Callers use it before they decode the write, so that a refusal makes no garbage.
func (h *Share) CheckWrite(n int) *doozerpb.Error {
	if h != nil && !h.of.heap.canPropose(n) {
		return noMemory(n)
	}
	return nil
}

// reserveWrite reserves n bytes of ProposalBytes.
func (h *Share) reserveWrite(n int) *doozerpb.Error {
	if e := h.CheckWrite(n); e != nil {
		return e
	}
	if e := h.reserve(ProposalBytes, n); e != nil {
		return delayResend(e, n)
	}
	h.of.heap.addPending(n)
	return nil
}

func (h *Share) reserve(t Resource, n int) *doozerpb.Error {
	most := int64(h.of.limits.capacity(t))
	if h.node == nil {
		if !h.add(t, n, most) {
			return wire.Overloaded("the node has reached its limit of %d %s", most, resourceNames[t])
		}
		return nil
	}
	if !h.add(t, n, most/2) {
		h.Refused()
		return wire.Overloaded("%s has reached its share of this node's %s, %d, which is half of the limit for all clients; use several identities for more",
			h.identity, resourceNames[t], most/2)
	}
	e := h.node.reserve(t, n)
	if e != nil {
		h.used[t].Add(-int64(n))
	}
	return e
}

// add adds n to the usage of t, if that is the first use or stays within most.
func (h *Share) add(t Resource, n int, most int64) bool {
	if now := h.used[t].Add(int64(n)); now <= most || now == int64(n) {
		return true
	}
	h.used[t].Add(-int64(n))
	return false
}

// Refused logs and counts that h's identity has reached a limit.
func (h *Share) Refused() {
	if h.node != nil {
		h.of.audit.Limited(audit.Notice{Why: audit.Share, Identity: h.identity})
	}
}

// Release ends the use of n of t.
func (h *Share) Release(t Resource, n int) {
	if h != nil && t == ProposalBytes {
		h.of.heap.addPending(-n)
	}
	for ; h != nil && n != 0; h = h.node {
		h.used[t].Add(-int64(n))
	}
}

// Used returns h's usage of t.
func (h *Share) Used(t Resource) int64 { return h.used[t].Load() }

// Request counts a request against the rate limit of h's identity, or returns an
// error if it exceeds the limit. rate is in requests per second and also the
// maximum burst. Zero means no limit.
func (h *Share) Request(rate int) *doozerpb.Error {
	if rate == 0 {
		return nil
	}
	delay := h.requests.Delay(h.of.clock(), rate)
	if delay == 0 {
		return nil
	}
	h.of.audit.Limited(audit.Notice{Why: audit.Limit, Identity: h.identity})
	e := wire.Overloaded("%s exceeds the limit of %d requests per second in its access rule", h.identity, rate)
	e.RetryMs = uint32(delay.Milliseconds()) + 1
	return e
}

// capacity returns the limit of t for all callers together.
func (l *Limits) capacity(t Resource) int {
	return [resources]int{l.Watchers, l.RevWaiters, l.Proposals, l.ProposalBytes, l.Conns, l.Backups, l.ProposalSteps, l.Calls, l.Calls / 8 * 7}[t]
}

// Pacer limits a rate of events. The zero value is ready to use, and safe for
// concurrent use.
type Pacer struct {
	// next is the time at which the next event is due if all events arrive evenly.
	next atomic.Int64
}

// Delay counts an event and returns 0, or returns the time until an event is allowed
// again. now is a monotonic time in nanoseconds. rate is in events per second, and
// also the maximum burst.
func (p *Pacer) Delay(now int64, rate int) time.Duration {
	second := int64(time.Second)
	for {
		next := p.next.Load()
		due := max(next, now-second) + second/int64(rate)
		if due > now {
			return time.Duration(due - now)
		}
		if p.next.CompareAndSwap(next, due) {
			return 0
		}
	}
}

// globs contains the globs with a cost that an identity watches.
type globs struct {
	mu      sync.Mutex // guards the fields below
	watches map[string]int
	cost    int // of all different globs
}

// ReserveWatch adds a watch of glob to h's usage, or returns an error if that exceeds
// the share of watches or Limits.GlobCost. Watches of equal globs cost as much as one.
// Callers without an identity have no limit for that cost.
func (h *Share) ReserveWatch(glob string, cost int) *doozerpb.Error {
	if h == nil {
		return nil
	}
	if e := h.Reserve(Watches, 1); e != nil || cost == 0 || h.node == nil {
		return e
	}
	g := &h.globs
	most := h.of.limits.GlobCost
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.watches[glob] == 0 {
		if g.cost+cost > most {
			h.Release(Watches, 1)
			h.Refused()
			return wire.Overloaded("%s watches too many different globs that are slow to match (%d); use globs like /app/NAME/*, "+
				"/app/NAME/** or /app/**/NAME, whose text around the wildcards identifies them", h.identity, len(g.watches))
		}
		g.cost += cost
	}
	if g.watches == nil {
		g.watches = map[string]int{}
	}
	g.watches[glob]++
	return nil
}

// ReleaseWatch ends a watch. The arguments must be as for ReserveWatch.
func (h *Share) ReleaseWatch(glob string, cost int) {
	if h == nil {
		return
	}
	h.Release(Watches, 1)
	if cost == 0 || h.node == nil {
		return
	}
	g := &h.globs
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watches[glob]--
	if g.watches[glob] == 0 {
		delete(g.watches, glob)
		g.cost -= cost
	}
}
