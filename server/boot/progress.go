package boot

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// readyInterval is the interval between the checks of Ready.
const readyInterval = 20 * time.Millisecond

// Ready waits until the node serves: its cluster has an id, settings and a level, a
// majority confirms that the node has all acknowledged writes, and the node's own
// files in /ctl are up to date. If the node fails or stops first, or ctx is done,
// Ready returns an error with the reason.
//
// Clients need not wait for Ready, because their calls wait.
func (n *Node) Ready(ctx context.Context) error {
	for {
		err := n.server.Ready(ctx)
		if err == nil {
			if n.registrar.isPublished() {
				return nil
			}
			err = errors.New("its files in /ctl are not up to date")
		}
		select {
		case <-n.failed:
			return n.err
		case <-n.stopping:
			return fmt.Errorf("node %s has stopped", n.id.Name)
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %v: %w", n.id.Name, err, ctx.Err())
		case <-time.After(readyInterval):
		}
	}
}

// notifyCaughtUp calls OnCaughtUp when the node has all data that the cluster had
// when the node began to serve. It returns when ctx is done.
func (n *Node) notifyCaughtUp(ctx context.Context) {
	if n.cfg.OnCaughtUp != nil && n.Ready(ctx) == nil {
		n.cfg.OnCaughtUp()
	}
}

// progressInterval is the interval between log messages about the progress of a new
// node.
const progressInterval = 2 * time.Second

// byteCounter is an io.Writer that only counts the bytes written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// logProgress logs the progress of a node that joined, until the node has caught up
// or ctx is done.
func (n *Node) logProgress(ctx context.Context) {
	if !n.id.Joined() || n.id.Ready && n.participated() {
		return
	}
	start, lastLog, warned := time.Now(), time.Now(), false
	ready := func() bool {
		ctx, cancel := context.WithTimeout(ctx, progressInterval)
		defer cancel()
		return n.server.Ready(ctx) == nil
	}
	for !ready() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(registerRetry):
		}
		if time.Since(lastLog) >= progressInterval {
			lastLog = time.Now()
			if n.notReady() == notAdded {
				if !warned {
					n.cfg.Logger.Warn(notAdded)
				}
				warned = true
				continue
			}
			s := n.consensus.Status()
			n.cfg.Logger.Info("catching up", "snapshot_bytes", n.snapshotBytes.Load(), "applied", s.Applied, "of", max(s.Commit, s.Last),
				"log_bytes", s.LogSize, "since", time.Since(start).Round(time.Second))
		}
	}
	n.cfg.Logger.Info("caught up: this node has all data", "node", n.id.Name, "after", time.Since(start).Round(time.Millisecond))
}

// notReady returns why a healthy node does not serve clients, or "".
func (n *Node) notReady() string {
	if missing := n.founding.missing(); missing != "" {
		return fmt.Sprintf("a new cluster starts when all first members run; missing: %s", missing)
	}
	if why := n.wrongAddress(n.consensus.Leader()); why != "" {
		return "can't reach the leader: " + why
	}
	if n.id.Joined() && n.consensus.Leader() == 0 && !n.isMember(n.id.ID) {
		return notAdded
	}
	if n.consensus.Leader() != 0 && !n.isSetUp() {
		return "waiting for the cluster's id and settings"
	}
	return ""
}

// notAdded is reported by an admitted node until the leader has made it a standby.
const notAdded = "waiting for the leader to make this node a standby; to see why, run 'doozer cluster' against another node"
