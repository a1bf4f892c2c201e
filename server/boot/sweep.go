package boot

import (
	"context"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client/session"
	sessionweb "github.com/doozer-store/doozer/client/session/web"
	"github.com/doozer-store/doozer/internal/livestate"
	"github.com/doozer-store/doozer/internal/sleep"
	"github.com/doozer-store/doozer/store"
)

const (
	// sweepCheckInterval is the time between two looks of a node that doesn't sweep. A look reads
	// only the node's memory.
	sweepCheckInterval = time.Minute
	// sweepCheckVisits is the number of files that a look visits before it lets writes pass.
	sweepCheckVisits = 1000
)

func init() {
	livestate.DisableSweep = func(config any) { config.(*Config).noSweep = true }
}

// sweepWhenDue removes dead programs while this node leads a cluster that has sessions. It does so
// as an ordinary client, which exists only during that time. It returns when ctx is done.
func (n *Node) sweepWhenDue(ctx context.Context) {
	if n.cfg.noSweep {
		return
	}
	due := func() bool { return n.consensus.Leader() == n.id.ID && n.hasSessions() }
	for sleep.For(ctx, sweepCheckInterval) == nil {
		if !due() {
			continue
		}
		c, err := openOwnClient(n.cfg.keys, n.network, n.addrs.Advertise, n.clientLis.Addr().String())
		if err != nil {
			n.cfg.Logger.Warn("can't sweep the sessions of dead programs; trying again", "err", err)
			continue
		}
		sessionweb.Sweep(ctx, c, due)
		_ = c.Close()
	}
}

// hasSessions reports whether the state has a session that can expire, or an instance of a
// service or a similar file that a session may have left behind.
func (n *Node) hasSessions() bool {
	canExpire := func(e *store.Event) bool {
		r, err := session.ParseRecord(e.Value())
		return err == nil && !r.Kept()
	}
	if n.hasFile(livestate.SessionGlob(), canExpire) {
		return true
	}
	isOwned := func(e *store.Event) bool { return livestate.OwnerOf(e.Path(), e.Value()) != "" }
	return slices.ContainsFunc(livestate.OwnedSweeps(), func(glob string) bool { return n.hasFile(glob, isOwned) })
}

// hasFile reports whether the state has a file that matches the pattern, and that wanted accepts.
func (n *Node) hasFile(pattern string, wanted func(*store.Event) bool) (found bool) {
	glob, _ := store.CompileGlob(pattern) // always compiles
	visit := func(e *store.Event) bool {
		found = wanted(e)
		return !found
	}
	scan := store.Scan{Visits: sweepCheckVisits}
	for more := true; more && !found; {
		n.machine.View(func(st *store.Store) { more, _ = st.Find(glob, &scan, visit) }) // the next look tries again
	}
	return found
}
