package agent

import (
	"context"
	"sync/atomic"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/backoff"
	"github.com/doozer-store/doozer/internal/sleep"
)

// oldMaster is the Redis of a lost master, which has to reject writes. Only the loop
// uses it, except for shut.
type oldMaster struct {
	*env
	asked int64        // the last epoch in which it was asked to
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
		o.keepOut(ctx, old, addr)
	})
}

// keepOut disconnects the clients of an old master repeatedly, from when there is a
// new master until the old one is a replica. This can take long if the old master's
// agent has lost the store. A client that queried the master's address too early
// would otherwise stay connected to the old master, which rejects all writes.
func (o *oldMaster) keepOut(ctx context.Context, old *server, addr string) {
	pause := backoff.Backoff{Min: keepOutFirst, Max: keepOutMax}
	for {
		v, err := o.f.Wait(ctx, func(v failover.View) bool { return v.Register.State == failover.Running })
		if err != nil || v.Register.Addr == addr {
			return
		}
		in, err := old.info(ctx, "replication")
		if err != nil || in["role"] != "master" || old.killClients(ctx) != nil || sleep.For(ctx, pause.Fail()) != nil {
			return
		}
	}
}
