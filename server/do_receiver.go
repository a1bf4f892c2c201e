package server

import (
	"context"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// doReceiver is the receiving half of a doStream: it decodes requests, and starts them. Only the
// receiver's goroutine uses it. Its fields keep state between requests or messages.
type doReceiver struct {
	d   *doStream
	now int64 // time at which the message was received, by Server.clock

	req         wire.Request
	cmd         store.Command
	remaining   int               // bytes of the message that are not yet decoded
	messageHold quota.RequestHold // counts the message's memory while admit waits

	// share is the caller's part of the node's resources when the message arrived.
	share *quota.Share
	// rateLimit is the caller's limit of requests per second at that time. Zero means none.
	rateLimit int

	// writeSlab and dataSlab provide memory for many writes with one allocation.
	// The garbage collector frees a slab with the last write that uses it.
	writeSlab []pendingWrite
	dataSlab  []byte

	// writes contains the message's writes that are not yet proposed.
	writes []*consensus.Proposal
	// quorumReads contains the reads that need a confirmation by a majority, and share a
	// ReadIndex call.
	quorumReads *readGroup
	// localReads contains the reads that can be performed right away.
	localReads *readGroup
}

// process handles the requests of one DoRequest. It blocks while the stream has too
// many requests in flight. It returns an error if the message can't be decoded or
// the stream's context ends.
func (dr *doReceiver) process(msg []byte) error {
	dr.now = dr.d.s.clock()
	if dr.d.s.admission.HasKeys() {
		permit := dr.d.s.machine.Permit(dr.d.who)
		dr.share = dr.d.s.shares.Of(permit)
		dr.rateLimit = permit.Limit()
	}
	size := len(msg)
	defer dr.finishMessage(size)
	for {
		dr.remaining = len(msg)
		rest, ok, err := wire.PeekRequest(msg, &dr.req)
		if err != nil || !ok {
			return err
		}
		msg = rest
		refusal, err := dr.admit(size)
		if err != nil {
			return err
		}
		dr.d.s.metrics.inFlight.Add(1)
		if refusal != nil {
			dr.respond(&dr.req, wire.Response{Err: refusal})
		} else if err := dr.req.Decode(); err != nil {
			dr.d.release(1, dr.req.Size)
			return err
		} else {
			dr.serve(&dr.req)
		}
	}
}

// admit waits until the stream has room for dr.req, and counts it. If the node has no memory for
// the request, it must be answered with refusal. While it waits, the whole message of size
// bytes counts too.
func (dr *doReceiver) admit(size int) (refusal *doozerpb.Error, err error) {
	for {
		admitted, refusal := dr.d.admit(&dr.req)
		if admitted {
			return refusal, nil
		}
		dr.flush() // otherwise, all requests in flight may be waiting for this flush
		if e := dr.messageHold.Resize(size); e != nil {
			return nil, wire.Status(e)
		}
		if err := dr.d.awaitMayAdmit(); err != nil {
			return nil, err
		}
	}
}

// finishMessage submits the remaining requests of a message of the given size. An idle stream must
// not keep the memory of a large one.
func (dr *doReceiver) finishMessage(size int) {
	dr.flush()
	dr.messageHold.Release()
	dr.req = wire.Request{}
	if size > quota.SmallRequest {
		dr.cmd = store.Command{}
		dr.writeSlab = nil
		dr.dataSlab = nil
	}
}

// serve starts or completes r.
func (dr *doReceiver) serve(r *wire.Request) {
	s := dr.d.s
	if e := s.unavailable(); e != nil {
		dr.respond(r, wire.Response{Err: e})
		return
	}
	// Clients connect with a Self request that doesn't ask for rights, so that is exempt.
	if r.Verb != wire.VerbSelf || r.Rights {
		if e := dr.share.CheckRate(dr.rateLimit); e != nil {
			dr.respond(r, wire.Response{Err: e})
			return
		}
	}
	switch r.Verb {
	case wire.VerbSet, wire.VerbDel, wire.VerbTxn, wire.VerbNop, wire.VerbRegister:
		dr.write(r)
	case wire.VerbGet, wire.VerbStat, wire.VerbList, wire.VerbRev:
		dr.read(r)
	case wire.VerbAwait:
		dr.await(r)
	case wire.VerbSelf:
		m, e := s.self(dr.d.who, r.Rights)
		dr.respond(r, wire.Response{Msg: m, Err: e})
	case wire.VerbStatus:
		m, e := s.statusResponse(dr.d.who)
		dr.respond(r, wire.Response{Msg: m, Err: e})
	default:
		r.Verb = wire.VerbDo // for the metrics, because the request has no verb
		dr.respond(r, wire.Response{Err: wire.Errorf(doozerpb.Code_BAD_REQUEST, "the request has no operation that this node supports")})
	}
}

// respond sends a response to r that needs neither the log nor a majority.
func (dr *doReceiver) respond(r *wire.Request, res wire.Response) {
	res.Tag = r.Tag
	res.Verb = r.Verb
	res.Size = r.Size
	res.Start = dr.now
	dr.d.deliver(res)
}

// write adds r to the writes that flush proposes. pendingWrite.done sends the
// response.
func (dr *doReceiver) write(r *wire.Request) {
	s := dr.d.s
	permit := s.machine.Permit(dr.d.who)
	if e := s.buildCommand(&dr.cmd, r, permit); e != nil {
		dr.respond(r, wire.Response{Err: e})
		return
	}
	pw := dr.newWrite()
	*pw = pendingWrite{s: s, who: &dr.d.who, sink: dr.d, tag: r.Tag, verb: r.Verb, size: r.Size, start: dr.now}
	if e := pw.reserve(permit, &dr.cmd); e != nil {
		dr.respond(r, wire.Response{Err: e})
		return
	}
	pw.Proposal = consensus.Proposal{
		Data: dr.encode(r), Deadline: s.timeOf(dr.deadline(r)), Done: pw.done,
		MaxDelay: maxDelay(r, s.limits.Timeout(r.Timeout)),
	}
	if pw.checkOrDefer(permit, &dr.cmd) {
		dr.writes = append(dr.writes, &pw.Proposal)
	}
}

// deadline returns r's deadline, by Server.clock.
func (dr *doReceiver) deadline(r *wire.Request) int64 {
	return dr.now + int64(dr.d.s.limits.Timeout(r.Timeout))
}

// estimateRemaining returns about how many requests remain in the message, assuming that they have
// the size of the current one. The result determines the size of a slab.
func (dr *doReceiver) estimateRemaining() int { return min(256, dr.remaining/(dr.req.Size+2)+1) }

// newWrite returns the next element of the slab.
func (dr *doReceiver) newWrite() *pendingWrite {
	if len(dr.writeSlab) == cap(dr.writeSlab) {
		dr.writeSlab = make([]pendingWrite, 0, dr.estimateRemaining())
	}
	dr.writeSlab = dr.writeSlab[:len(dr.writeSlab)+1]
	return &dr.writeSlab[len(dr.writeSlab)-1]
}

// encode appends the encoded command to the slab and returns its bytes.
func (dr *doReceiver) encode(r *wire.Request) []byte {
	// An estimate of the command's length. If it is too low, append reallocates.
	need := r.Size + len(dr.cmd.Author) + 32
	if cap(dr.dataSlab)-len(dr.dataSlab) < need {
		dr.dataSlab = make([]byte, 0, max(need, min(2*dr.remaining, 32<<10)))
	}
	at := len(dr.dataSlab)
	dr.dataSlab = dr.cmd.Append(dr.dataSlab)
	return dr.dataSlab[at:len(dr.dataSlab):len(dr.dataSlab)]
}

// read adds r to the reads that flush starts. All reads that need a majority share
// one ReadIndex call.
func (dr *doReceiver) read(r *wire.Request) {
	rr := readRequest{
		tag: r.Tag, verb: r.Verb, size: r.Size, path: r.Path, limits: r.Limits, rev: r.Rev,
		start: dr.now, deadline: dr.deadline(r),
	}
	local := r.Local
	if m, ok := r.Msg.(*doozerpb.ListRequest); ok {
		l, e := dr.d.s.newLister(dr.d.who, m)
		if e != nil {
			dr.respond(r, wire.Response{Err: e})
			return
		}
		rr.list = l
		rr.rev = l.scan.Rev
		local = m.Local
	}
	if rr.rev < 0 {
		dr.respond(r, wire.Response{Err: badRev()})
		return
	}
	if local && rr.rev == 0 && !rr.list.listsNodes() {
		if e := dr.d.s.checkLocal(); e != nil {
			dr.respond(r, wire.Response{Err: e})
			return
		}
	}
	if local || rr.rev > 0 {
		dr.localReads = dr.localReads.add(dr.d, rr, dr.estimateRemaining())
		dr.localReads.needsAge = dr.localReads.needsAge || local
	} else {
		dr.quorumReads = dr.quorumReads.add(dr.d, rr, dr.estimateRemaining())
	}
}

// flush submits the collected requests.
func (dr *doReceiver) flush() {
	if len(dr.writes) > 0 {
		dr.d.s.consensus.Propose(dr.writes...)
		clear(dr.writes)
		dr.writes = dr.writes[:0]
	}
	if g := dr.localReads; g != nil {
		dr.localReads = nil
		dr.d.queueReads(g)
	}
	if g := dr.quorumReads; g != nil {
		dr.quorumReads = nil
		// The group waits until the latest deadline of its reads.
		dr.d.s.fresh.ReadIndex(dr.d.s.timeOf(g.deadline), g.confirmed)
	}
}

// await serves r on a separate goroutine, which exits when the wait is over or the
// stream ends.
func (dr *doReceiver) await(r *wire.Request) {
	if r.Err != nil {
		dr.respond(r, wire.Response{Err: r.Err})
		return
	}
	d := dr.d
	req := r.Msg.(*doozerpb.AwaitRequest)
	ctx, cancel := context.WithTimeout(d.ctx, d.s.limits.Timeout(r.Timeout))
	res := wire.Response{Tag: r.Tag, Verb: r.Verb, Size: r.Size, Start: dr.now}
	d.s.wg.Go(func() {
		defer cancel()
		m, e := d.s.hub.Await(ctx, d.who, req)
		res.Err = e
		if e == nil {
			res.Msg = m
		}
		d.deliver(res)
	})
}
