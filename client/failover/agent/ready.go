package agent

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// readyGate is a gate that is attached before it may be opened. This shortens the
// time that clients wait during a switch: once the register is written, the gate
// only has to be opened. Until then Redis rejects writes because of
// min-replicas-to-write.
type readyGate struct {
	epoch  int64 // epoch in which the preparation began
	runID  string
	n      int
	cancel context.CancelFunc
	done   chan struct{} // closed when the fields below are set
	gate   *replica.Gate // nil if attaching failed
	at     time.Time     // when the gate was attached
}

const (
	// readyFor is the maximum age of an attached gate when it is opened. Redis may
	// stop counting a replica that has been silent for one second.
	readyFor = 500 * time.Millisecond
	// readyLimit limits the wait for a gate that is being attached.
	readyLimit = 250 * time.Millisecond
	// promotionPoll is the interval at which Redis is checked for its promotion.
	promotionPoll = 500 * time.Microsecond
)

// attachAhead starts to attach a gate if act permits this Redis, which is already a
// master, to accept writes.
func (k *gatekeeper) attachAhead(ctx context.Context, v *failover.View, act failover.Action) {
	own := k.state.own
	if act.Next.State != failover.Running || act.Next.Node != k.cfg.Name || k.gate != nil || k.ready != nil || !own.Up || !own.Master || !own.Backlog {
		return
	}
	k.prepare(ctx, v, func(ctx context.Context, g *replica.Gate) error {
		if err := k.redis.blockWrites(ctx, v); err != nil {
			return err
		}
		return g.Attach(ctx, own.ReplID, own.Offset)
	})
}

// prepareForSwitch prepares the gate of a node that is to take over, and attaches
// it as soon as its Redis is promoted. It is called with each view, and drops a
// gate that is no longer needed.
func (k *gatekeeper) prepareForSwitch(ctx context.Context, v *failover.View) {
	r := &v.Register
	to := r.State == failover.Switching && r.To == k.cfg.Name && r.Node != k.cfg.Name
	if k.ready != nil && !to && !(r.Writable() && r.Node == k.cfg.Name) || k.ready != nil && to && k.ready.epoch != v.Epoch {
		k.dropReady()
	}
	if !to || k.prepared == v.Epoch || k.gate != nil || !k.state.own.Up || k.state.own.Master {
		return
	}
	k.prepared = v.Epoch
	if err := k.redis.blockWrites(ctx, v); err != nil {
		k.log.Debug("preparing a gate failed", "err", err)
		return
	}
	k.prepare(ctx, v, func(ctx context.Context, g *replica.Gate) error {
		in, err := k.redis.awaitPromotion(ctx, r.ReplID)
		if err != nil {
			return err
		}
		k.wake()
		return g.Attach(ctx, in["master_replid"], in.int("master_repl_offset"))
	})
}

// awaitPromotion waits until Redis is a master that continues the history replid,
// and returns its INFO.
func (s *server) awaitPromotion(ctx context.Context, replid string) (info, error) {
	c, err := replica.Open(ctx, s.target)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for {
		text, err := c.Do(ctx, "INFO", "replication")
		if err != nil {
			return nil, err
		}
		if in := parseInfo(text); in["role"] == "master" && in["master_replid2"] == replid {
			return in, nil
		}
		if wait.Sleep(ctx, promotionPoll); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// prepare prepares and attaches a gate in the background, until dropReady.
func (k *gatekeeper) prepare(ctx context.Context, v *failover.View, attach func(context.Context, *replica.Gate) error) {
	ctx, cancel := context.WithCancel(ctx)
	r := &readyGate{epoch: v.Epoch, runID: k.state.own.RunID, n: k.size(v), cancel: cancel, done: make(chan struct{})}
	k.ready = r
	k.wg.Go(func() {
		defer close(r.done)
		g, err := replica.Prepare(ctx, k.redis.target, r.n)
		if err == nil {
			if err = attach(ctx, g); err != nil {
				g.Close()
			}
		}
		if err != nil {
			k.log.Debug("attaching a gate ahead of time failed", "err", err)
			return
		}
		r.gate, r.at = g, time.Now()
	})
}

// popReady returns the prepared gate, or nil if it can't be used.
func (k *gatekeeper) popReady(v *failover.View, n int) *replica.Gate {
	r := k.ready
	if r == nil {
		return nil
	}
	t := time.NewTimer(readyLimit)
	defer t.Stop()
	select {
	case <-r.done:
		if r.gate != nil && k.gate == nil && r.n == n && r.runID == v.Register.RunID && r.runID == k.state.own.RunID && time.Since(r.at) < readyFor {
			k.ready = nil
			r.cancel()
			return r.gate
		}
	case <-t.C:
	}
	k.dropReady()
	return nil
}

// dropReady closes the prepared gate, or stops preparing it.
func (k *gatekeeper) dropReady() {
	r := k.ready
	if r == nil {
		return
	}
	k.ready = nil
	r.cancel()
	<-r.done
	if r.gate != nil {
		r.gate.Close()
	}
}
