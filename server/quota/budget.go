package quota

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// budget is a resource for which calls wait in order of arrival. That of an identity is a
// part of the node's, so one identity can't fill the queue for the node's. A call that needs
// more than a budget has takes all of it.
type budget struct {
	size    int
	sem     *semaphore.Weighted
	parent  *budget // nil for the node's
	waiters atomic.Int64
}

func newBudget(size int, node *budget) *budget {
	return &budget{size: size, sem: semaphore.NewWeighted(int64(size)), parent: node}
}

// between returns what a call takes of b itself when its need grows from low to high.
func (b *budget) between(low, high int) int64 { return int64(min(high, b.size) - min(low, b.size)) }

// try raises the part of a call from low to high, if that needs no wait.
func (b *budget) try(low, high int) bool {
	if b == nil {
		return true
	}
	n := b.between(low, high)
	if n > 0 && !b.sem.TryAcquire(n) {
		return false
	}
	if !b.parent.try(low, high) {
		b.sem.Release(n)
		return false
	}
	return true
}

// take waits for a part of size need.
func (b *budget) take(ctx context.Context, need int) error {
	if b == nil {
		return nil
	}
	n := b.between(0, need)
	if !b.sem.TryAcquire(n) {
		b.waiters.Add(1)
		err := b.sem.Acquire(ctx, n)
		b.waiters.Add(-1)
		if err != nil {
			return err
		}
	}
	err := b.parent.take(ctx, need)
	if err != nil {
		b.sem.Release(n)
	}
	return err
}

// lower lowers the part of a call from high to low.
func (b *budget) lower(high, low int) {
	for ; b != nil && low < high; b = b.parent {
		b.sem.Release(b.between(low, high))
	}
}

// release ends a part of size need.
func (b *budget) release(need int) { b.lower(need, 0) }

// hasWaiters reports whether a call waits for what the users of b hold.
func (b *budget) hasWaiters() bool {
	return b != nil && (b.waiters.Load() > 0 || b.parent.hasWaiters())
}

// identityTurns returns the number of long reads that one identity may compute at once. More
// would not finish sooner, but writes would queue behind them for a processor.
func identityTurns() int { return max(2, runtime.GOMAXPROCS(0)) }

// InTurn calls compute, a part of a long read, when the node has a processor for it. compute
// must not wait for a client. InTurn returns an error if ctx is done first.
func (sh *Share) InTurn(ctx context.Context, compute func()) error {
	if sh != nil {
		if err := sh.turns.take(ctx, 1); err != nil {
			return err
		}
		defer sh.turns.release(1)
	}
	compute()
	return nil
}

const (
	// nodePlans is the number of plans that a node makes at once. Requests have enough memory for
	// the largest plans of that many identities.
	nodePlans = 2
	// planWait limits the wait for a turn, so that a plan keeps half of its time.
	planWait = 5 * time.Second
)

// PlanInTurn calls plan when sh makes no other plan, or returns an error if that takes too long.
// The RequestHold of a plan grows in steps, so several plans could use up the memory before any is
// complete. plan must not wait for a client.
func (sh *Share) PlanInTurn(ctx context.Context, plan func()) *doozerpb.Error {
	ctx, cancel := context.WithTimeout(ctx, planWait)
	defer cancel()
	if sh.plans.take(ctx, 1) != nil {
		return wire.Overloaded("the node is busy with other previews; nothing was done")
	}
	defer sh.plans.release(1)
	plan()
	return nil
}

// TrySteps takes the budget for a heavy write of the given cost, if that needs no wait.
func (sh *Share) TrySteps(steps int) bool { return sh.steps.try(0, sh.clampSteps(steps)) }

// AwaitSteps is like TrySteps, but waits. It returns an error if ctx is done first.
func (sh *Share) AwaitSteps(ctx context.Context, steps int) error {
	return sh.steps.take(ctx, sh.clampSteps(steps))
}

// ReleaseSteps undoes TrySteps or AwaitSteps.
func (sh *Share) ReleaseSteps(steps int) { sh.steps.release(sh.clampSteps(steps)) }

// clampSteps lowers a cost to the budget of an identity, so that another identity has room too.
func (sh *Share) clampSteps(steps int) int { return min(steps, sh.all.limits.ProposalSteps/2) }
