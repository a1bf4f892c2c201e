package boot

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// diskError adds the data directory and a remedy to err.
func (n *Node) diskError(err error) error {
	remedy := ""
	switch {
	case errors.Is(err, wal.ErrNewerFormat), errors.Is(err, checkpoint.ErrNewerFormat), errors.Is(err, consensus.ErrNewerFormat):
		remedy = ": use a newer doozerd" + n.otherVersions()
	case errors.As(err, new(*wal.CorruptError)), errors.As(err, new(*checkpoint.CorruptError)), errors.Is(err, store.ErrDamaged):
		remedy = ": check the disk, then restore the directory as it was when the node last ran"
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
	for _, f := range n.nodes() {
		if f.ID != n.id.ID && f.Version != "" && f.Version != n.cfg.Version {
			others = append(others, fmt.Sprintf("node %s runs %s", f.Name, f.Version))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf(" than %s (%s)", n.cfg.Version, strings.Join(others, ", "))
}

// consensusStopped stops the node after its consensus layer has failed with err.
func (n *Node) consensusStopped(ctx context.Context, err error) {
	switch {
	case errors.Is(err, consensus.ErrNewerFormat):
		n.fail(n.diskError(err))
	case errors.Is(err, consensus.ErrLostEntries):
		n.failForever(fmt.Errorf("%w; %s", err, remedyLost))
	case errors.Is(err, consensus.ErrOtherHistory):
		// The peers learn the reason when they send their next message.
		err = fmt.Errorf("%w; keep this directory: it may have the only copy of acknowledged writes; restore all nodes from copies made while all were stopped", err)
		n.trust.diverged.Store(&err)
		n.transport.Reconsider()
		select {
		case <-time.After(divergedGrace):
		case <-ctx.Done():
		}
		n.failForever(err)
	default:
		n.fail(err)
	}
}

// divergedGrace is the time during which a node with a diverged history rejects its
// peers, so that they learn the reason before it exits.
const divergedGrace = time.Second

// failOn stops the node if a listener returned an error.
func (n *Node) failOn(err error) {
	if err != nil {
		n.fail(err)
	}
}

func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.err = err
		close(n.failed)
	})
}

// failRemoved stops the node for good because it was removed. reason is "" if it is
// unknown.
func (n *Node) failRemoved(reason string) {
	err := ErrRemoved
	if reason != "" {
		err = fmt.Errorf("%w: %s", ErrRemoved, reason)
	}
	if werr := n.past.Change(func(f *datadir.Facts) { f.Removed = err.Error() }); werr != nil {
		n.cfg.Logger.Error("can't save that this node was removed", "err", werr)
	}
	n.fail(err)
}

// failForever stops the node and marks its data directory as unusable, because it
// lacks data that the cluster relies on.
func (n *Node) failForever(err error) {
	if werr := n.past.Change(func(f *datadir.Facts) { f.Lost = err.Error() }); werr != nil {
		n.cfg.Logger.Error("can't mark this data directory as unusable", "err", werr)
	}
	n.fail(err)
}
