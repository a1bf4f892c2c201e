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
	resourceCount
)

var resourceNames = [resourceCount]string{
	"watches", "requests that wait for a future rev", "pending writes", "bytes of pending writes", "connections", "backups",
	"steps of pending writes", "calls", "streaming calls",
}

// Shares tracks how much of each resource every identity uses. One identity can use
// up to half of each limit. In a cluster without keys, callers have no identity,
// and have the whole limits together. Shares is safe for concurrent use.
type Shares struct {
	limits     *Limits
	clock      func() int64
	heap       heapTracker
	audit      *audit.Recorder
	byIdentity sync.Map // identity to *Share; has each identity that has called since the start
	plans      *budget  // see Share.PlanInTurn
	node       *Share   // the sum of all shares, and the share of callers without an identity

	// Unidentified is the share of all connections without a known key.
	Unidentified *Share
}

// Share is the usage of one identity, or of the whole node.
//
// Reserve, CheckWrite, ReserveWatch, InTurn, NewRequestHold and NewReservation accept a nil Share,
// which has no limits. So do the methods that release their results.
type Share struct {
	all           *Shares
	node          *Share // nil for the share of the node
	identity      string
	used          [resourceCount]atomic.Int64
	rateLimiter   RateLimiter
	globs         globCosts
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
	s := &Shares{limits: l, clock: clock, heap: heapTracker{room: memory.Room}, audit: r, plans: newBudget(nodePlans, nil)}
	s.node = &Share{
		all:           s,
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
		all: s, node: s.node, identity: identity,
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
	sh, ok := s.byIdentity.Load(who)
	if !ok {
		sh, _ = s.byIdentity.LoadOrStore(who, s.newShare(who))
	}
	return sh.(*Share)
}

// Reserve adds n to sh's usage of t, or returns an error if that exceeds the share or the
// limit of the node. The first use may exceed either, so that the largest write is possible.
func (sh *Share) Reserve(t Resource, n int) *doozerpb.Error {
	if sh == nil || n == 0 {
		return nil
	}
	if t == ProposalBytes {
		return sh.reserveWrite(n)
	}
	return sh.reserve(t, n)
}

// CheckWrite returns an error if the heap has no room for a write of n bytes. Reserve checks
// that too. Callers use it before they decode the write, so that a refusal makes no garbage.
func (sh *Share) CheckWrite(n int) *doozerpb.Error {
	if sh != nil && !sh.all.heap.canPropose(n) {
		return noMemory(n)
	}
	return nil
}

// reserveWrite reserves n bytes of ProposalBytes.
func (sh *Share) reserveWrite(n int) *doozerpb.Error {
	if e := sh.CheckWrite(n); e != nil {
		return e
	}
	if e := sh.reserve(ProposalBytes, n); e != nil {
		return delayResend(e, n)
	}
	sh.all.heap.addPending(n)
	return nil
}

func (sh *Share) reserve(t Resource, n int) *doozerpb.Error {
	most := int64(sh.all.limits.capacity(t))
	if sh.node == nil {
		if !sh.add(t, n, most) {
			return wire.Overloaded("the node has reached its limit of %d %s", most, resourceNames[t])
		}
		return nil
	}
	if !sh.add(t, n, most/2) {
		sh.RecordRefusal()
		return wire.Overloaded("%s has reached its share of this node's %s, %d, which is half of the limit for all clients; use several identities for more",
			sh.identity, resourceNames[t], most/2)
	}
	e := sh.node.reserve(t, n)
	if e != nil {
		sh.used[t].Add(-int64(n))
	}
	return e
}

// add adds n to the usage of t, if that is the first use or stays within most.
func (sh *Share) add(t Resource, n int, most int64) bool {
	if now := sh.used[t].Add(int64(n)); now <= most || now == int64(n) {
		return true
	}
	sh.used[t].Add(-int64(n))
	return false
}

// RecordRefusal logs and counts that sh's identity has reached a limit.
func (sh *Share) RecordRefusal() {
	if sh.node != nil {
		sh.all.audit.Limited(audit.Notice{Why: audit.Share, Identity: sh.identity})
	}
}

// Release ends the use of n of t.
func (sh *Share) Release(t Resource, n int) {
	if sh != nil && t == ProposalBytes {
		sh.all.heap.addPending(-n)
	}
	for ; sh != nil && n != 0; sh = sh.node {
		sh.used[t].Add(-int64(n))
	}
}

// Used returns sh's usage of t.
func (sh *Share) Used(t Resource) int64 { return sh.used[t].Load() }

// CheckRate counts a request against the rate limit of sh's identity, or returns an
// error if it exceeds the limit. rate is in requests per second and also the
// maximum burst. Zero means no limit.
func (sh *Share) CheckRate(rate int) *doozerpb.Error {
	if rate == 0 {
		return nil
	}
	delay := sh.rateLimiter.Delay(sh.all.clock(), rate)
	if delay == 0 {
		return nil
	}
	sh.all.audit.Limited(audit.Notice{Why: audit.Limit, Identity: sh.identity})
	e := wire.Overloaded("%s exceeds the limit of %d requests per second in its access rule", sh.identity, rate)
	e.RetryMs = uint32(delay.Milliseconds()) + 1
	return e
}

// capacity returns the limit of t for all callers together.
func (l *Limits) capacity(t Resource) int {
	return [resourceCount]int{l.Watchers, l.RevWaiters, l.Proposals, l.ProposalBytes, l.Conns, l.Backups, l.ProposalSteps, l.Calls, l.Calls / 8 * 7}[t]
}

// RateLimiter limits a rate of events. The zero value is ready to use, and safe for
// concurrent use.
type RateLimiter struct {
	// next is the time at which the next event is due if all events arrive evenly.
	next atomic.Int64
}

// Delay counts an event and returns 0, or returns the time until an event is allowed
// again. now is a monotonic time in nanoseconds. rate is in events per second, and
// also the maximum burst.
func (l *RateLimiter) Delay(now int64, rate int) time.Duration {
	second := int64(time.Second)
	for {
		next := l.next.Load()
		due := max(next, now-second) + second/int64(rate)
		if due > now {
			return time.Duration(due - now)
		}
		if l.next.CompareAndSwap(next, due) {
			return 0
		}
	}
}

// globCosts contains the globs with a cost that an identity watches.
type globCosts struct {
	mu      sync.Mutex // guards the fields below
	watches map[string]int
	cost    int // of all different globs
}

// ReserveWatch adds a watch of glob to sh's usage, or returns an error if that exceeds
// the share of watches or Limits.GlobCost. Watches of equal globs cost as much as one.
// Callers without an identity have no limit for that cost.
func (sh *Share) ReserveWatch(glob string, cost int) *doozerpb.Error {
	if sh == nil {
		return nil
	}
	if e := sh.Reserve(Watches, 1); e != nil || cost == 0 || sh.node == nil {
		return e
	}
	g := &sh.globs
	most := sh.all.limits.GlobCost
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.watches[glob] == 0 {
		if g.cost+cost > most {
			sh.Release(Watches, 1)
			sh.RecordRefusal()
			return wire.Overloaded("%s watches too many different globs that are slow to match (%d); use globs like /app/NAME/*, "+
				"/app/NAME/** or /app/**/NAME, whose text around the wildcards identifies them", sh.identity, len(g.watches))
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
func (sh *Share) ReleaseWatch(glob string, cost int) {
	if sh == nil {
		return
	}
	sh.Release(Watches, 1)
	if cost == 0 || sh.node == nil {
		return
	}
	g := &sh.globs
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watches[glob]--
	if g.watches[glob] == 0 {
		delete(g.watches, glob)
		g.cost -= cost
	}
}
