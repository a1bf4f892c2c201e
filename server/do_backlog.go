package server

import (
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// backlog has the requests of a Do stream whose responses are large, and must wait for room: the
// memory for responses (see package quota), which other clients hold. A separate goroutine waits
// for it instead of the sender, so that small responses can overtake them, such as those to the
// heartbeats of a client's session.
type backlog struct {
	// Owned by the sender. Reads are performed again when there is room, since their results
	// would keep deleted values in memory.
	responses []wire.Response
	reads     []readRequest

	// roomReady is set when the sender can receive from room without waiting. If the sender takes
	// too long, the offer is withdrawn, and it receives nil.
	roomReady atomic.Bool
	room      chan *quota.Reservation
}

// backlogFor returns the backlog of d. A new backlog waits for enough room for res.
func (d *doStream) backlogFor(res *wire.Response) *backlog {
	if d.backlog == nil {
		b := &backlog{room: make(chan *quota.Reservation)}
		n := d.fullRoom(res.EncodedSize())
		d.s.wg.Go(func() { d.awaitBacklogRoom(b, n) }) // exits when the handler returns, or earlier
		d.backlog = b
	}
	return d.backlog
}

// awaitBacklogRoom waits for n bytes of room, and offers them to the sender. It withdraws the offer
// if the sender is blocked by its own client. The node takes room back by aborting clients that
// have stalled, but only if the room holds a message. Offered room holds none, so it would never be
// taken back.
func (d *doStream) awaitBacklogRoom(b *backlog, n int) {
	defer close(b.room)
	room := d.share.NewReservation()
	if room.Await(d.ctx, n) != nil {
		return
	}
	b.roomReady.Store(true)
	d.signal()
	select {
	case b.room <- room:
		return
	case <-time.After(d.s.limits.ResponseStall):
	case <-d.ctx.Done():
	}
	room.Release()
}

// postponeRead adds r, whose result res has found no room, to the backlog. It refuses r if the
// backlog has half of the requests that the stream may have, since heartbeats need some too.
func (d *doStream) postponeRead(r readRequest, res *wire.Response) {
	b := d.backlogFor(res)
	if 2*len(b.reads) >= d.s.limits.StreamRequests {
		refusal := r.response()
		refusal.Err = wire.Overloaded("%d large responses already wait for memory that slow readers hold", len(b.reads))
		d.deliver(refusal)
		return
	}
	b.reads = append(b.reads, r)
}

// sendBacklog sends as much of the backlog as there is room for. The outgoing message must be
// empty.
func (d *doStream) sendBacklog() error {
	b := d.backlog
	if b == nil || !b.roomReady.Load() {
		return nil
	}
	d.backlog = nil
	d.outRoom.TakeFrom(<-b.room)
	defer d.outRoom.Release()
	d.dataAge = d.s.dataAge(d.readsLocally)
	if err := d.writeResponses(b.responses); err != nil {
		return err
	}
	for i := range b.reads {
		if next := d.backlog; next != nil { // the room is used up
			next.reads = append(next.reads, b.reads[i:]...)
			break
		}
		if err := d.writeReads(b.reads[i : i+1]); err != nil {
			return err
		}
	}
	return d.flushPending()
}
