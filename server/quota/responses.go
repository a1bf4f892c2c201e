package quota

import "context"

// SmallResponse is the size in bytes below which a message does not count against
// Limits.ResponseBytes. Such messages never wait, so heartbeats get their responses.
// The number of calls bounds their memory.
const SmallResponse = 4 << 10

// Reservation is the part of an identity's Limits.ResponseBytes that a call holds for
// its next message. A call reserves before it encodes, so a waiting call has no copy
// of its message. A nil Reservation has no limit. Only one goroutine at a time may use
// a Reservation.
type Reservation struct {
	share *Share
	bytes int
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

// Await reserves n bytes, unless n is small or r already has bytes. It waits until the
// identity has room for them, and returns an error if ctx is done first. A message
// larger than the limit waits for all others.
func (r *Reservation) Await(ctx context.Context, n int) error {
	if r == nil || r.bytes > 0 || n < SmallResponse {
		return nil
	}
	h := r.share
	n = min(n, h.of.limits.ResponseBytes)
	if !h.responses.TryAcquire(int64(n)) {
		h.responseWaiters.Add(1)
		defer h.responseWaiters.Add(-1)
		if err := h.responses.Acquire(ctx, int64(n)); err != nil {
			return err
		}
	}
	r.bytes = n
	return nil
}

// Empty reports whether r has no bytes.
func (r *Reservation) Empty() bool { return r == nil || r.bytes == 0 }

// Detach empties r. It moves up to n bytes, the size of the finished message, to the
// result, and releases the rest. The result is nil if r is empty.
func (r *Reservation) Detach(n int) *Reservation {
	if r.Empty() {
		return nil
	}
	kept := &Reservation{share: r.share, bytes: min(n, r.bytes)}
	r.bytes -= kept.bytes
	r.Release()
	return kept
}

// Release returns r's bytes to the identity.
func (r *Reservation) Release() {
	if !r.Empty() {
		r.share.responses.Release(int64(r.bytes))
		r.bytes = 0
	}
}

// Blocks reports whether other calls of the identity wait for room, and records it as
// a refusal. It is safe for concurrent use.
func (r *Reservation) Blocks() bool {
	h := r.share
	if h.responseWaiters.Load() == 0 {
		return false
	}
	h.Refused()
	return true
}
