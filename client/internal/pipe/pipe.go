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

	"github.com/doozer-store/doozer/internal/sleep"
	"github.com/doozer-store/doozer/internal/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Reasons for closing a pipe, other than an error of its stream.
var (
	ErrSilent  = errors.New("it stopped responding")
	ErrDrained = errors.New("calls moved to another node")
	// errFull and errSuperseded fail a call. They don't close a pipe.
	errFull       = fmt.Errorf("%d calls are in flight", maxCalls)
	errSuperseded = errors.New("it is no longer the leader and has not responded")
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
	monitored *Stream
	// OnHeader is called with the header of each message before the responses of
	// that message are delivered. If it returns an error, the pipe closes.
	OnHeader func(*doozerpb.Header) error
	// OnClose is called with mu held, before any call or Usable shows that the pipe
	// closes. So it can discard the connection before a new pipe uses it.
	OnClose func(error)
	// OnDown is called after the pipe has closed, or the node has announced its
	// shutdown.
	OnDown func()

	// gone is closed when the pipe has closed.
	gone chan struct{}

	// Fields of the latest header.
	NodeID, Leader, Timeline, Age atomic.Uint64
	// GoingAway: the node announced its shutdown. closing: the pipe accepts no new
	// calls, and closes after the last one. It is set with mu held.
	GoingAway, closing atomic.Bool

	mu sync.Mutex
	// wake wakes send. No other goroutine waits for it.
	wake sync.Cond
	// out is the queue of chunks to send. sentChunks counts the chunks that send
	// has removed from it.
	out        []chunk
	sentChunks uint64
	// slots holds the pending calls. The low bits of a tag are the call's slot. The
	// other bits make the tag unique, so that a late response can't reach another
	// call.
	slots   []*Call
	free    []uint32
	serial  uint64
	pending int
	bytes   int
	// completed counts the responses since send last removed a chunk.
	completed int
	// waiting counts the callers that wait for a slot. room holds a token when a
	// slot may be free.
	waiting int
	room    chan struct{}
	// expiry runs expire at expiresAt, so that calls need no timers. expiresAt is zero
	// if it is stopped.
	expiry    *time.Timer
	expiresAt time.Time
	// dead is the reason that the pipe closed, or nil while it is open.
	dead error
}

// chunk is an encoded DoRequest that can still grow.
type chunk struct {
	buf   *[]byte
	calls int
}

// Open opens a stream on conn. ctx limits only the opening, and life the pipe. The
// caller sets OnHeader, OnClose and OnDown, and then calls Run.
func Open(ctx, life context.Context, conn *grpc.ClientConn) (*Pipe, error) {
	life, cancel := context.WithCancel(life)
	stop := context.AfterFunc(ctx, cancel)
	desc := &grpc.StreamDesc{StreamName: "Do", ServerStreams: true, ClientStreams: true}
	life = metadata.AppendToOutgoingContext(life, doozerpb.CanWaitHeader, "1", transfer.ReceiptsHeader, "1")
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
		gone: make(chan struct{}), room: make(chan struct{}, 1),
	}
	p.expiry = time.AfterFunc(math.MaxInt64, p.expire)
	p.wake.L = &p.mu
	return p
}

// Run starts the pipe's goroutines and adds them to wg. m monitors the pipe.
func (p *Pipe) Run(wg *sync.WaitGroup, m *Monitor) {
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

// Busy reports whether calls are pending.
func (p *Pipe) Busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending > 0
}

// RoundTrip makes one attempt of k. It queues the request and waits for the
// response, k's deadline or the end of ctx. When it returns, k is no longer
// registered with the pipe.
func (p *Pipe) RoundTrip(ctx context.Context, k *Call, now time.Time) Outcome {
	if out := p.enqueue(ctx, k, now); out != Replied {
		return out
	}
	if cancel := ctx.Done(); cancel != nil {
		select {
		case <-k.done:
			return k.outcome
		case <-cancel:
		}
		p.mu.Lock()
		mine := p.remove(k)
		p.mu.Unlock()
		if mine {
			return Canceled
		}
	}
	// Either another goroutine has removed k and is about to signal, or ctx can't
	// be canceled. expire enforces the deadline.
	<-k.done
	return k.outcome
}

