package quota

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/transfer"
)

// WriteJSON calls write, which converts the message of r to JSON and writes it to client. It aborts
// client if that stalls meanwhile (see AbortIfStalled), and empties r. A large message is converted
// in turns, as for InTurn. client may be nil.
func (r *Reservation) WriteJSON(client *transfer.Response, write func() error) error {
	defer r.Release()
	if r.Empty() || client == nil {
		return write()
	}
	defer r.AbortIfStalled(client)()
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

// ResponseReader is the client of a call. Its methods are safe for concurrent use.
type ResponseReader interface {
	// Stalled reports whether the client has read nothing for d.
	Stalled(d time.Duration) bool
	// Abort ends the call, so that its messages are dropped.
	Abort()
}

// AbortIfStalled aborts client, which has to read the message of r, if it has been stalled for
// Limits.ResponseStall while other calls wait for that room. Many programs share the room, and
// one of them must not block the others forever. The caller must call stop before it changes r.
func (r *Reservation) AbortIfStalled(client ResponseReader) (stop func()) {
	if r.Empty() {
		return func() {}
	}
	stall := r.share.all.limits.ResponseStall
	var mu sync.Mutex // guards timer, which is nil after stop
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(stall, func() {
		mu.Lock()
		blocks := timer != nil && client.Stalled(stall) && r.BlocksOthers()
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
