package quota

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/doozer-store/doozer/internal/transfer"
)

// SmallResponse is the size in bytes below which a message does not count against
// Limits.ResponseBytes. Such messages never wait, so heartbeats get their responses.
// The number of calls bounds their memory.
const SmallResponse = 4 << 10

// budget is a resource for which calls wait in order of arrival. That of an identity is a
// part of the node's, so one identity can't fill the queue for the node's.
type budget struct {
	own     *semaphore.Weighted
	node    *budget // nil for the node's
	waiters atomic.Int64
}

func newBudget(size int, node *budget) *budget {
	return &budget{own: semaphore.NewWeighted(int64(size)), node: node}
}

// try takes n if that needs no wait.
func (b *budget) try(n int) bool {
	if b == nil {
		return true
	}
	if !b.own.TryAcquire(int64(n)) {
		return false
	}
	if !b.node.try(n) {
		b.own.Release(int64(n))
		return false
	}
	return true
}

// take waits for n.
func (b *budget) take(ctx context.Context, n int) error {
	if b == nil {
		return nil
	}
	if !b.own.TryAcquire(int64(n)) {
		b.waiters.Add(1)
		err := b.own.Acquire(ctx, int64(n))
		b.waiters.Add(-1)
		if err != nil {
			return err
		}
	}
	err := b.node.take(ctx, n)
	if err != nil {
		b.own.Release(int64(n))
	}
	return err
}

func (b *budget) release(n int) {
	for ; b != nil; b = b.node {
		b.own.Release(int64(n))
	}
}

// awaited reports whether a call waits for what the users of b hold.
func (b *budget) awaited() bool { return b != nil && (b.waiters.Load() > 0 || b.node.awaited()) }

// identityTurns returns the number of long reads that one identity may compute at once. More
// would not finish sooner, but writes would queue behind them for a processor.
func identityTurns() int { return max(2, runtime.GOMAXPROCS(0)) }

// InTurn calls compute, a part of a long read, when the node has a processor for it. compute
// must not wait for a client. InTurn returns an error if ctx is done first.
func (h *Share) InTurn(ctx context.Context, compute func()) error {
	if h != nil {
		if err := h.turns.take(ctx, 1); err != nil {
			return err
		}
		defer h.turns.release(1)
	}
	compute()
	return nil
}

// Reservation is the part of Limits.ResponseBytes that a call holds for its next message.
// A call reserves before it encodes, so a waiting call has no copy of its message. A call that
// has a part never waits for more, because all calls might then wait for each other.
//
// A nil Reservation has no limit. Only one goroutine at a time may use a Reservation.
type Reservation struct {
	share  *Share
	bytes  int
	grant  *Grant // covers the message instead of bytes; may be nil
	wanted int    // by the last call of Try that failed
}

// NewReservation returns an empty Reservation, or nil if h is nil.
func (h *Share) NewReservation() *Reservation {
	if h == nil {
		return nil
	}
	return &Reservation{share: h}
}

type reservationKey struct{}

// WithReservation returns a context for a call that sends its messages with r.
func WithReservation(ctx context.Context, r *Reservation) context.Context {
	return context.WithValue(ctx, reservationKey{}, r)
}

// ReservationOf returns the Reservation of a call, or nil.
func ReservationOf(ctx context.Context) *Reservation {
	r, _ := ctx.Value(reservationKey{}).(*Reservation)
	return r
}

// Await reserves n bytes, unless n is small or r is not empty. It waits until the
// identity and the node have room for them, and returns an error if ctx is done first. A
// message larger than the limit of an identity reserves that limit.
func (r *Reservation) Await(ctx context.Context, n int) error {
	if n < SmallResponse || r == nil || !r.Empty() {
		return nil
	}
	n = min(n, r.share.of.limits.ResponseBytes)
	if err := r.share.responses.take(ctx, n); err != nil {
		return err
	}
	r.bytes = n
	return nil
}

// Try raises r to n bytes if that needs no wait, and reports whether r has them. It is for a
// caller that learns the size of a message only by reading. If Try fails, the caller must drop
// what it has read, call AwaitRetry, and read again.
func (r *Reservation) Try(n int) bool {
	if n < SmallResponse || r == nil {
		return true
	}
	n = min(n, r.share.of.limits.ResponseBytes)
	if n > r.bytes && !r.share.responses.try(n-r.bytes) {
		r.wanted = n
		return false
	}
	r.bytes = max(r.bytes, n)
	return true
}

// AwaitRetry empties r, and waits for what Try could not reserve, times factor.
func (r *Reservation) AwaitRetry(ctx context.Context, factor int) error {
	r.Release()
	return r.Await(ctx, r.wanted*factor)
}