// enqueue registers k and adds its request to the queue. It waits while the limit
// maxCalls or maxBytes is reached. It returns Replied if k is registered. The
// request counts as sent once send has removed its chunk from the queue.
func (p *Pipe) enqueue(ctx context.Context, k *Call, now time.Time) Outcome {
	if k.done == nil {
		k.done = make(chan struct{}, 1)
	}
	k.size = k.Length() + writeIDBound
	p.mu.Lock()
	for p.Usable() && (p.pending >= maxCalls || p.pending > 0 && p.bytes+k.size > maxBytes) {
		if out := p.waitRoom(ctx, k); out != Replied {
			return out
		}
		now = time.Now()
	}
	if !p.Usable() {
		k.Cause = p.dead
		p.mu.Unlock()
		return Unsent
	}
	p.add(k, now)
	n := len(p.out)
	if n == 0 || p.out[n-1].calls >= batchCalls || len(*p.out[n-1].buf)+k.size > batchBytes {
		p.out = append(p.out, chunk{buf: buffers.Get(k.size)})
		n++
	}
	c := &p.out[n-1]
	*c.buf = appendRequest(*c.buf, k, k.tag, k.timeout(now))
	c.calls++
	k.chunk = p.sentChunks + uint64(n-1)
	if p.waiting > 0 && p.pending < maxCalls {
		sleep.Wake(p.room)
	}
	p.mu.Unlock()
	p.wake.Signal()
	return Replied
}

// waitRoom releases p.mu and waits until a call completes. When it returns
// Replied, p.mu is held again; otherwise it is not.
func (p *Pipe) waitRoom(ctx context.Context, k *Call) Outcome {
	p.waiting++
	p.mu.Unlock()
	left := time.NewTimer(time.Until(k.Deadline))
	defer left.Stop()
	out := Replied
	select {
	case <-p.room:
	case <-p.gone:
	case <-ctx.Done():
		out = NotQueued
	case <-left.C:
		out = NotQueued
	}
	p.mu.Lock()
	p.waiting--
	if out != Replied {
		k.Cause = errFull
		if p.waiting > 0 {
			sleep.Wake(p.room) // pass on the token that this caller may have missed
		}
		p.mu.Unlock()
	}
	return out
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
	k.tag = p.serial*maxCalls | uint64(slot)
	p.slots[slot] = k
	p.monitored.Expect(k.Due(now))
	p.expireAt(k.Deadline)
	p.pending++
	p.bytes += k.size
}

// remove unregisters k and reports whether it was registered. The caller holds
// p.mu. A goroutine that removes another goroutine's call must signal on done.
func (p *Pipe) remove(k *Call) bool {
	slot := k.tag % maxCalls
	if slot >= uint64(len(p.slots)) || p.slots[slot] != k {
		return false
	}
	p.slots[slot] = nil
	p.free = append(p.free, uint32(slot))
	p.pending--
	p.bytes -= k.size
	if p.waiting > 0 {
		sleep.Wake(p.room)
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
		for len(p.out) == 0 && p.dead == nil {
			p.wake.Wait()
		}
		p.gather()
		if p.dead != nil {
			p.mu.Unlock()
			return
		}
		c := p.out[0]
		n := copy(p.out, p.out[1:])
		p.out[n] = chunk{}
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
	var b batch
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
		if b.goingAway && !p.GoingAway.Swap(true) {
			p.OnDown()
		}
		calls = p.deliver(&b, calls[:0])
	}
}

