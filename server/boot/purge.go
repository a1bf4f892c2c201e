package boot

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// What the store has forgotten is still in the log and in the free pages of the checkpoint. So
// a node then purges its files: it writes them again from memory, as in a repair. Afterwards it
// saves the rev of the forget in past.json, and publishes it in /ctl.
//
// A purge is due while the state has a later forget than past.json. So it makes no difference
// whether the node has applied the forget, loaded it or received it in a snapshot.

// The pause after a failed purge doubles from minPurgePause to maxPurgePause.
const (
	minPurgePause = time.Second
	maxPurgePause = 10 * time.Minute
)

// purger holds the state of a node's purges.
type purger struct {
	wake    chan struct{}         // signaled when a purge may be due
	failure atomic.Pointer[error] // of the last attempt; nil if it succeeded
}

func newPurger() *purger { return &purger{wake: make(chan struct{}, 1)} }

// warning returns a warning while purges fail, or "".
func (p *purger) warning() string {
	err := p.failure.Load()
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the disk still has what 'doozer forget' removed (%v): if this lasts, replace the node", *err)
}

// purgeWhenDue purges the files after each forget. It returns when ctx is done.
func (n *Node) purgeWhenDue(ctx context.Context) {
	pause := backoff.Backoff{Min: minPurgePause, Max: maxPurgePause}
	for {
		err := n.purge(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			n.purger.failure.Store(&err)
			n.cfg.Logger.Warn("can't remove the forgotten past from the disk; trying again", "err", err)
			_ = sleep.For(ctx, pause.Fail()) // purge checks ctx
			continue
		}
		n.purger.failure.Store(nil)
		pause.Reset()
		select {
		case <-ctx.Done():
		case <-n.purger.wake:
		}
	}
}

// purge removes the forgotten past from the files, unless that is done.
func (n *Node) purge(ctx context.Context) error {
	rev := n.lastForget()
	if rev <= n.member.Runs().Purged() || ctx.Err() != nil {
		return ctx.Err()
	}
	if n.disk.isLow() { // all nodes purge at once, and a full disk stops a node
		return errNoRoom
	}
	done, err := n.rewriteFiles(ctx, ctx)
	if err != nil {
		return err
	}
	if !done.newLog {
		return errors.New("the old part of the log has entries that are not committed yet")
	}
	if err := n.member.Runs().Update(func(r *datadir.RunRecords) { r.Purged = rev }); err != nil {
		return err
	}
	n.cfg.Logger.Info("removed the forgotten past from the disk", "rev", rev)
	n.member.OnFiles()
	return nil
}

// lastForget returns the rev of the last forget in the state, or 0.
func (n *Node) lastForget() (rev int64) {
	n.machine.View(func(st *store.Store) { rev = ctl.LastForget(st) })
	return rev
}
