package lock

import (
	"context"
	"errors"
	"os"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/runslot"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// The queue of a run limits the number of holders, and slots only number them.
// Package runslot has their format.
//
// A transaction with three conditions claims a slot: the claimant's entry exists,
// the file is unchanged since it was read, and the entry that the file names is
// missing. Since the entries of all holders exist, two holders never share a slot.
// With --count N, there are at most N holders, so each finds a slot from 1 to N.
// After that, only the holder writes the file, on the condition that its entry exists.

// claim claims a slot for a holder: its last slot if that is free, otherwise the
// lowest free slot. It retries while the store is unavailable, until ctx is done.
// If the grant was lost, the error matches session.ErrLost.
func claim(ctx context.Context, st session.Store, name string, p *lockqueue.Grant, last int) (runslot.Slot, error) {
	for {
		s, err := freeSlot(ctx, st, name, p.Path(), last)
		if err == nil && s.Entry == p.Path() {
			return s, nil
		}
		if err == nil {
			s, err = claimSlot(ctx, name, p, s)
		}
		switch {
		case err == nil:
			return s, nil
		case errors.Is(err, client.ErrRevMismatch):
			// Another holder has claimed the slot, or this holder has claimed it
			// with an earlier request whose response never came.
		case !lockqueue.Transient(err):
			return runslot.Slot{}, err
		case sleep.For(ctx, cli.RetryPause) != nil:
			return runslot.Slot{}, ctx.Err()
		}
	}
}

// claimSlot claims the slot s if its file has not changed since it was read. After
// an unknown outcome it repeats the same request until the outcome is known.
// Otherwise a delayed request could claim a second slot.
func claimSlot(ctx context.Context, name string, p *lockqueue.Grant, s runslot.Slot) (runslot.Slot, error) {
	path := runslot.Path(name, s.Number)
	conds := []client.Cond{client.Missing(path)}
	if s.Rev != 0 {
		conds[0] = client.Unchanged(path, s.Rev)
	}
	if s.Entry != "" {
		conds = append(conds, client.Missing(s.Entry))
	}
	host, _ := os.Hostname() // for display only
	s.File = runslot.File{State: runslot.Starting, Entry: p.Path(), Host: host, Exit: s.Exit}
	for {
		_, err := p.Txn(ctx, client.Txn{If: conds, Do: []client.Op{client.SetOp(path, s.Encode())}})
		if err == nil || !lockqueue.Transient(err) {
			return s, err
		}
		if sleep.For(ctx, cli.RetryPause) != nil {
			return s, ctx.Err()
		}
	}
}

// freeSlot returns the slot whose file names the entry own, otherwise a free slot.
func freeSlot(ctx context.Context, st session.Store, name, own string, last int) (runslot.Slot, error) {
	slots, err := runslot.Read(ctx, st, name)
	if err != nil {
		return runslot.Slot{}, err
	}
	for _, s := range slots {
		if s.Entry == own {
			return s, nil
		}
	}
	present := map[string]bool{}
	for f, err := range st.Walk(ctx, livestate.EntryDir(name)+"/*", client.NoValues()) {
		if err != nil {
			return runslot.Slot{}, err
		}
		present[f.Path] = true
	}
	return pickSlot(slots, present, last), nil
}

// pickSlot returns slot number last if it is free, otherwise the lowest free slot.
// With --count N, there are at most N-1 other holders, so the result is from 1 to
// N.
func pickSlot(slots []runslot.Slot, present map[string]bool, last int) runslot.Slot {
	byNumber := map[int]runslot.Slot{}
	for _, s := range slots {
		byNumber[s.Number] = s
	}
	free := func(number int) bool { return !present[byNumber[number].Entry] }
	number := 1
	if last > 0 && free(last) {
		number = last
	}
	for !free(number) {
		number++
	}
	s := byNumber[number]
	s.Number = number
	return s
}
