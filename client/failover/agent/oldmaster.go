package agent

import (
	"context"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
)

// oldMaster is the Redis of a lost master, which has to reject writes. Only the loop
// uses it.
type oldMaster struct {
	*env
	epoch int64 // in which it was last asked to
	// shut is closed when it has confirmed that it rejects writes.
	shut chan struct{}
}

// status reports whether the old master got a request to reject writes in an epoch,
// and whether it has confirmed that it does.
func (o *oldMaster) status(epoch int64) (asked, confirmed bool) {
	if o.shut == nil || o.epoch != epoch {
		return false, false
	}
	select {
	case <-o.shut:
		return true, true
	default:
		return true, false
	}
}

// shutOff makes the old master at addr reject writes, and disconnects its clients,
// in the background. If the lost master's agent hangs, the gate can still
// be open for a while.
func (o *oldMaster) shutOff(ctx context.Context, v *failover.View, addr string) {
	done := make(chan struct{})
	o.epoch, o.shut = v.Epoch, done
	o.wg.Go(func() {
		old := o.redis.at(addr)
		defer old.close()
		if err := old.shutOff(ctx); err != nil {
			o.log.Info("can't reach the old master", "addr", addr, "err", err)
			return
		}
		close(done)
		o.wake()
		o.keepOut(ctx, old, addr)
	})
}

// keepOut disconnects the clients of an old master repeatedly, from when there is a
// new master until the old one is a replica. This can take long if the old master's
// agent has lost the store. A client that queried the master's address too early
// would otherwise stay connected to the old master, which rejects all writes.
func (o *oldMaster) keepOut(ctx context.Context, old *server, addr string) {
	for pause := keepOutFirst; ; pause = min(2*pause, keepOutMax) {
		v, err := o.f.Wait(ctx, func(v failover.View) bool { return v.Register.State == failover.Running })
		if err != nil || v.Register.Addr == addr {
			return
		}
		in, err := old.info(ctx, "replication")
		if err != nil || in["role"] != "master" {
			return
		}
		if old.killClients(ctx) != nil {
			return
		}
		if wait.Sleep(ctx, pause); ctx.Err() != nil {
			return
		}
	}
}
