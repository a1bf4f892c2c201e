package boot

import (
	"context"
	"errors"
	"fmt"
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
			if n.member.IsPublished() {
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

// probeReady answers /readyz. A rollout in Kubernetes stops the next node when it succeeds. So a
// node that replaces a voter is not ready before it has the vote, although it serves.
func (n *Node) probeReady(ctx context.Context) error {
	if err := n.server.Ready(ctx); err != nil {
		return err
	}
	if n.member.AwaitsVote() {
		return errors.New("this node replaces a voter, and does not vote yet")
	}
	return nil
}

// notifyCaughtUp calls OnCaughtUp when the node has all data that the cluster had
// when the node began to serve. It returns when ctx is done.
func (n *Node) notifyCaughtUp(ctx context.Context) {
	if n.cfg.OnCaughtUp != nil && n.Ready(ctx) == nil {
		n.cfg.OnCaughtUp()
	}
}
