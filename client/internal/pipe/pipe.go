package pipe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Reasons for closing a pipe, other than an error of its stream.
var (
	ErrSilent  = errors.New("it stopped responding")
	ErrDrained = errors.New("calls moved to another node")
	// errFull fails a call. It doesn't close a pipe.
	errFull = fmt.Errorf("%d calls are in flight", maxCalls)
)

// Pipe is one Do stream to one node. It has two goroutines, send and receive. They stop
// when the pipe closes, and the router that opened the pipe waits for them.
//
// Any goroutine can make calls with RoundTrip, which appends the encoded request to
// the last chunk of out. send writes whole chunks, so requests that gather during
// one write go out together in the next.
type Pipe struct {
	stream grpc.ClientStream
	cancel context.CancelFunc
	// monitored is the stream at the monitor of its connection.
	monitored *MonitoredStream
	// OnHeader is called with the header of each message before the responses of
	// that message are delivered. If it returns an error, the pipe closes.
	OnHeader func(*doozerpb.Header) error
	// OnClose is called with mu held, before any call or Usable shows that the pipe
	// closes. So it can discard the connection before a new pipe uses it.
	OnClose func(error)
	// OnGoingAway is called when the node announces its shutdown.
	OnGoingAway func()

	// gone is closed when the pipe has closed.
	gone chan struct{}

	// timeline is from the latest header.
	timeline atomic.Uint64
	// closing: the pipe accepts no new calls, and closes after the last one. It is set
	// with mu held.
	closing atomic.Bool

	mu sync.Mutex
	// wake wakes send. No other goroutine waits for it.
	wake sync.Cond
	// out is the queue of chunks to send. sentChunks counts the chunks that send
	// has removed from it.
	out        []requestChunk
	sentChunks uint64
	// slots holds the pending calls. The low bits of a tag are the call's slot. The
	// other bits make the tag unique, so that a late response can't reach another
	// call.
	slots          []*Call
	free           []uint32
	serial         uint64
	pending        int
	pendingNoPings int // the pending calls with NoPings
	bytes          int
	// completed counts the responses since send last removed a chunk.
	completed int
	// waiting counts the callers that wait for a slot. slotFreed holds a token when a
	// slot may be free.
	waiting   int
	slotFreed chan struct{}
	// expiry runs expire at expiresAt, so that calls need no timers. expiresAt is zero
	// if it is stopped.
	expiry    *time.Timer
	expiresAt time.Time
	// closeErr is the reason that the pipe closed, or nil while it is open.
	closeErr error
}

// requestChunk is an encoded DoRequest that can still grow.
type requestChunk struct {
	buf   *[]byte
	calls int
}

// Open opens a stream on conn. ctx limits only the opening, and life the pipe. The
// caller sets OnHeader, OnClose and OnGoingAway, and then calls Run.
func Open(ctx, life context.Context, conn *grpc.ClientConn) (*Pipe, error) {
	life, cancel := context.WithCancel(life)
	stop := context.AfterFunc(ctx, cancel)
	desc := &grpc.StreamDesc{StreamName: "Do", ServerStreams: true, ClientStreams: true}
	life = metadata.AppendToOutgoingContext(life, doozerpb.CanWaitHeader, "1", doozerpb.RetriesHeader, "1", transfer.ReceiptsHeader, "1")
	stream, err := conn.NewStream(life, desc, doozerpb.Doozer_Do_FullMethodName, grpc.ForceCodecV2(rawCodec{}))
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return newPipe(stream, cancel), nil
}

func newPipe(stream grpc.ClientStream, cancel context.CancelFunc) *Pipe {
	p := &Pipe{
		stream: stream, cancel: cancel,
		gone: make(chan struct{}), slotFreed: make(chan struct{}, 1),
	}
	p.expiry = time.AfterFunc(math.MaxInt64, p.expire)
	p.wake.L = &p.mu
	return p
}

