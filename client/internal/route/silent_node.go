package route

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/keys"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// The pipe.Monitor of a connection decides when its node is silent. The router then
// searches for another node, and moves the calls and watches as soon as one responds.

// onSilent closes the streams of a silent connection if they can continue at main, or
// if a new connection may do better. Otherwise run searches once for a node that responds.
func (r *Router) onSilent(c *Conn, waited time.Duration) {
	reconnect := waited >= giveUpAfter || waited >= pipe.CloseAfter && len(r.Nodes.TargetAddrs()) == 1
	if reconnect || r.respondsElsewhere(c) {
		c.CloseStreams(pipe.ErrSilent)
	} else {
		c.overdue.Store(true)
	}
	r.notify()
}

// respondsElsewhere reports whether main responds, and uses a connection other than c.
func (r *Router) respondsElsewhere(c *Conn) bool {
	main := r.main.Load()
	return main != nil && main.responds() && main.conn != c
}

// leave replaces main, whose node is silent, is shutting down, or has no majority.
// Pending calls stay there until another node is ready: if all nodes are late, or none
// has a majority, sending them again would only add to the load.
func (r *Router) leave(main *Link) time.Duration {
	if wait := r.leaving.Left(); wait > 0 {
		return wait
	}
	// Each report causes only one search, so clear the reports.
	overdue := main.conn.overdue.Swap(false)
	silent := overdue && main.conn.Silent()
	goingAway := main.GoingAway.Load()
	lacksMajority := main.lacksMajority.Swap(false)

	down := silent || goingAway
	wanted := func() bool {
		unchanged := main.Usable() && main.conn.Silent() == silent
		return unchanged && (down || lacksMajority || main.Stale())
	}
	better := func(l *Link) bool {
		if down {
			return true
		}
		return l.hasMajority() && (lacksMajority || r.stillStale(main))
	}
	l := r.race(r.others(main), &r.leaving, wanted, better)
	if l == nil {
		return r.leaving.Fail()
	}
	r.failOver(l)
	if silent {
		main.conn.CloseStreams(pipe.ErrSilent)
		r.notify()
	} else if !goingAway {
		main.Close(errLeft) // its data is too old for local reads too
	}
	return 0
}

// stillStale is like l.Stale, but first requests a new header. The last one may be from
// an election that is now over, and the node may be about to complete the pending calls.
func (r *Router) stillStale(l *Link) bool {
	ctx, cancel := context.WithTimeout(r.ctx, staleCheckTimeout)
	defer cancel()
	err := r.ask(ctx, l, pipe.VerbSelf, &doozerpb.SelfResponse{})
	return err != nil || l.Stale()
}

// failOver makes l the main link after the previous one has failed.
func (r *Router) failOver(l *Link) {
	r.leaving.Reset()
	r.leaving.Fail() // calls may fail at l too
	if r.Target.Stay == keys.StayNearest {
		r.moving.Reset()
		r.moving.Fail()
	} else {
		r.moving.Hold(suspectFor) // l may still name the failed node as the leader
	}
	r.setMain(l)
}
