package sim

import (
	"encoding/binary"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/timeline"
	"github.com/doozer-store/doozer/store"
)

// claim is the attempt of a first node to serve a restored timeline. It does the I/O
// of membership.Member.Claim. Package timeline makes the decisions.
type claim struct {
	n       *node
	started int64
}

func newClaim(n *node) {
	n.claim = &claim{n: n, started: n.w.now}
	n.claim.ask()
}

// ask asks all rivals, and then takes the next step.
func (c *claim) ask() {
	n := c.n
	round := n.w.now
	n.askRivals(func(rivals map[string]timeline.Rival) {
		if n.claim != c {
			return // the process was killed
		}
		patient := n.w.now-c.started < int64(timeline.ClaimTimeout)
		step, addr := timeline.NextClaimStep(rivals, patient)
		switch step {
		case timeline.Serve:
			n.w.timelines.checkClaim(n, round)
			n.w.tracef("timeline %d: the first node may serve", n.w.number())
			n.origin.Claimed = true
			n.mayServe = true
			n.claim = nil
			n.start()
		case timeline.AskAgain:
			n.w.after(timeline.ClaimInterval, func() {
				if n.claim == c {
					c.ask()
				}
			})
		case timeline.Blocked:
			n.w.tracef("timeline %d: the first node can't serve beside %s", n.w.number(), addr)
			n.kill(false)
		case timeline.GiveUp:
			n.supersede("the claim was lost to " + addr)
		}
	})
}

// askRivals asks all rivals of n at the same time. done receives the results by
// address.
func (n *node) askRivals(done func(map[string]timeline.Rival)) {
	h := n.w.timelines
	self := n.self()
	addrs := n.rivals()
	out := map[string]timeline.Rival{}
	pending := len(addrs)
	if pending == 0 {
		n.w.after(0, func() { done(out) })
	}
	for _, addr := range addrs {
		n.site.ask(h.siteAt(addr), func(r *doozerpb.WhoResponse, err error) {
			switch {
			case n.w.cfg.Misbehavior.NoRivals:
				out[addr] = timeline.Rival{}
			case err != nil:
				out[addr] = timeline.Rival{State: timeline.RivalUnclear}
			case r != nil:
				out[addr] = self.Classify(r)
			default:
				out[addr] = timeline.Rival{}
			}
			pending--
			if pending == 0 {
				done(out)
			}
		})
	}
}

// rivals returns the addresses of n's rivals.
func (n *node) rivals() (addrs []string) {
	if n.machine == nil {
		return timeline.Rivals(n.w.restored.state, n.origin)
	}
	n.machine.View(func(st *store.Store) { addrs = timeline.Rivals(st, n.origin) })
	return addrs
}

// self describes n to its rivals.
func (n *node) self() *timeline.Node {
	c := n.config()
	incarnation := binary.BigEndian.AppendUint64(n.w.bootstrap[:8:8], n.id)
	return &timeline.Node{
		ID:          n.id,
		Cluster:     c.ClusterID[:],
		Timeline:    timeline.ID{Epoch: c.Epoch, Random: n.w.bootstrap[:]},
		Incarnation: incarnation,
		Origin:      n.origin,
	}
}

// config returns the settings in the node's state.
func (n *node) config() (c store.Config) {
	if n.machine == nil { // it claims the cluster, so it has the restored state or a later one
		return n.w.restored.state.Config()
	}
	n.machine.View(func(st *store.Store) { c = st.Config() })
	return c
}

// watchRivals looks for other timelines while a process of n runs.
func (h *timelines) watchRivals(n *node) {
	incarnation := n.incarnation + 1 // of the process that starts now
	runs := func() bool { return n.up && n.incarnation == incarnation }
	next := time.Duration(0)
	n.w.every(func() time.Duration { d := next; next = timeline.CheckInterval; return d }, func() bool {
		if runs() && len(n.rivals()) > 0 && !n.paused() {
			n.askRivals(func(rivals map[string]timeline.Rival) {
				if newer, _ := timeline.CheckRivals(rivals); newer != "" && runs() {
					n.supersede("a newer timeline is served at " + newer)
				}
			})
		}
		return runs()
	})
}

// meet handles the refusal of n by a process of another timeline that listens at the
// address of one of n's peers. It reports whether n exits.
func (n *node) meet(other *node) bool {
	if !other.up || other.paused() {
		return false
	}
	c := other.config()
	if n.self().RefusedByNewer(&peerpb.Refusal{ClusterId: c.ClusterID[:], Epoch: c.Epoch, Founded: true}) {
		n.supersede("a peer's address belongs to a newer timeline")
		return true
	}
	refuses := func(id uint64) bool {
		p := n.w.node(id)
		return p != nil && p.site.usedBesides(p) && p.site.user.up && n.w.net.open(n.id, id)
	}
	if n.ledSince != 0 || !timeline.RefusedByMajority(n.step.Members().Voters, refuses) {
		return false
	}
	n.w.tracef("timeline %d: node %d exits, because its peers' addresses belong to another timeline", n.w.number(), n.id)
	n.kill(false)
	return true
}

// supersede ends a process for good, because a newer timeline has replaced its data.
func (n *node) supersede(why string) {
	n.w.tracef("timeline %d: node %d exits for good: %s", n.w.number(), n.id, why)
	n.w.mix(12, n.id)
	n.w.result.Superseded++
	n.superseded = true
	n.kill(false)
}
