package boot

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/membership"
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
	if sleep.IsClosed(n.failed) {
		return n.err
	}
	return nil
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
	switch { // the store and the consensus don't know the names of the files
	case errors.Is(err, store.ErrDamaged):
		err = fmt.Errorf("%s: %w", datadir.StateFile, err)
	case errors.Is(err, consensus.ErrInconsistent):
		err = fmt.Errorf("%s or %s: %w", datadir.LogDir, datadir.StateFile, err)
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