// Run starts the pipe's goroutines and adds them to wg. m monitors the pipe.
func (p *Pipe) Run(wg *sync.WaitGroup, m *SilenceMonitor) {
	p.mu.Lock() // m may close the pipe at once
	defer p.mu.Unlock()
	p.monitored = m.Add(p.ping, p.Close)
	wg.Go(p.send)
	wg.Go(p.receive)
}

// Usable reports whether the pipe accepts new calls.
func (p *Pipe) Usable() bool { return !p.closing.Load() }

// Gone returns a channel that is closed when the pipe has closed.
func (p *Pipe) Gone() <-chan struct{} { return p.gone }

// Timeline returns the timeline of the node.
func (p *Pipe) Timeline() Timeline { return Timeline(p.timeline.Load()) }

// RoundTrip makes one attempt of k. It queues the request and waits for the
// response, k's deadline or the end of ctx. It also returns, with Pending, if k is late.
// The caller must then receive the outcome from k.Done, or call Withdraw.
func (p *Pipe) RoundTrip(ctx context.Context, k *Call, now time.Time) Outcome {
	p.mu.Lock()
	for p.accepts(k) && p.full(k) {
		if !p.waitForSlot(ctx, k) {
			return NotQueued
		}
		now = time.Now()
	}
	if !p.accepts(k) {
		k.Cause = p.closeErr
		p.mu.Unlock()
		return Unsent
	}
	p.enqueue(k, now)
	p.mu.Unlock()
	p.wake.Signal()

	cancel := ctx.Done()
	if cancel == nil {
		return <-k.done // expire enforces the deadline
	}
	select {
	case out := <-k.done:
		return out
	case <-cancel:
		return p.Withdraw(k)
	}
}

// Offer queues k if that needs no waiting, and reports whether k is now pending.
func (p *Pipe) Offer(k *Call, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.accepts(k) || p.full(k) {
		return false
	}
	p.enqueue(k, now)
	p.wake.Signal()
	return true
}

// Withdraw ends the attempt of a pending call. It returns Canceled, unless the call has
// just got another outcome. The request may still reach the node.
func (p *Pipe) Withdraw(k *Call) Outcome {
	p.mu.Lock()
	if p.remove(k) {
		k.done <- Canceled
	}
	p.mu.Unlock()
	out := <-k.done
	if out == Pending {
		out = <-k.done
	}
	return out
}

// accepts reports whether p still takes calls like k. The caller holds p.mu.
func (p *Pipe) accepts(k *Call) bool { return p.Usable() || k.Urgent && p.closeErr == nil }

// full reports whether k must wait for other calls to complete. The caller holds p.mu.
func (p *Pipe) full(k *Call) bool {
	if k.Urgent {
		return p.pending >= maxSlots
	}
	return p.pending >= maxCalls || p.pending > 0 && p.bytes+k.Length()+writeIDBound > maxBytes
}

// enqueue registers k and adds its request to the queue. The request counts as sent
// once send has removed its chunk from the queue. The caller holds p.mu, and wakes send.
func (p *Pipe) enqueue(k *Call, now time.Time) {
	if k.done == nil {
		k.done = make(chan Outcome, 2)
	}
	k.size = k.Length() + writeIDBound
	p.add(k, now)
	n := len(p.out)
	if n == 0 || p.out[n-1].calls >= batchCalls || len(*p.out[n-1].buf)+k.size > batchBytes {
		p.out = append(p.out, requestChunk{buf: buffers.Get(k.size)})
		n++
	}
	c := &p.out[n-1]
	*c.buf = appendRequest(*c.buf, k, k.tag, k.timeout(now))
	c.calls++
	k.chunk = p.sentChunks + uint64(n-1)
	if p.waiting > 0 && p.pending < maxCalls {
		sleep.Wake(p.slotFreed)
	}
}

