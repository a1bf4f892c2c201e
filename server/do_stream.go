package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// doStream serves one Do call. The handler's goroutine is the sender: it performs
// the reads and writes all responses. A second goroutine, the receiver, decodes
// requests, proposes writes and requests read confirmations. The two goroutines and
// the callbacks of consensus share the fields guarded by mu. mu is held for a few
// instructions, without calls to other parts.
type doStream struct {
	s      *Server
	stream grpc.ServerStream
	ctx    context.Context
	who    access.Caller
	share  *quota.Share // the part of the node's resources that who may use

	// wake has a token when the sender has work.
	wake chan struct{}
	// mayAdmit has a token when the receiver may call admit again.
	mayAdmit chan struct{}
	// receiptDue reports that the sender must send a receipt.
	receiptDue atomic.Bool

	mu        sync.Mutex
	responses []wire.Response // ready to send
	groups    []*readGroup    // confirmed, ready to perform
	// requests counts the requests that were received but not yet answered.
	requests int
	// bytes is their size.
	bytes       int
	hold        quota.RequestHold // for these requests
	receiveDone bool              // the receiver has exited
	err         *doozerpb.Error   // set if the receiver exited because of a bad request
	closed      bool              // the sender has exited; responses are dropped
	parked      map[*parkedRead]struct{}

	// Owned by the sender.
	out     outMessage
	outRoom *quota.Reservation // for out; may be nil
	dataAge uint64             // of the reads in out; see Server.dataAge
	backlog *backlog           // nil if no response waits for room
	// readsLocally reports whether the stream has had a local read, which may be in backlog.
	readsLocally bool
}

func (s *Server) newDoStream(stream grpc.ServerStream, who access.Caller) *doStream {
	share := s.shares.Of(s.machine.Permit(who))
	return &doStream{
		s: s, stream: stream, ctx: stream.Context(), who: who, share: share, hold: share.NewRequestHold(),
		wake: make(chan struct{}, 1), mayAdmit: make(chan struct{}, 1),
		parked: map[*parkedRead]struct{}{}, outRoom: quota.ReservationOf(stream.Context()),
	}
}

// Do implements doozerpb.DoozerServer.
func (s *Server) Do(stream grpc.BidiStreamingServer[doozerpb.DoRequest, doozerpb.DoResponse]) error {
	ctx := stream.Context()
	return s.serveStream(ctx, wire.VerbDo, func() *doozerpb.Error {
		if e := s.admission.Shed(ctx); e != nil {
			return e
		}
		defer s.hub.CountStream()()
		d := s.newDoStream(stream, s.admission.Caller(ctx))
		s.wg.Go(d.receive) // exits when this handler returns, or earlier
		defer d.close()
		defer d.sendReceipts()()
		defer context.AfterFunc(ctx, d.signal)()
		defer context.AfterFunc(s.serving, d.signal)()
		return d.send()
	})
}

// receive processes messages until the caller closes its side of the stream or
// sends an invalid message.
func (d *doStream) receive() {
	dr := &doReceiver{d: d, messageHold: d.share.NewRequestHold()}
	var b wire.RawMessage
	for {
		err := d.stream.RecvMsg(&b)
		if err == nil {
			err = dr.process(b.Bytes())
			b.Free()
		}
		if err != nil {
			d.finishReceive(err)
			return
		}
	}
}

// finishReceive records that the receiver has exited.
func (d *doStream) finishReceive(err error) {
	d.mu.Lock()
	d.receiveDone = true
	if !errors.Is(err, io.EOF) {
		d.err = wire.ReceiveError(err)
	}
	d.mu.Unlock()
	d.signal()
}

// admit counts a received request. It returns false if the stream must first answer others. If the
// node has no memory for a large request, admit also returns a refusal, and sets r.Size to 0. The
// caller must then send the refusal as the response.
func (d *doStream) admit(r *wire.Request) (admitted bool, refusal *doozerpb.Error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := &d.s.limits
	if d.requests > 0 && (d.requests >= l.StreamRequests || d.bytes+r.Size > l.StreamBytes) {
		return false, nil
	}
	refusal = d.hold.Resize(heldBytes(d.requests+1, d.bytes+r.Size))
	if refusal != nil {
		if d.requests >= minStreamRequests {
			return false, nil
		}
		if r.Size > smallRequest {
			r.Size = 0
		} else {
			refusal = nil
		}
	}
	d.requests++
	d.bytes += r.Size
	return true, refusal
}

