package sentinel

import (
	"context"
	"errors"

	"github.com/doozer-store/doozer/client/failover"
)

// failover handles SENTINEL FAILOVER, which requests a switch. Like Sentinel, it
// replies when the switch begins. mu is held.
func (c *conn) failover(g *groupState, v view) {
	const busy = "INPROG Failover already in progress"
	able, why := v.CanSwitch()
	switch {
	case !hasMaster(v.View):
		c.out.fail("ERR No such master with that name")
		return
	case g.Switcher == nil:
		c.out.fail("ERR use 'doozer redis switch'")
		return
	case v.Register.State != failover.Running:
		c.out.fail(busy)
		return
	case !able:
		c.s.cfg.Logger.Info("sentinel port: no node can take over", "group", v.Group, "why", why)
		c.out.fail("NOGOODSLAVE No suitable replica to promote")
		return
	}
	ctx, cancel := context.WithTimeout(c.life, submitLimit)
	defer cancel()
	wait, err := g.Switcher.Switch(ctx)
	switch {
	case errors.Is(err, failover.ErrBusy), errors.Is(err, failover.ErrStale):
		c.out.fail(busy)
		return
	case err != nil:
		c.out.fail("ERR %v", err)
		return
	}
	log := c.s.cfg.Logger.With("group", v.Group, "client", c.nc.RemoteAddr())
	log.Info("sentinel port: a client requested a switch")
	c.s.wg.Go(func() {
		ctx, cancel := context.WithTimeout(c.s.life, switchLimit)
		defer cancel()
		if err := wait(ctx); err != nil {
			log.Warn("sentinel port: the switch failed", "err", err)
		}
	})
	c.out.status("OK")
}
