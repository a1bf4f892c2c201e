package route

import (
	"context"
	"time"

	"google.golang.org/grpc"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// A client that stays does not follow the leader. Its node forwards writes, and asks
// the leader to confirm linearizable reads, so the guarantees are the same. The
// client still leaves a node that fails or has no majority.
//
// With keys.StayNamed, Nodes offers only the addresses of the target. With
// keys.StayNearest, the client starts at any node, and then searches for a nearer one
// in the background. It searches again with growing pauses, so that it returns to a
// near node that was down.

// followsLeader reports whether the client may move to the leader, rather than staying.
func (r *Router) followsLeader() bool { return r.Target.Stay == "" }

// A WatchPhase is the state of the watches that receive a message.
type WatchPhase int

const (
	WatchStarting WatchPhase = iota // waits for its node to contact a majority
	WatchRunning                    // receives changes
)

// CheckWatch processes the header of a message that watches received on conn. It
// returns an error if they must move to another node.
//
// A watch that is starting needs a majority, and so does every watch of a client that
// stays. If their node has none, main first moves to a node that has one, and the
// watches follow with the next message.
func (r *Router) CheckWatch(conn *Conn, h *doozerpb.Header, phase WatchPhase) error {
	if err := r.Cluster.Check(h); err != nil {
		return err
	}
	if r.followsLeader() && phase == WatchRunning {
		return nil
	}
	switch main := r.main.Load(); {
	case main == nil || !main.Usable():
	case main.conn == conn:
		main.Age.Store(h.GetAgeMs())
		if main.Stale() {
			r.notify()
		}
	case isStale(h.GetAgeMs()) && main.hasMajority():
		return errLeft
	}
	return nil
}

// findNearest follows the result of the last search, and starts the next one if it is
// due. The pauses grow until main fails, so the client can't move often.
func (r *Router) findNearest(main *Link) time.Duration {
	n := r.nearest.Swap(nil)
	if n == main.Node {
		r.Nodes.closeOthers(n) // their watches resume at main
	} else if n != nil {
		if l := r.race([]*Node{n}, &r.moving, main.responds, (*Link).hasMajority); l != nil {
			r.setMain(l)
			main.Close(errLeft)
			r.Nodes.closeOthers(n)
			return 0
		}
	}
	if wait := r.moving.Left(); wait > 0 {
		return wait
	}
	if r.measuring.CompareAndSwap(false, true) {
		r.wg.Go(func() {
			found := r.search(main)
			if r.main.Load() == main {
				r.nearest.Store(found)
			}
			r.measuring.Store(false)
			r.notify()
		})
	}
	return r.moving.Fail()
}

// search returns the nearest node that has a majority, or nil if main has none. It
// measures one node at a time, and stops as soon as no node can be clearly nearer.
// So a client in the network of its node connects to no other node.
func (r *Router) search(main *Link) *Node {
	rtt, ok := roundTripTime(r.ctx, main.conn.ClientConn)
	if !ok {
		return nil
	}
	// A busy node responds late, but is not farther away.
	if main.rtt == 0 || rtt < main.rtt {
		main.rtt = rtt
	}
	best, least := main.Node, main.rtt
	for _, n := range r.others(main) {
		if least <= nearMargin {
			break
		}
		conn, err := r.Nodes.Dial(n.Addr)
		if err != nil {
			continue
		}
		rtt, ok := roundTripTime(r.ctx, conn)
		conn.Close()
		if ok && 2*rtt+nearMargin < least {
			best, least = n, rtt
		}
	}
	return best
}

// roundTripTime returns the shortest time of a few requests on conn. It returns
// false if the node does not respond or has no majority.
func roundTripTime(ctx context.Context, conn *grpc.ClientConn) (time.Duration, bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	least := dialTimeout
	for range nearestPings {
		start := time.Now()
		res, err := doozerpb.NewDoozerClient(conn).Self(ctx, &doozerpb.SelfRequest{})
		if h := res.GetHeader(); err != nil || h.GetLeader() == 0 || isStale(h.GetAgeMs()) {
			return 0, false
		}
		least = min(least, time.Since(start))
	}
	return max(least, 1), true
}