// deliver hands the replies of b to their calls. It uses calls as scratch space.
func (p *Pipe) deliver(b *batch, calls []*Call) []*Call {
	p.mu.Lock()
	for _, r := range b.replies {
		slot := r.tag % maxCalls
		if slot >= uint64(len(p.slots)) {
			continue
		}
		k := p.slots[slot]
		if k == nil || k.tag != r.tag {
			continue // the caller gave up, or this is the response to a ping
		}
		k.outcome = Replied
		k.head = b.header
		k.reply = r.body
		k.Timeline = Timeline(p.Timeline.Load())
		p.remove(k)
		calls = append(calls, k)
	}
	p.completed += len(calls)
	if len(b.replies) == 0 { // a receipt for a part of an upload
		p.monitored.m.Progress()
	} else {
		p.monitored.Responded()
	}
	if p.pending > 0 {
		p.monitored.Expect(time.Now())
	}
	p.mu.Unlock()
	for i, k := range calls {
		calls[i] = nil
		k.done <- struct{}{}
	}
	return calls
}

// readHeader stores the node's state from a header. This happens before the
// responses of the message are delivered, so a caller that has its response sees
// the state from the same message or a later one.
func (p *Pipe) readHeader(b []byte) error {
	var h doozerpb.Header
	if err := proto.Unmarshal(b, &h); err != nil {
		return err
	}
	p.NodeID.Store(h.GetNode())
	p.Timeline.Store(uint64(TimelineOf(&h)))
	p.Age.Store(AgeOf(&h))
	return p.OnHeader(&h)
}

// AgeOf returns the milliseconds for which the sender of h has lacked a majority. The age of
// its data doesn't count, because that also grows with the distance to the other nodes.
func AgeOf(h *doozerpb.Header) uint64 { return h.GetAgeMs() - min(h.GetExtraAgeMs(), h.GetAgeMs()) }

// Supersede fails the pending calls that need a leader, so that their callers send
// them to the new one.
func (p *Pipe) Supersede() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range p.slots {
		if k != nil && !k.Local {
			p.fail(k, Broken, errSuperseded)
		}
	}
}

// expireAt makes expire run at t or earlier. The caller holds p.mu.
func (p *Pipe) expireAt(t time.Time) {
	if p.expiresAt.IsZero() || t.Before(p.expiresAt) {
		p.expiresAt = t
		p.expiry.Reset(max(time.Until(t), expireInterval))
	}
}

// expire fails the calls whose deadline has passed.
func (p *Pipe) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.expiresAt = time.Time{}
	for _, k := range p.slots {
		if k != nil && k.Deadline.After(now) {
			p.expireAt(k.Deadline)
		} else if k != nil {
			p.fail(k, Expired, nil)
		}
	}
}

// fail completes a pending call that got no response. The caller holds p.mu.
func (p *Pipe) fail(k *Call, out Outcome, cause error) {
	p.remove(k)
	k.outcome, k.Cause = out, cause
	k.done <- struct{}{}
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
	if p.dead != nil {
		return
	}
	p.OnClose(cause)
	p.dead = cause
	p.closing.Store(true)
	p.out = nil
	for _, k := range p.slots {
		if k == nil {
			continue
		}
		k.Cause = cause
		k.outcome = Unsent
		if k.chunk < p.sentChunks {
			k.outcome = Broken
		}
		k.done <- struct{}{}
	}
	p.slots = nil
	p.free = nil
	p.pending = 0
	p.expiry.Stop()
	p.monitored.Remove()
	close(p.gone)
	p.wake.Broadcast()
	p.cancel()
	p.OnDown()
}

// ping requests the node's identity, after all queued requests. No call has its tag.
func (p *Pipe) ping() {
	c := chunk{buf: buffers.Get(smallBuffer)}
	*c.buf = appendRequest(*c.buf, &Call{Verb: VerbSelf}, pingTag, 0)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out = append(p.out, c)
	p.wake.Signal()
}
