package agent

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/backoff"
)

// oldMaster does to the Redis of a lost master what its own agent no longer can. Only the
// loop uses asked.
type oldMaster struct {
	*env
	asked int64        // the last epoch in which it was asked to reject writes
	shut  atomic.Int64 // the last epoch in which it has confirmed that it does
}

// shutOff makes the old master at addr reject writes, and disconnects its clients,
// in the background. If the lost master's agent hangs, the gate can still
// be open for a while.
func (o *oldMaster) shutOff(ctx context.Context, v *failover.View, addr string) {
	epoch := v.Epoch
	o.asked = epoch
	o.wg.Go(func() {
		old := o.redis.at(addr)
		defer old.close()
		if err := old.shutOff(ctx); err != nil {
			o.log.Info("can't reach the old master", "addr", addr, "err", err)
			return
		}
		o.shut.Store(epoch)
		o.wake()
	})
}

// run keeps clients away from old masters without an agent, until ctx is done. It keeps looking,
// since such a server can come back into reach at any time.
func (o *oldMaster) run(ctx context.Context) {
	pause := backoff.Backoff{Min: keepOutFirst, Max: keepOutMax}
	for ctx.Err() == nil {
		v := o.f.View()
		var found atomic.Bool
		var wg sync.WaitGroup
		for _, n := range v.Nodes {
			if abandoned(&v, n.Name) {
				wg.Go(func() { found.CompareAndSwap(false, o.keepOut(ctx, &n)) })
			}
		}
		wg.Wait()
		if !found.Load() {
			pause.Reset()
		}
		resting, cancel := context.WithTimeout(ctx, pause.Fail())
		_, _ = o.f.Wait(resting, func(now failover.View) bool { return now.Epoch != v.Epoch }) // or until the timeout
		cancel()
	}
}

// abandoned reports whether the server of a node has no agent, while another one is the master.
// During a pause, the operator may be assigning roles by hand.
func abandoned(v *failover.View, name string) bool {
	r := &v.Register
	n, ok := v.Node(name)
	led := r.State == failover.Running && v.MasterAlive && !v.Conf.Paused
	return led && ok && !n.Alive && n.Addr != r.Addr
}

// keepOut reports whether the server of n is an old master. If so, it fences that server and
// disconnects its clients. The server must not follow the new master, since it may have writes
// that only its own agent can save.
//
// It is repeated, because a client that looked up the master too early can connect at any time.
func (o *oldMaster) keepOut(ctx context.Context, n *failover.NodeView) bool {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	old := o.redis.at(n.Addr)
	defer old.close()
	in, err := old.info(ctx, "replication")
	if err != nil || !o.isOldMaster(ctx, old, n, new(in.own())) {
		return false
	}
	_, err = old.demote(ctx, fenceAddr)
	if in["role"] == "master" {
		o.log.Info("demote the old master, whose agent is gone", "server", n.Name, "err", err)
	}
	return true
}

// isOldMaster reports whether s, whose state is own, is certainly a master that the group has
// replaced. It must have the mark of n's agent, since the address may belong to another process by
// now, or the process to another group. And an outdated view may not show that n has become the
// master again.
func (o *oldMaster) isOldMaster(ctx context.Context, s *server, n *failover.NodeView, own *failover.Own) bool {
	v := o.f.View()
	demoted := own.Fenced && n.Name == v.Register.Prev
	if !own.Master && !demoted {
		return false
	}
	text, _ := s.get(ctx, markSetting) // after an error, there is no mark
	if m, _ := parseMark(text); m.instance != n.Instance || m.group != o.cfg.Group {
		return false
	}
	register, err := o.cfg.Store.Get(ctx, o.paths.Register())
	v = o.f.View()
	return err == nil && register.Rev == v.Epoch && abandoned(&v, n.Name) && v.Knows(own)
}