const (
	// A stream can always have minStreamRequests of up to smallRequest bytes in flight, even if
	// other streams use all memory. smallRequest is the size of one request, whereas
	// quota.SmallRequest is memory for all requests of a call.
	minStreamRequests = 16
	smallRequest      = 1 << 10
	// requestOverhead is the memory of a request in flight and its response, apart from their data.
	requestOverhead = 512
)

// heldBytes returns the memory of requests in flight. It is a multiple of quota.SmallRequest, so
// that few requests have to change the counters of the whole node.
func heldBytes(requests, bytes int) int {
	n := requests*requestOverhead + bytes
	return (n + quota.SmallRequest - 1) / quota.SmallRequest * quota.SmallRequest
}

// awaitMayAdmit blocks until another call of admit may succeed.
func (d *doStream) awaitMayAdmit() error {
	select {
	case <-d.mayAdmit:
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

// release subtracts answered requests from the counts.
func (d *doStream) release(requests, bytes int) {
	d.mu.Lock()
	d.requests -= requests
	d.bytes -= bytes
	d.hold.Resize(heldBytes(d.requests, d.bytes))
	d.mu.Unlock()
	d.s.metrics.inFlight.Add(-int64(requests))
	sleep.Wake(d.mayAdmit)
}

// deliver implements responseSink. Responses come in bursts, and only the first of a burst
// wakes the sender.
func (d *doStream) deliver(res wire.Response) {
	d.mu.Lock()
	first := len(d.responses) == 0 && !d.closed
	if !d.closed {
		d.responses = append(d.responses, res)
	}
	d.mu.Unlock()
	if first {
		d.signal()
	}
}

// queueReads passes confirmed reads to the sender.
func (d *doStream) queueReads(g *readGroup) {
	d.mu.Lock()
	d.groups = append(d.groups, g)
	d.mu.Unlock()
	d.signal()
}

func (d *doStream) signal() { sleep.Wake(d.wake) }

// send writes responses until the caller has closed its side of the stream and has
// no requests in flight.
func (d *doStream) send() *doozerpb.Error {
	var drain <-chan time.Time // set while the node shuts down
	var spare []wire.Response
	for {
		if drain == nil {
			// Wait on a single channel, which is cheaper than a select, because
			// thousands of streams wait here.
			<-d.wake
			if d.s.serving.Err() != nil {
				d.out.goingAway = true
				drain = time.After(drainGrace)
			}
		} else {
			select {
			case <-d.wake:
			case <-drain:
				if d.isIdle() {
					return wire.Stopping()
				}
				drain = time.After(drainGrace)
			}
		}
		if d.ctx.Err() != nil {
			return nil
		}
		responses, groups := d.popWork(spare)
		if err := d.write(responses, groups); err != nil {
			return nil // the stream is broken, so an error would not arrive
		}
		if drain != nil {
			d.unpark(wire.Stopping) // also reads that write has just parked
		}
		clear(responses)
		spare = responses[:0]
		if done, e := d.isComplete(); done {
			return e
		}
	}
}

// popWork returns all queued responses and reads. Responses that were queued while
// the sender was busy share one message, so a busy stream sends larger messages,
// not more.
func (d *doStream) popWork(spare []wire.Response) ([]wire.Response, []*readGroup) {
	d.mu.Lock()
	defer d.mu.Unlock()
	responses, groups := d.responses, d.groups
	d.responses, d.groups = spare, nil
	return responses, groups
}

func (d *doStream) isIdle() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.requests == 0
}

// isComplete reports whether the stream is complete, and returns its error, if any.
func (d *doStream) isComplete() (bool, *doozerpb.Error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.receiveDone && d.requests == 0, d.err
}

// write sends the backlog if it has got room, a receipt if one is due, and responses. It also
// performs the reads in groups.
func (d *doStream) write(responses []wire.Response, groups []*readGroup) error {
	if err := d.sendBacklog(); err != nil {
		return err
	}
	local := slices.ContainsFunc(groups, func(g *readGroup) bool { return g.needsAge })
	d.readsLocally = d.readsLocally || local
	d.dataAge = d.s.dataAge(local)
	if d.receiptDue.Swap(false) {
		if err := d.flush(); err != nil {
			return err
		}
	}
	if err := d.writeResponses(responses); err != nil {
		return err
	}
	for _, g := range groups {
		if err := d.writeReads(g.reads); err != nil {
			return err
		}
	}
	return d.flushPending()
}

// writeResponses adds responses to the outgoing message. Those without room go to the backlog.
func (d *doStream) writeResponses(responses []wire.Response) error {
	now := d.s.clock()
	for i := range responses {
		res := &responses[i]
		added, err := d.addResponse(res, now)
		if err != nil {
			return err
		}
		if !added {
			b := d.backlogFor(res)
			b.responses = append(b.responses, *res)
		}
	}
	return nil
}

// addResponse appends a response, which was ready at time now, to the message. It sends the
// message when it is full. It returns false if res would have to wait for other clients.
func (d *doStream) addResponse(res *wire.Response, now int64) (added bool, err error) {
	full := d.s.limits.MessageBytes
	size := res.EncodedSize()
	if !d.tryRoom(size) {
		if size > quota.AllowanceBytes {
			return false, nil
		}
		if err := d.flushPending(); err != nil {
			return false, err
		}
		if err := d.outRoom.Await(d.ctx, size); err != nil {
			return false, err
		}
		full = 0 // the room covers no further response
	}
	d.out.add(res, size)
	d.record(res, now)
	if d.out.size >= full {
		return true, d.flush()
	}
	return true, nil
}

// record counts res in the metrics, and reports a denial.
func (d *doStream) record(res *wire.Response, now int64) {
	d.s.metrics.observe(res.Verb, res.Err.GetCode(), time.Duration(now-res.Start))
	if res.Err.GetCode() == doozerpb.Code_DENIED {
		d.s.admission.RecordDenial(d.ctx, res.Verb.String(), res.Err.Path)
	}
}

// tryRoom reports whether the message has room for size more bytes. A message below
// quota.SmallResponse needs no reservation. Once it reaches that size, tryRoom reserves room for a
// full message, or returns false if that needs a wait.
func (d *doStream) tryRoom(size int) bool {
	if d.outRoom == nil || !d.outRoom.Empty() {
		return true
	}
	size += d.out.size
	return size < quota.SmallResponse || d.outRoom.Try(d.fullRoom(size))
}

// fullRoom returns the bytes to reserve for a full message that begins with size bytes. That is
// usually twice MessageBytes, because the response that fills a message can be as large as the
// message.
func (d *doStream) fullRoom(size int) int {
	return min(max(size, 2*d.s.limits.MessageBytes), d.s.limits.ResponseBytes)
}

// flushPending sends the message unless it is empty.
func (d *doStream) flushPending() error {
	if d.out.requests > 0 || d.out.goingAway {
		return d.flush()
	}
	return nil
}

// flush sends the message. It creates the header last, so that the header's rev is
// not older than the content.
func (d *doStream) flush() error {
	o := &d.out
	// grpc queues a thousand small messages for a caller that doesn't read. They
	// are not counted, so they must not keep a large buffer each.
	small := d.outRoom != nil && d.outRoom.Empty()
	capacity := 64
	if small {
		capacity += o.size
	}
	head := d.s.appendReadHeader(make([]byte, 0, capacity), wire.FieldDoHeader, d.dataAge)
	if o.goingAway {
		head = wire.AppendUint(head, wire.FieldDoGoingAway, 1)
	}
	var parts mem.BufferSlice
	if small {
		parts = o.finishCopy(head)
	} else {
		parts = o.finish(head)
	}
	requests, bytes := o.requests, o.requestBytes
	*o = outMessage{previousCopied: min(o.copied, d.s.limits.MessageBytes)}
	if err := d.stream.SendMsg(&wire.EncodedMessage{Parts: parts}); err != nil {
		return err
	}
	d.release(requests, bytes)
	return nil
}

// close cleans up when the handler returns. The receiver exits soon after. Results
// that consensus still delivers are dropped.
func (d *doStream) close() {
	d.unpark(nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.responses, d.groups = nil, nil
	d.s.metrics.inFlight.Add(-int64(d.requests))
	d.requests = 0
	d.hold.Release()
	d.hold = quota.RequestHold{}
}
