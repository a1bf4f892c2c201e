package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// gatekeeper opens the gate of this Redis while it is the master, and closes it.
// Only the loop uses it.
type gatekeeper struct {
	*env
	state *state
	// valid reports whether Redis may accept writes in an epoch whose register has
	// the given session. The gate calls it from its own goroutine.
	valid func(session string, epoch int64) bool

	gate  *replica.Gate // nil if there is no gate
	ready *readyGate    // attached ahead of time, or nil
	// prepared is the epoch of the switch for which ready was prepared.
	prepared int64
}

func (k *gatekeeper) isOpen() bool { return k.gate != nil && k.gate.IsOpen() }

// close closes the gate. Redis then rejects writes as soon as it notices the
// closed connections.
func (k *gatekeeper) close(why string) {
	k.dropReady()
	if k.gate == nil {
		return
	}
	if k.gate.IsOpen() {
		k.log.Info("gate closed", "why", why)
	}
	k.gate.Close()
	k.gate = nil
}

// shut closes the gate and waits until Redis confirms that it rejects writes.
// Closing the connections alone is not enough: until Redis notices that they are
// closed, it may execute commands that clients have already sent.
func (k *gatekeeper) shut(ctx context.Context, why string) {
	open := k.gate != nil
	k.close(why)
	if !open {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shutLimit)
	defer cancel()
	if err := k.redis.rejectWrites(ctx); err != nil {
		k.log.Warn("redis has not confirmed that it rejects writes", "err", err)
	}
}

// detach returns the gate, which the caller must close, or nil.
func (k *gatekeeper) detach() *replica.Gate {
	g := k.gate
	k.gate = nil
	return g
}

// open opens the gate. Redis then accepts writes while the session that the
// register names is valid and Redis responds.
//
// min-replicas-to-write is set last. Until then Redis rejects writes, however many
// replicas are attached. Otherwise Redis would count two kinds of connections as
// replicas too early: connections of an old gate until Redis notices that they
// closed, and connections of a new gate before the session is known to be valid.
func (k *gatekeeper) open(ctx context.Context, v *failover.View) error {
	n := k.size(v)
	g := k.popReady(v, n)
	if g == nil {
		var err error
		if g, err = k.attach(ctx, v, n); err != nil {
			return err
		}
	}
	id, epoch := v.Register.Session, v.Epoch
	if err := g.Open(func() bool { return k.valid(id, epoch) }); err != nil {
		return err
	}
	k.gate = g
	k.wg.Go(func() {
		<-g.Ended()
		k.wake()
	})
	k.wg.Go(func() { k.watchShutdown(g) })
	return k.redis.set(ctx, "min-replicas-to-write", n)
}

// attach attaches a gate to a Redis that rejects writes.
func (k *gatekeeper) attach(ctx context.Context, v *failover.View, n int) (*replica.Gate, error) {
	k.close("reopening")
	if err := k.redis.blockWrites(ctx, v); err != nil {
		return nil, err
	}
	if !k.state.own.Backlog {
		if err := k.redis.makeBacklog(ctx); err != nil {
			return nil, err
		}
	}
	if err := k.state.reread(ctx, v); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	return replica.Attach(ctx, k.redis.target, n, k.state.own.ReplID, k.state.own.Offset)
}

// size returns the number of connections of the gate.
func (k *gatekeeper) size(v *failover.View) int { return max(v.Conf.Gate(), len(v.Nodes)) }

// check restores settings that others may have changed. For example, a delayed
// request from an election may have made a master reject writes.
func (k *gatekeeper) check(ctx context.Context, v *failover.View) error {
	if !k.isOpen() {
		return nil
	}
	size := k.size(v)
	if v.Register.State == failover.Running && k.gate.Size() < size {
		// With fewer connections than size, Redis would reject writes whenever a
		// replica is missing.
		k.close("reopening, because the group has more nodes now")
		return nil
	}
	want := fmt.Sprint(size)
	n, err := k.redis.get(ctx, "min-replicas-to-write")
	if err != nil || n == want {
		return err
	}
	k.log.Warn("min-replicas-to-write was changed", "to", n, "back to", want)
	return k.redis.set(ctx, "min-replicas-to-write", want)
}

// watchShutdown wakes the loop when Redis begins to shut down, until the gate
// closes. Redis then pauses writes and asks its replicas for an acknowledgement.
func (k *gatekeeper) watchShutdown(g *replica.Gate) {
	ctx := context.Background()
	for {
		select {
		case <-g.Asked():
		case <-g.Ended():
			return
		}
		if in, err := k.redis.info(ctx, "server"); err == nil && in.ending() {
			k.wake()
		}
		wait.Sleep(ctx, shutdownPause)
	}
}

// blockWrites makes Redis reject writes, however many replicas it has. Unlike
// rejectWrites, it also applies the group's gate_lag_s.
func (s *server) blockWrites(ctx context.Context, v *failover.View) error {
	return s.set(ctx, "min-replicas-to-write", shut, "min-replicas-max-lag", v.Conf.GateLagS)
}

// makeBacklog gives a master a backlog, and keeps its settings for full copies.
func (s *server) makeBacklog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	delay, err := s.getInt(ctx, "repl-diskless-sync-delay")
	if err != nil {
		return err
	}
	diskless, err := s.get(ctx, "repl-diskless-sync")
	if err != nil {
		return err
	}
	err = replica.MakeBacklog(ctx, s.target, delay)
	return errors.Join(err, s.set(context.WithoutCancel(ctx), "repl-diskless-sync", diskless))
}
