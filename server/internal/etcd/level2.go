package etcd

import (
	"context"
	"errors"
	"hash/maphash"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// This file has what the port needs only below level 3. Older nodes follow the same rules.
//
// The store counts no versions there, so they are in the messages. Every put then depends on
// the previous one.
//
// Nor can a condition say that a range has no new key. The range lock replaces it. Every change
// of a key has the condition that the lock's file is missing. A transaction that writes and
// depends on a range creates that file, at rev L. No port can change a key from then on. It
// reads the range, and commits on condition that the file is unchanged since L. Anyone who has
// waited for rangeLockTimeout deletes the file, and the holder's commit then fails. So safety
// depends on no clock. Doozer's own clients ignore the lock.
//
// A port that has seen level 3 ignores the lock too. So the holder's commit also has the
// condition that the level is unchanged. All other commits of level 2 are valid at level 3.

// rangeLockTimeout is the time after which the range lock counts as abandoned.
const rangeLockTimeout = time.Second

var (
	errNeedsRangeLock = errors.New("the conditions need the range lock")

	errNeedsLevel3 = explain(rpctypes.ErrGRPCTooManyOps,
		"below level 3, doozer changes at most %d files at once, and a key with a lease has two; "+
			"upgrade all nodes, and run 'doozer cluster level 3'", store.MaxOps)
	errNoRoomForLock = explain(rpctypes.ErrGRPCNoSpace,
		"a transaction on a range needs some room; delete single keys, or use 'doozer del -r /etcd/DIR'")
)

// commitAtLevel2 completes cmd, which has the operations of a and its conditions on leases, and
// commits it.
func (a *attempt) commitAtLevel2(cmd *store.Command) (int64, error) {
	cmd.Message = etcdfile.Message(a.permit.Who(), a.puts()...)
	if a.lockRev != 0 {
		return a.commitLocked(cmd)
	}
	if len(a.ranges) > 0 || len(cmd.Conds)+len(a.files) >= store.MaxConds {
		return 0, errNeedsRangeLock
	}
	if len(a.changes) > 0 {
		cmd.Conds = append(cmd.Conds, still(etcdfile.Lock, nil))
	}
	for path, f := range a.files {
		cmd.Conds = append(cmd.Conds, still(path, f))
	}
	return a.propose(cmd)
}

// commitLocked is commitAtLevel2 for the holder of the range lock.
func (a *attempt) commitLocked(cmd *store.Command) (int64, error) {
	if _, err := a.file(store.LevelFile); err != nil {
		return 0, err
	}
	cmd.Conds = append(cmd.Conds, unchanged(etcdfile.Lock, a.lockRev))

	// The conditions on keys only detect clients of doozer, so they need not all fit.
	var onKeys []store.Condition
	for path, f := range a.files {
		if etcdfile.Key(path) != nil {
			onKeys = append(onKeys, still(path, f))
		} else {
			cmd.Conds = append(cmd.Conds, still(path, f))
		}
	}
	for _, c := range a.changes {
		if c.del {
			onKeys = append(onKeys, unchanged(etcdfile.Path(c.key), a.rev))
		}
	}
	room := max(store.MaxConds-len(cmd.Conds), 0)
	cmd.Conds = append(cmd.Conds, onKeys[:min(len(onKeys), room)]...)

	unlocks := len(cmd.Ops) < store.MaxOps
	if unlocks {
		cmd.Ops = append(cmd.Ops, store.Op{Path: etcdfile.Lock, Del: true})
	}
	rev, err := a.propose(cmd)
	if unlocks && err == nil {
		a.lockRev = 0
	}
	return rev, err
}

// takeRangeLock stops all other changes of keys.
func (a *attempt) takeRangeLock() error {
	for {
		rev, err := a.db.Set(a.ctx, etcdfile.Lock, nil, client.IfMissing())
		if errors.Is(err, client.ErrTooLarge) {
			return errNoRoomForLock
		}
		held, ok := errors.AsType[*client.RevMismatchError](err)
		if !ok {
			a.lockRev = rev
			return err
		}
		a.awaitUnlock(a.ctx, held.Rev)
	}
}

// releaseRangeLock releases the range lock if a holds it.
func (a *attempt) releaseRangeLock() {
	if a.lockRev != 0 {
		a.unlockRanges(a.ctx, a.lockRev)
	}
}

// unlockRanges deletes the lock that was taken at rev. If that fails, the next writer does it
// after rangeLockTimeout.
func (s *Server) unlockRanges(ctx context.Context, rev int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rangeLockTimeout)
	defer cancel()
	_, _ = s.db.Del(ctx, etcdfile.Lock, client.IfRev(rev))
}

// awaitUnlock waits until the lock that was taken at rev is released, or breaks it.
func (s *Server) awaitUnlock(ctx context.Context, rev int64) {
	wait, cancel := context.WithTimeout(ctx, rangeLockTimeout)
	defer cancel()
	_, err := s.db.Wait(wait, etcdfile.Lock, rev+1)
	if err != nil && ctx.Err() == nil {
		s.unlockRanges(ctx, rev)
	}
}

// turns lets the writers of one key take turns, because all but one would have to try again.
type turns struct {
	seed  maphash.Seed
	slots [4096]chan struct{} // by the hash of a key; each has a token while its key is written
}

func newTurns() *turns {
	t := &turns{seed: maphash.MakeSeed()}
	for i := range t.slots {
		t.slots[i] = make(chan struct{}, 1)
	}
	return t
}

// take waits for the turn to write key, and returns the function that ends it.
func (t *turns) take(ctx context.Context, key []byte) (end func(), err error) {
	slot := t.slots[maphash.Bytes(t.seed, key)%uint64(len(t.slots))]
	select {
	case slot <- struct{}{}:
		return func() { <-slot }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