// waitForSlot releases p.mu and waits until a call completes. It returns true with p.mu
// held again, or false if k can't wait any longer.
func (p *Pipe) waitForSlot(ctx context.Context, k *Call) bool {
	p.waiting++
	p.mu.Unlock()
	left := time.NewTimer(time.Until(k.Deadline))
	defer left.Stop()
	ok := true
	select {
	case <-p.slotFreed:
	case <-p.gone:
	case <-ctx.Done():
		ok = false
	case <-left.C:
		ok = false
	}
	p.mu.Lock()
	p.waiting--
	if !ok {
		k.Cause = errFull
		if p.waiting > 0 {
			sleep.Wake(p.slotFreed) // pass on the token that this caller may have missed
		}
		p.mu.Unlock()
	}
	return ok
}

// add registers k under a unique tag. The caller holds p.mu.
func (p *Pipe) add(k *Call, now time.Time) {
	if len(p.free) == 0 {
		p.free = append(p.free, uint32(len(p.slots)))
		p.slots = append(p.slots, nil)
	}
	slot := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	p.serial++
	k.tag = p.serial*maxSlots | uint64(slot)
	p.slots[slot] = k
	if k.NoPings {
		p.pendingNoPings++
	} else {
		p.monitored.Expect(k.Due(now))
	}
	k.alarmAt = k.Deadline
	if late := k.Due(now).Add(k.HedgeDelay); k.HedgeDelay > 0 && late.Before(k.Deadline) {
		k.alarmAt = late
	}
	p.expireAt(k.alarmAt)
	p.pending++
	p.bytes += k.size
}

// remove unregisters k and reports whether it was registered. The caller holds
// p.mu, and must then send the outcome on done.
func (p *Pipe) remove(k *Call) bool {
	slot := k.tag % maxSlots
	if slot >= uint64(len(p.slots)) || p.slots[slot] != k {
		return false
	}
	p.slots[slot] = nil
	p.free = append(p.free, uint32(slot))
	p.pending--
	if k.NoPings {
		p.pendingNoPings--
	}
	p.bytes -= k.size
	if p.waiting > 0 {
		sleep.Wake(p.slotFreed)
	}
	if p.pending == 0 && !p.Usable() {
		p.closeLocked(ErrDrained)
	}
	return true
}

// send writes chunks to the stream until the pipe closes. SendMsg blocks if the
// node does not read. Chunks then gather, up to maxCalls and maxBytes. If this
// lasts, the node counts as silent.
func (p *Pipe) send() {
	for {
		p.mu.Lock()
		for len(p.out) == 0 && p.closeErr == nil {
			p.wake.Wait()
		}
		p.gather()
		if p.closeErr != nil {
			p.mu.Unlock()
			return
		}
		c := p.out[0]
		n := copy(p.out, p.out[1:])
		p.out[n] = requestChunk{}
		p.out = p.out[:n]
		p.sentChunks++
		p.completed = 0
		p.mu.Unlock()
		if err := p.stream.SendMsg(&outFrame{buf: c.buf}); err != nil {
			// RecvMsg returns the reason.
			return
		}
	}
}

// gather yields to callers that are ready to run, so that they can add their
// requests to the chunk. Callers that got their responses from one message tend to
// make their next calls one after another; without gather, the first of these would
// be sent alone. A full chunk is sent at once. The caller holds p.mu, which gather
// releases while it yields.
func (p *Pipe) gather() {
	for tries := 0; tries < gatherTries && len(p.out) == 1 && (p.pending > 1 || p.completed > 1); tries++ {
		had := p.serial
		p.mu.Unlock()
		runtime.Gosched()
		p.mu.Lock()
		if p.serial != had {
			tries = -1
		}
	}
}

// receive delivers responses to callers until the stream fails.
func (p *Pipe) receive() {
	var in inFrame
	var b responseBatch
	var calls []*Call
	for {
		err := p.stream.RecvMsg(&in)
		if err == nil {
			err = b.parse(in.data)
		}
		if err == nil && b.header != nil {
			err = p.readHeader(b.header)
		}
		if err != nil {
			p.Close(err)
			return
		}
		if b.goingAway {
			p.OnGoingAway()
		}
		calls = p.deliver(&b, calls[:0])
	}
}

