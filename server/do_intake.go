package server

import (
	"context"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// intake is the receiving half of a doStream. Only the receiver's goroutine uses
// it. Its fields keep state between requests or messages.
type intake struct {
	d   *doStream
	now int64 // time at which the message was received, by Server.clock

	req       wire.Request
	cmd       store.Command
	remaining int        // bytes of the message that are not yet decoded
	message   quota.Hold // for the message, while it waits for room

	// share and limit are the share and the rate limit that the caller had when the
	// message arrived.
	share *quota.Share
	limit int

	// writeSlab and dataSlab provide memory for many writes with one allocation.
	// The garbage collector frees a slab with the last write that uses it.
	writeSlab []pendingWrite
	dataSlab  []byte

	// writes contains the message's writes that are not yet proposed. global
	// contains the reads that need a confirmation by a majority and share a
	// ReadIndex call. local contains the reads that can be performed right away.
	writes        []*consensus.Proposal
	global, local *readGroup
}

// process handles the requests of one DoRequest. It blocks while the stream has too
// many requests in flight. It returns an error if the message can't be decoded or
// the stream's context ends.
func (in *intake) process(msg []byte) error {
	in.now = in.d.s.clock()
	if in.d.s.gate.Keyed() {
		permit := in.d.s.machine.Permit(in.d.who)
		in.share = in.d.s.shares.Of(permit)
		in.limit = permit.Limit()
	}
	size := len(msg)
	defer in.finish(size)
	for {
		in.remaining = len(msg)
		rest, ok, err := wire.PeekRequest(msg, &in.req)
		if err != nil || !ok {
			return err
		}
		msg = rest
		refusal, err := in.admit(size)
		if err != nil {
			return err
		}
		in.d.s.metrics.inFlight.Add(1)
		if refusal != nil {
			in.respond(&in.req, wire.Response{Err: refusal})
		} else if err := in.req.Decode(); err != nil {
			in.d.release(1, in.req.Size)
			return err
		} else {
			in.serve(&in.req)
		}
	}
}

// admit waits until the stream has room for in.req, and counts it. If the node has no memory for
// the request, it must be answered with refusal. While it waits, the whole message of size
// bytes counts too.
func (in *intake) admit(size int) (refusal *doozerpb.Error, err error) {
	for {
		admitted, refusal := in.d.admit(&in.req)
		if admitted {
			return refusal, nil
		}
		in.flush() // otherwise, all requests in flight may be waiting for this flush
		if e := in.message.Resize(size); e != nil {
			return nil, wire.Status(e)
		}
		if err := in.d.waitRoom(); err != nil {
			return nil, err
		}
	}
}

// finish submits the remaining requests of a message of the given size. An idle stream must not
// keep the memory of a large one.
func (in *intake) finish(size int) {
	in.flush()
	in.message.Release()
	in.req = wire.Request{}
	if size > quota.SmallRequest {
		in.cmd = store.Command{}
		in.writeSlab = nil
		in.dataSlab = nil
	}
}

// serve starts or completes r.
func (in *intake) serve(r *wire.Request) {
	s := in.d.s
	if e := s.unavailable(); e != nil {
		in.respond(r, wire.Response{Err: e})
		return
	}
	if r.Verb != wire.VerbSelf || r.Rights { // clients connect with a plain self, so it is exempt
		if e := in.share.Request(in.limit); e != nil {
			in.respond(r, wire.Response{Err: e})
			return
		}
	}
	switch r.Verb {
	case wire.VerbSet, wire.VerbDel, wire.VerbTxn, wire.VerbNop, wire.VerbRegister:
		in.write(r)
	case wire.VerbGet, wire.VerbStat, wire.VerbList, wire.VerbRev:
		in.read(r)
	case wire.VerbAwait:
		in.await(r)
	case wire.VerbSelf:
		m, e := s.self(in.d.who, r.Rights)
		in.respond(r, wire.Response{Msg: m, Err: e})
	case wire.VerbStatus:
		m, e := s.statusResponse(in.d.who)
		in.respond(r, wire.Response{Msg: m, Err: e})
	default:
		r.Verb = wire.VerbDo // for the metrics, because the request has no verb
		in.respond(r, wire.Response{Err: wire.Errorf(doozerpb.Code_BAD_REQUEST, "the request has no operation that this node supports")})
	}
}

// respond sends a response to r that needs neither the log nor a majority.
func (in *intake) respond(r *wire.Request, a wire.Response) {
	a.Tag = r.Tag
	a.Verb = r.Verb
	a.Size = r.Size
	a.Start = in.now
	in.d.deliver(a)
}

// write adds r to the writes that flush proposes. pendingWrite.done sends the
// response.
func (in *intake) write(r *wire.Request) {
	s := in.d.s
	permit := s.machine.Permit(in.d.who)
	if e := s.buildCommand(&in.cmd, r, permit); e != nil {
		in.respond(r, wire.Response{Err: e})
		return
	}
	c := in.newWrite()
	*c = pendingWrite{s: s, who: &in.d.who, to: in.d, tag: r.Tag, verb: r.Verb, size: r.Size, start: in.now}
	if e := c.reserve(permit, &in.cmd); e != nil {
		in.respond(r, wire.Response{Err: e})
		return
	}
	c.Proposal = consensus.Proposal{
		Data: in.encode(r), Deadline: s.timeOf(in.deadline(r)), Done: c.done,
		MaxDelay: maxDelay(r, s.limits.Timeout(r.Timeout)),
	}
	if c.permitted(permit, &in.cmd) {
		in.writes = append(in.writes, &c.Proposal)
	}
}

// deadline returns r's deadline, by Server.clock.
func (in *intake) deadline(r *wire.Request) int64 {
	return in.now + int64(in.d.s.limits.Timeout(r.Timeout))
}

// expect estimates how many requests remain in the message, assuming that they have
// the size of the current one. The result determines the size of a slab.
func (in *intake) expect() int { return min(256, in.remaining/(in.req.Size+2)+1) }

// newWrite returns the next element of the slab.
func (in *intake) newWrite() *pendingWrite {
	if len(in.writeSlab) == cap(in.writeSlab) {
		in.writeSlab = make([]pendingWrite, 0, in.expect())
	}
	in.writeSlab = in.writeSlab[:len(in.writeSlab)+1]
	return &in.writeSlab[len(in.writeSlab)-1]
}

// encode appends the encoded command to the slab and returns its bytes.
func (in *intake) encode(r *wire.Request) []byte {
	// An estimate of the command's length. If it is too low, append reallocates.
	need := r.Size + len(in.cmd.Author) + 32
	if cap(in.dataSlab)-len(in.dataSlab) < need {
		in.dataSlab = make([]byte, 0, max(need, min(2*in.remaining, 32<<10)))
	}
	at := len(in.dataSlab)
	in.dataSlab = in.cmd.Append(in.dataSlab)
	return in.dataSlab[at:len(in.dataSlab):len(in.dataSlab)]
}

// read adds r to the reads that flush starts. All reads that need a majority share
// one ReadIndex call.
func (in *intake) read(r *wire.Request) {
	x := read{
		tag: r.Tag, verb: r.Verb, size: r.Size, path: r.Path, limits: r.Limits, rev: r.Rev,
		start: in.now, deadline: in.deadline(r),
	}
	local := r.Local
	if m, ok := r.Msg.(*doozerpb.ListRequest); ok {
		l, e := in.d.s.newLister(in.d.who, m)
		if e != nil {
			in.respond(r, wire.Response{Err: e})
			return
		}
		x.list = l
		x.rev = l.scan.Rev
		local = m.Local
	}
	if x.rev < 0 {
		in.respond(r, wire.Response{Err: badRev()})
		return
	}
	if local && x.rev == 0 && !x.list.findsNodes() {
		if e := in.d.s.checkLocal(); e != nil {
			in.respond(r, wire.Response{Err: e})
			return
		}
	}
	if local || x.rev > 0 {
		in.local = in.local.add(in.d, x, in.expect())
		in.local.needsAge = in.local.needsAge || local
	} else {
		in.global = in.global.add(in.d, x, in.expect())
	}
}

// flush submits the collected requests.
func (in *intake) flush() {
	if len(in.writes) > 0 {
		in.d.s.consensus.Propose(in.writes...)
		clear(in.writes)
		in.writes = in.writes[:0]
	}
	if g := in.local; g != nil {
		in.local = nil
		in.d.queueReads(g)
	}
	if g := in.global; g != nil {
		in.global = nil
		// The group waits until the latest deadline of its reads.
		in.d.s.fresh.ReadIndex(in.d.s.timeOf(g.deadline), g.confirmed)
	}
}

// await serves r on a separate goroutine, which exits when the wait is over or the
// stream ends.
func (in *intake) await(r *wire.Request) {
	if r.Err != nil {
		in.respond(r, wire.Response{Err: r.Err})
		return
	}
	d := in.d
	req := r.Msg.(*doozerpb.AwaitRequest)
	ctx, cancel := context.WithTimeout(d.ctx, d.s.limits.Timeout(r.Timeout))
	a := wire.Response{Tag: r.Tag, Verb: r.Verb, Size: r.Size, Start: in.now}
	d.s.wg.Go(func() {
		defer cancel()
		m, e := d.s.hub.Await(ctx, d.who, req)
		a.Err = e
		if e == nil {
			a.Msg = m
		}
		d.deliver(a)
	})
}
