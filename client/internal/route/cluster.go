package route

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Cluster is the cluster that the client uses, as far as its nodes have reported it.
// It is safe for concurrent use.
type Cluster struct {
	// Pinned reports whether the target names the cluster.
	Pinned bool
	log    *slog.Logger
	// onRestore is called when a new timeline begins.
	onRestore func()

	mu sync.Mutex
	// id is the first id received, unless the target names the cluster. timeline is the
	// latest timeline received.
	id       []byte
	timeline pipe.Timeline
	// restored is notified when a new timeline begins.
	restored sleep.Broadcast
}

// ID returns the cluster's id, or nil if it is unknown.
func (c *Cluster) ID() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Clone(c.id)
}

// Epoch returns the latest epoch received.
func (c *Cluster) Epoch() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.timeline.Epoch()
}

// Restored returns a channel that is closed when a new timeline begins.
func (c *Cluster) Restored() <-chan struct{} { return c.restored.Next() }

// Check returns an error if the node that sent h belongs to another cluster or is
// from before a restore. It must be called for the header of every message.
func (c *Cluster) Check(h *doozerpb.Header) error {
	restored, err := c.record(h)
	if restored {
		c.log.Warn("the store was restored from a backup", "epoch", h.GetEpoch())
		c.restored.Notify()
		c.onRestore()
	}
	return err
}

// record checks h and records a new id or timeline. restored reports whether h begins a
// new timeline.
func (c *Cluster) record(h *doozerpb.Header) (restored bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := h.GetClusterId()
	timeline := pipe.TimelineOf(h)
	if len(c.id) == 0 {
		c.id = bytes.Clone(id)
	}
	switch {
	case len(id) == 0 && c.Pinned:
		return false, fmt.Errorf("%w: node %d %w, want %x", ErrWrongCluster, h.GetNode(), errEmptyNode, c.id)
	case len(id) == 0: // the cluster is being founded
	case !bytes.Equal(id, c.id):
		return false, fmt.Errorf("%w: node %d belongs to cluster %x, not %x", ErrWrongCluster, h.GetNode(), id, c.id)
	case timeline.Compare(c.timeline) < 0:
		return false, fmt.Errorf("%w: node %d is on timeline %d, from before a backup was restored; the cluster is on timeline %d",
			ErrWrongCluster, h.GetNode(), timeline.Epoch(), c.timeline.Epoch())
	}
	restored = timeline.Compare(c.timeline) > 0
	c.timeline = max(c.timeline, timeline)
	return restored, nil
}

// forget makes the next header determine the cluster.
func (c *Cluster) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.id, c.timeline = nil, 0
}

// errMixedClusters means that the target names several clusters.
var errMixedClusters = fmt.Errorf("%w: the addresses belong to different clusters", ErrWrongCluster)

// checkTarget returns an error if the target names nodes of several clusters. l is
// the link to the first node that responded. Which node that is depends on chance,
// and must not determine where writes go.
//
// l's node lists the members of its cluster. checkTarget asks the nodes at all other
// addresses of the target for their cluster. Nodes that don't respond are checked
// when they are used, since every message names the sender's cluster. A restored
// cluster keeps its id, so former nodes of the same cluster are no reason to reject
// the target.
func (r *Router) checkTarget(l *Link) error {
	target := r.Nodes.TargetAddrs()
	own := r.Cluster.ID()
	if r.routes.Load().main.link != nil || r.Cluster.Pinned || len(target) == 1 || len(own) == 0 {
		return nil
	}
	// Wait longer for the members than for the survey. Without them, the client connects
	// to every address of a cluster that is busy.
	var status doozerpb.StatusResponse
	_ = r.ask(r.ctx, l, dialTimeout, pipe.VerbStatus, &status)
	known := []string{l.Node.Addr}
	for _, m := range status.GetMembers() {
		known = append(known, m.GetAddr())
	}
	ctx, cancel := context.WithTimeout(r.ctx, surveyTimeout)
	defer cancel()
	others := make([]string, len(target))
	var wg sync.WaitGroup
	for i, addr := range target {
		if slices.Contains(known, addr) {
			continue
		}
		wg.Go(func() {
			// The router's own connections are reserved for nodes that it may use.
			res, err := r.Nodes.Status(ctx, addr, &doozerpb.StatusRequest{})
			if id := res.GetHeader().GetClusterId(); err == nil && len(id) > 0 && !bytes.Equal(id, own) {
				others[i] = fmt.Sprintf(", %s belongs to %x", addr, id)
			}
		})
	}
	wg.Wait()
	list := strings.Join(others, "")
	if list == "" {
		return nil
	}
	r.Cluster.forget()
	return fmt.Errorf("%w: %s belongs to %x%s; remove the addresses of the other cluster, or specify yours: doozer:?ca=HOST:PORT&cluster=ID",
		errMixedClusters, l.Node.Addr, own, list)
}
