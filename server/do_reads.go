package server

import (
	"sync"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// readRequest is a read request on a Do stream.
type readRequest struct {
	tag      uint64
	verb     wire.Verb
	size     int
	start    int64 // by Server.clock
	deadline int64 // by Server.clock

	path   string  // get, stat; for rev the glob
	rev    int64   // get, stat, list; 0 means the latest
	list   *lister // only for a list
	limits bool    // for the verb rev: also return the limits of directories
}

func (r *readRequest) response() wire.Response {
	return wire.Response{Tag: r.tag, Verb: r.verb, Size: r.size, Start: r.start}
}

// readGroup is a set of reads of one stream that are performed together.
type readGroup struct {
	d        *doStream
	reads    []readRequest
	deadline int64 // the latest deadline of the reads
	needsAge bool  // one of them is a local read, so the header needs Server.dataAge
}

// add appends r to g. If g is nil, add first creates a group with room for expect
// reads.
func (g *readGroup) add(d *doStream, r readRequest, expect int) *readGroup {
	if g == nil {
		g = &readGroup{d: d, reads: make([]readRequest, 0, expect)}
	}
	g.reads = append(g.reads, r)
	g.deadline = max(g.deadline, r.deadline)
	return g
}

// confirmed is the callback of ReadIndex. Unless err is set, the local state now
// includes everything that the reads must see.
func (g *readGroup) confirmed(err error) {
	if err == nil {
		g.d.queueReads(g)
		return
	}
	age := g.d.s.ageWithoutQuorum()
	for i := range g.reads {
		res := g.reads[i].response()
		res.Err = wire.ConsensusError(err, age)
		g.d.deliver(res)
	}
}

// writeReads performs reads and adds the results to the outgoing message. It holds
// the state's lock for a few reads or one part of a list at a time, and never while
// sending.
func (d *doStream) writeReads(reads []readRequest) error {
	scratch := readResults.Get().(*[readsPerLock]wire.Response)
	defer readResults.Put(scratch)
	results := scratch[:]
	for len(reads) > 0 {
		n := 1
		if reads[0].list != nil {
			results[0] = d.readPage(&reads[0])
		} else {
			n = d.readSome(reads, results)
		}
		now := d.s.clock()
		for i := range n {
			if results[i].Err == errParked {
				d.park(reads[i])
				continue
			}
			added, err := d.addResponse(&results[i], now)
			if err != nil {
				return err
			}
			if !added {
				d.postponeRead(reads[i], &results[i])
			}
		}
		clear(results[:n])
		reads = reads[n:]
	}
	return nil
}

// readResults has the scratch space of writeReads, which would be most of the memory of
// an idle stream.
var readResults = sync.Pool{New: func() any { return new([readsPerLock]wire.Response) }}

// errParked marks the response of a read that must be parked: its rev does not exist yet.
var errParked = &doozerpb.Error{Message: "parked"}

// readPage performs r, a list. It may acquire and release the state's lock many
// times.
func (d *doStream) readPage(r *readRequest) wire.Response {
	res := r.response()
	if r.rev > d.s.machine.Rev() {
		res.Err = errParked
		return res
	}
	list := *r.list // nextPage advances it, but r may be performed again
	res.Page, _, res.Err = d.s.nextPage(d.ctx, &list, func() *doozerpb.Error {
		if d.ctx.Err() != nil || d.s.clock() > r.deadline {
			return wire.Errorf(doozerpb.Code_DEADLINE, "the deadline passed before the list was read")
		}
		return d.s.quarantineError()
	})
	return res
}

// readSome acquires the lock once and performs the reads before the next list, at
// most len(results). It returns the number of these reads.
func (d *doStream) readSome(reads []readRequest, results []wire.Response) (n int) {
	if e := d.s.quarantineError(); e != nil {
		n = min(len(reads), len(results))
		for i := range n {
			results[i] = reads[i].response()
			results[i].Err = e
		}
		return n
	}
	d.s.machine.ViewFor(d.who, func(v state.View) {
		for n < min(len(reads), len(results)) && reads[n].list == nil {
			results[n] = reads[n].response()
			reads[n].execute(d.s, v, &results[n])
			n++
		}
	})
	return n
}

// execute performs r, which is not a list, and stores the result in res.
func (r *readRequest) execute(s *Server, from state.View, res *wire.Response) {
	if r.rev > from.Rev() {
		res.Err = errParked
		return
	}
	var err *store.Error
	switch r.verb {
	case wire.VerbGet:
		res.Event, err = from.Get(r.path, r.rev)
	case wire.VerbStat:
		var info store.Info
		if info, err = from.Stat(r.path, r.rev); err == nil {
			res.Msg = &doozerpb.StatResponse{File: wire.FileOfInfo(info, nil)}
		}
	case wire.VerbRev:
		res.Msg, err = s.revRange(from, r.path, r.limits)
	}
	res.Err = wire.ErrorOf(err)
}

// parkedRead is a read that waits for a future rev.
type parkedRead struct {
	readRequest
	cancel func() bool  // set before the read is added to doStream.parked
	share  *quota.Share // share that the read counts against while it waits
	done   bool         // guarded by doStream.mu
}

// park makes r wait until its rev exists.
func (d *doStream) park(r readRequest) {
	p := &parkedRead{readRequest: r, share: d.s.shares.Of(d.s.machine.Permit(d.who))}
	if e := p.share.Reserve(quota.RevWaits, 1); e != nil {
		res := r.response()
		res.Err = e
		d.deliver(res)
		return
	}
	p.cancel = d.s.hub.WhenRev(r.rev, time.Duration(r.deadline-d.s.clock()), func(err error) {
		p.share.Release(quota.RevWaits, 1)
		d.mu.Lock()
		p.done = true
		delete(d.parked, p)
		d.mu.Unlock()
		if err == nil {
			d.queueReads(&readGroup{d: d, reads: []readRequest{r}})
			return
		}
		res := r.response()
		res.Err = d.s.hub.RevError(err, r.rev)
		d.deliver(res)
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if !p.done {
		d.parked[p] = struct{}{}
	}
}

// unpark cancels all waiting reads. Each fails with the error that reason returns,
// or gets no response if reason is nil.
func (d *doStream) unpark(reason func() *doozerpb.Error) {
	d.mu.Lock()
	parked := d.parked
	d.parked = map[*parkedRead]struct{}{}
	d.mu.Unlock()
	for p := range parked {
		if !p.cancel() {
			continue
		}
		p.share.Release(quota.RevWaits, 1)
		if reason != nil {
			res := p.response()
			res.Err = reason()
			d.deliver(res)
		}
	}
}
