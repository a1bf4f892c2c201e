package etcd

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// isolation says at which rev an attempt reads.
type isolation int

const (
	// optimistic reads at the node's rev, which may be old. Only the conditions of a commit
	// make that valid, but it saves a request to the majority.
	optimistic   isolation = iota
	serializable           // at the node's rev, for a caller that accepts old data
	linearizable           // at a rev that includes all acknowledged writes
)

// leaseListMode is the method for updating the lists of leases.
type leaseListMode int

const (
	// exactLists adds the entries that are missing, and deletes those that become outdated.
	exactLists leaseListMode = iota
	// addToLists writes each new entry and deletes none, so it can't conflict. An outdated
	// entry is ignored, and ends with its lease.
	addToLists
)

// retryStrategy holds the settings of an attempt. Earlier failures determine them.
type retryStrategy struct {
	iso        isolation
	leaseLists leaseListMode
	conflicts  int
}

// errStale is the error of an attempt whose outcome may be due to an old rev.
var errStale = errors.New("the node may lack a write")

// conflictError is the error of an attempt whose condition has failed.
type conflictError struct {
	path string
}

func (c *conflictError) Error() string { return c.path + " has changed" }

// overloadedError is the error of an attempt that may be repeated after this time.
type overloadedError time.Duration

func (overloadedError) Error() string { return "the node is overloaded" }

// transact calls plan until its reads and writes take effect at one rev, and returns that
// rev. plan must have no other effects, and must keep nothing if it fails. What it has read
// counts against the reservation in ctx, if there is one.
func (s *Server) transact(ctx context.Context, iso isolation, plan func(*attempt) error) (int64, error) {
	next := retryStrategy{iso: iso, leaseLists: exactLists}
	for {
		a := &attempt{Server: s, ctx: ctx, retryStrategy: next, files: map[string]*client.File{}, room: quota.ReservationOf(ctx)}
		rev, err := a.tryOnce(plan)
		if err == nil {
			return rev, nil
		}
		next, err = a.prepareRetry(err)
		if err != nil {
			return rev, err
		}
	}
}

// tryOnce reads, plans and commits once.
func (a *attempt) tryOnce(plan func(*attempt) error) (int64, error) {
	if err := a.begin(); err != nil {
		return 0, err
	}
	err := plan(a)
	writes := err == nil && len(a.ops) > 0
	switch {
	case err == errNeedsRoom:
		return 0, err
	case a.iso == optimistic && !writes:
		return 0, errStale
	case a.iso == optimistic && len(a.requiredLeases) > 0 && a.permit.CheckAdmin() != nil:
		return 0, errStale // the right to a lease depends on its keys, which have no conditions
	case a.iso == serializable && err == rpctypes.ErrGRPCFutureRev:
		return 0, errStale // the caller may have the revision from a node that is ahead
	case writes:
		return a.commit()
	}
	return a.rev, err
}

// begin chooses the rev at which a reads.
func (a *attempt) begin() error {
	err := a.ctx.Err()
	if err == nil && a.iso == linearizable {
		err = a.sync()
	}
	if err != nil {
		return err
	}
	a.storeSummary, err = a.currentSummary()
	a.permit = a.admission.Permit(a.ctx) // the node has applied the rules up to a.rev
	return err
}

// sync waits until the node has all acknowledged writes.
func (a *attempt) sync() error {
	ctx, cancel := context.WithTimeout(a.ctx, requestTimeout)
	defer cancel()
	return nodeError(a.cfg.Node.Sync(ctx))
}

// prepareRetry removes the cause of a's error, and returns the strategy of the next attempt.
// It returns an error if there must be none.
func (a *attempt) prepareRetry(cause error) (retryStrategy, error) {
	next := a.retryStrategy
	next.iso = linearizable
	a.room.Release()
	switch cause {
	case errStale:
		return next, nil
	case errNeedsRoom:
		*a = attempt{Server: a.Server, retryStrategy: a.retryStrategy, ctx: a.ctx, room: a.room}
		return a.retryStrategy, a.room.AwaitRetry(a.ctx, retryGrowth)
	}
	switch cause := cause.(type) {
	case halfRevokedError:
		_, err := a.finishRevocation(a.ctx, int64(cause), a.leaseEnd(int64(cause), "has ended"))
		return next, err
	case overloadedError:
		if sleep.For(a.ctx, time.Duration(cause)) != nil {
			return next, client.ErrOverloaded
		}
		return next, nil
	case *conflictError:
		return a.afterConflict(cause)
	}
	return next, cause
}

// afterConflict is prepareRetry for a conflict.
func (a *attempt) afterConflict(c *conflictError) (retryStrategy, error) {
	next := a.retryStrategy
	next.conflicts++
	// The node has just applied the rival's write. Without a request to the majority, the next
	// attempt can be ahead of the rival's next write.
	next.iso = optimistic
	if strings.HasPrefix(c.path, etcdfile.LeasedDir) {
		next.leaseLists = addToLists
	}
	if a.conflicts > 0 && len(a.ops) > store.MaxOps {
		return next, sleep.For(a.ctx, time.Duration(len(a.ops))*pausePerChange)
	}
	return next, nil
}