// deliver hands the replies of b to their calls. It uses calls as scratch space.
func (p *Pipe) deliver(b *responseBatch, calls []*Call) []*Call {
	p.mu.Lock()
	for _, r := range b.replies {
		slot := r.tag % maxSlots
		if slot >= uint64(len(p.slots)) {
			continue
		}
		k := p.slots[slot]
		if k == nil || k.tag != r.tag {
			continue // the caller gave up, or this is the response to a ping
		}
		k.head = b.header
		k.reply = r.body
		k.Timeline = p.Timeline()
		p.remove(k)
		calls = append(calls, k)
	}
	p.completed += len(calls)
	if len(b.replies) == 0 { // a receipt for a part of an upload
		p.monitored.m.Progress()
	} else {
		p.monitored.Responded()
	}
	if p.pending > p.pendingNoPings {
		p.monitored.Expect(time.Now())
	}
	p.mu.Unlock()
	for i, k := range calls {
		calls[i] = nil
		k.done <- Replied
	}
	return calls
}

// readHeader passes on the node's state from a header. This happens before the
// responses of the message are delivered, so a caller that has its response sees
// the state from the same message or a later one.
func (p *Pipe) readHeader(b []byte) error {
	var h doozerpb.Header
	if err := proto.Unmarshal(b, &h); err != nil {
		return err
	}
	p.timeline.Store(uint64(TimelineOf(&h)))
	return p.OnHeader(&h)
}

// expireAt makes expire run at t or earlier. The caller holds p.mu.
func (p *Pipe) expireAt(t time.Time) {
	if p.expiresAt.IsZero() || t.Before(p.expiresAt) {
		p.expiresAt = t
		p.expiry.Reset(max(time.Until(t), expireInterval))
	}
}

// expire reports the calls that are late, and fails those whose deadline has passed.
func (p *Pipe) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.expiresAt = time.Time{}
	for _, k := range p.slots {
		switch {
		case k == nil:
		case !k.Deadline.After(now):
			p.remove(k)
			k.Cause = nil
			k.done <- Expired
		case !k.alarmAt.After(now):
			k.alarmAt = k.Deadline
			k.done <- Pending
			fallthrough
		default:
			p.expireAt(k.alarmAt)
		}
	}
}

// Drain stops the pipe from accepting calls and closes it after the last pending
// call.
func (p *Pipe) Drain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closing.Store(true)
	if p.pending == 0 {
		p.closeLocked(ErrDrained)
	}
}

// Close closes the pipe immediately. Its pending calls fail as unsent or broken.
func (p *Pipe) Close(cause error) {
	p.mu.Lock()
	p.closeLocked(cause)
	p.mu.Unlock()
}

// closeLocked is Close with p.mu held. A call is unsent if its chunk was never
// removed from the queue, since the node can't have received it.
func (p *Pipe) closeLocked(cause error) {
	if p.closeErr != nil {
		return
	}
	p.OnClose(cause)
	p.closeErr = cause
	p.closing.Store(true)
	p.out = nil
	for _, k := range p.slots {
		if k == nil {
			continue
		}
		k.Cause = cause
		if k.chunk < p.sentChunks {
			k.done <- Broken
		} else {
			k.done <- Unsent
		}
	}
	p.slots = nil
	p.free = nil
	p.pending = 0
	p.pendingNoPings = 0
	p.expiry.Stop()
	p.monitored.Remove()
	close(p.gone)
	p.wake.Broadcast()
	p.cancel()
}

// ping requests the node's identity, after all queued requests. No call has its tag.
func (p *Pipe) ping() {
	c := requestChunk{buf: buffers.Get(smallBuffer)}
	*c.buf = appendRequest(*c.buf, &Call{Verb: VerbSelf}, pingTag, 0)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out = append(p.out, c)
	p.wake.Signal()
}