// Fill calls read in the caller's turn, until it returns true. read returns false if it has
// called Try in vain.
func (r *Reservation) Fill(ctx context.Context, read func() bool) error {
	if r == nil {
		read()
		return nil
	}
	for {
		done := false
		if err := r.share.InTurn(ctx, func() { done = read() }); err != nil || done {
			return err
		}
		if err := r.AwaitRetry(ctx, 1); err != nil {
			return err
		}
	}
}

// Empty reports whether r covers no message.
func (r *Reservation) Empty() bool { return r == nil || r.bytes == 0 && r.grant == nil }

// Detach empties r. It moves its Grant and up to n bytes, the size of the finished message, to
// the result, and releases the rest. The result is nil if r is empty.
func (r *Reservation) Detach(n int) *Reservation {
	if r.Empty() {
		return nil
	}
	kept := &Reservation{share: r.share, bytes: min(n, r.bytes), grant: r.grant}
	r.bytes -= kept.bytes
	r.grant = nil
	r.Release()
	return kept
}

// Release empties r.
func (r *Reservation) Release() {
	if r.Empty() {
		return
	}
	r.share.responses.release(r.bytes)
	r.grant.Release()
	r.bytes = 0
	r.grant = nil
}

// Blocks reports whether other calls wait for the room that r holds, and records it as a
// refusal.
func (r *Reservation) Blocks() bool {
	blocks := r.share.responses.awaited() || r.grant != nil && r.grant.room.share.responses.awaited()
	if blocks {
		r.share.Refused()
	}
	return blocks
}

// Grant is memory that several messages share, possibly of different calls. It counts once,
// until its last holder has released it. A nil Grant stands for memory that is too small to
// count. Its methods are safe for concurrent use.
type Grant struct {
	room    Reservation
	holders atomic.Int64
	onFree  func()
}

// Share moves the bytes of r to a Grant, which the caller holds. It returns nil if r has none.
// onFree, if not nil, is called when the Grant has no more holders.
func (r *Reservation) Share(onFree func()) *Grant {
	if r == nil || r.bytes == 0 {
		return nil
	}
	g := &Grant{room: Reservation{share: r.share, bytes: r.bytes}, onFree: onFree}
	g.holders.Store(1)
	r.bytes = 0
	return g
}

// Hold adds a holder. It returns false if the last holder has already released g.
func (g *Grant) Hold() bool {
	if g == nil {
		return true
	}
	for {
		n := g.holders.Load()
		if n == 0 {
			return false
		}
		if g.holders.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release removes a holder.
func (g *Grant) Release() {
	if g == nil || g.holders.Add(-1) > 0 {
		return
	}
	g.room.share.responses.release(g.room.bytes)
	if g.onFree != nil {
		g.onFree()
	}
}

// Use empties r, and makes g cover its next message. r takes the caller's place as a holder.
func (r *Reservation) Use(g *Grant) {
	if r == nil {
		g.Release()
		return
	}
	r.Release()
	r.grant = g
}

// WriteJSON calls write, which converts the message of r to JSON and writes it to client. It
// guards client meanwhile, and empties r. A large message is converted in turns, as for InTurn.
// client may be nil.
func (r *Reservation) WriteJSON(client *transfer.Response, write func() error) error {
	defer r.Release()
	if r.Empty() || client == nil {
		return write()
	}
	defer r.Guard(client)()
	turns := r.share.jsonTurns
	take := func() { _ = turns.take(context.Background(), 1) } // no turn waits for a client
	client.Pause = func() func() {
		turns.release(1)
		return take
	}
	take()
	defer func() {
		client.Pause = nil
		turns.release(1)
	}()
	return write()
}

// Reader is the client of a call. Its methods are safe for concurrent use.
type Reader interface {
	// Stalled reports whether the client has read nothing for d.
	Stalled(d time.Duration) bool
	// Abort ends the call, so that its messages are dropped.
	Abort()
}

// Guard aborts client, which has to read the message of r, if it has been stalled for
// Limits.ResponseStall while other calls wait for that room. Many programs share the room, and
// one of them must not block the others forever. The caller must call stop before it changes r.
func (r *Reservation) Guard(client Reader) (stop func()) {
	if r.Empty() {
		return func() {}
	}
	stall := r.share.of.limits.ResponseStall
	var mu sync.Mutex // guards timer, which is nil after stop
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(stall, func() {
		mu.Lock()
		blocks := timer != nil && client.Stalled(stall) && r.Blocks()
		if timer != nil {
			timer.Reset(stall / 5)
		}
		mu.Unlock()
		if blocks {
			client.Abort() // may call stop
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
