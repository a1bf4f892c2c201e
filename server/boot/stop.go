package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/internal/membership"
	"github.com/doozer-store/doozer/store"
)

// ErrRemoved is wrapped by the error of a node that was removed from its cluster.
// Its data directory is useless, and restarting the node does not help.
var ErrRemoved = datadir.ErrRemoved

// Done returns a channel that is closed when the node fails. The process should
// then exit; Stop still shuts down as much as possible.
func (n *Node) Done() <-chan struct{} { return n.failed }

// Err returns the error of a failed node, or nil if Done is not closed.
func (n *Node) Err() error {
	select {
	case <-n.failed:
		return n.err
	default:
		return nil
	}
}

// transferTimeout limits a transfer of leadership when a node stops.
const transferTimeout = 2 * time.Second

// Stop shuts the node down. It transfers leadership, sends clients to other nodes,
// and completes pending requests until ctx is done or the node has lost the
// majority. The remaining requests fail with their connections, as after a crash.
// Unless ctx is done by then, the node writes a checkpoint.
// Stop returns when all goroutines have returned and all files are closed. Only the
// first call has an effect.
func (n *Node) Stop(ctx context.Context) { n.stop(ctx, true) }

// StopAll stops all nodes of a cluster at the same time, without transferring
// leadership.
func StopAll(ctx context.Context, nodes []*Node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() { n.stop(ctx, false) })
	}
	wg.Wait()
}

func (n *Node) stop(ctx context.Context, transfer bool) {
	n.stopOnce.Do(func() {
		n.cfg.Logger.Info("stopping", "node", n.id.Name)
		whole := ctx // a checkpoint needs no majority
		ctx, end := n.majorityContext(ctx)
		if transfer {
			transferCtx, cancel := context.WithTimeout(ctx, transferTimeout)
			defer cancel()
			if err := n.consensus.TransferLeadership(transferCtx); err != nil && !errors.Is(err, consensus.ErrNoLeader) {
				n.cfg.Logger.Warn("transfer of leadership failed", "err", err)
			}
		}
		if n.stopEtcd != nil {
			n.stopEtcd(ctx)
		}
		n.cancel()
		if n.sessions != nil {
			n.sessions.close()
		}
		hangUp := context.AfterFunc(ctx, n.clientLis.HangUp)
		n.server.Stop(ctx)
		hangUp()
		end()
		n.saveState(whole)
		n.close()
		n.group.Wait()
	})
}

// close releases what open acquired, in reverse order. It ignores errors: all
// acknowledged data is already synced.
func (n *Node) close() {
	if n.web != nil {
		_ = n.web.Close()
	} else if n.webLis != nil {
		_ = n.webLis.Close()
	}
	if n.etcdLis != nil {
		_ = n.etcdLis.Close()
	}
	if n.server == nil && n.clientLis != nil {
		_ = n.clientLis.Close()
	}
	if n.peerLis != nil {
		_ = n.peerLis.Close()
	}
	if n.consensus != nil {
		_ = n.consensus.Stop()
	}
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.wal != nil {
		_ = n.wal.Close()
	}
	if n.db != nil {
		_ = n.db.Close()
	}
	n.network.Names.Close()
	n.audit.close()
	if n.lock != nil {
		unlock(n.lock)
	}
}

// unlock releases the lock on a data directory. A child process that is just being started
// may hold a copy of the descriptor, so closing it is not enough.
func unlock(lock *os.File) {
	_ = unix.Flock(int(lock.Fd()), unix.LOCK_UN)
	_ = lock.Close()
}

// isolationTimeout limits how long a stopping node waits after it has lost contact
// with the majority.
const isolationTimeout = 500 * time.Millisecond

// majorityContext returns a context that is canceled with ctx, or when this node
// has not reached a majority of the voters, itself included, for isolationTimeout.
// Without a majority, the node can't transfer leadership, and pending requests
// can't complete. If nothing limited the wait, nodes that are all stopped at once
// would wait for each other. The caller must call end, which stops the goroutine
// that watches the majority and waits for it.
func (n *Node) majorityContext(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(isolationTimeout / 10)
		defer ticker.Stop()
		for lastContact := time.Now(); time.Since(lastContact) < isolationTimeout; {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
			if n.reachesMajority() {
				lastContact = time.Now()
			}
		}
		n.cfg.Logger.Info("no contact with a majority: pending requests are abandoned")
		cancel()
	}()
	return ctx, func() { cancel(); <-done }
}

// reachesMajority reports whether this node is connected to a majority of the
// voters.
func (n *Node) reachesMajority() bool {
	voters, reached := 0, 0
	for _, m := range n.consensus.Status().Members {
		if m.Voter {
			voters++
		}
		if m.Voter && m.Connected {
			reached++
		}
	}
	return 2*reached > voters
}

// diskError adds the data directory and a remedy to err. The remedy for damage depends on
// the cluster; see rejoin.
func (n *Node) diskError(err error) error {
	remedy := ""
	switch {
	case errors.Is(err, wal.ErrNewerFormat), errors.Is(err, checkpoint.ErrNewerFormat), errors.Is(err, consensus.ErrNewerFormat):
		remedy = ": use a newer doozerd" + n.otherVersions()
	case errors.As(err, new(*store.UnprovenError)):
		remedy = ": while other nodes still run, save their files with 'doozer dump'; otherwise 'doozerd recover' saves all that is here"
	case errors.Is(err, wal.ErrForeign):
		remedy = ": the log belongs to another node; correct --data-dir"
	}
	return fmt.Errorf("data directory %s: %w%s", n.cfg.DataDir, err, remedy)
}

// otherVersions names the versions of the other nodes that differ from this node's
// version, or returns "".
func (n *Node) otherVersions() string {
	if n.machine == nil {
		return ""
	}
	var others []string
	var nodes []*ctl.Node
	n.machine.View(func(st *store.Store) { nodes = ctl.Nodes(st) })
	for _, f := range nodes {
		if f.ID != n.id.ID && f.Version != "" && f.Version != n.cfg.Version {
			others = append(others, fmt.Sprintf("node %s runs %s", f.Name, f.Version))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf(" than %s (%s)", n.cfg.Version, strings.Join(others, ", "))
}

// watchConsensus stops the node if its consensus fails. It returns when ctx is done.
func (n *Node) watchConsensus(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-n.consensus.Done():
		if err := n.consensus.Err(); errors.Is(err, consensus.ErrNewerFormat) {
			n.fail(n.diskError(err))
		} else {
			n.member.OnStopped(ctx, err)
		}
	}
}

// fail stops the node, unless err is nil.
func (n *Node) fail(err error) {
	if err != nil {
		n.failOnce.Do(func() {
			n.err = err
			close(n.failed)
		})
	}
}

// checkLevel returns an error if this program does not support the level of its
// cluster.
func (n *Node) checkLevel() error {
	level := 0
	n.machine.View(func(st *store.Store) { level = ctl.Level(st) })
	if level <= membership.NewestLevel {
		return nil
	}
	return fmt.Errorf("data directory %s: the cluster has level %d, and this doozerd speaks up to level %d: use a newer one%s",
		n.cfg.DataDir, level, membership.NewestLevel, n.otherVersions())
}
