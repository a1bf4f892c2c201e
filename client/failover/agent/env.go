package agent

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/client/session"
)

// env has what all parts of an agent use. It does not change after Open.
type env struct {
	cfg      Config
	log      *slog.Logger
	paths    failover.Paths
	f        *failover.Follower
	redis    *server
	instance string // the agent's id on disk
	// woken makes the loop run again.
	woken wait.Signal
	// wg counts the goroutines of all parts. Run waits for them.
	wg sync.WaitGroup
	// spareWhole reports that the spare file has its full size.
	spareWhole atomic.Bool
}

// wake makes the loop run again.
func (e *env) wake() { e.woken.Set() }

// commit is like txn, and then waits until the view includes the change.
func (e *env) commit(ctx context.Context, t client.Txn) (rev int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	if rev, err = e.txn(ctx, t); err != nil {
		return 0, err
	}
	if err := e.f.Catch(ctx, rev); err != nil {
		// If the next action is chosen for the old view, its conditions don't hold, and
		// it fails.
		e.log.Warn("the view does not include the last write yet", "rev", rev, "err", err)
	}
	return rev, nil
}

// setWhile writes a file if the session with the given id is
// alive. The state of an agent that was declared dead is outdated.
func (e *env) setWhile(ctx context.Context, id, path string, value []byte) error {
	_, err := e.txn(ctx, client.Txn{If: []client.Cond{client.Exists(session.PathOf(id))}, Do: []client.Op{client.SetOp(path, value)}})
	return err
}
