package watch

import (
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc"
)

// Stepper is a Watch or Watches call without goroutines. Its caller decides when
// messages are sent. A watch that catches up does so in a single step.
type Stepper struct{ set *watchSet }

// NewStepper returns a Stepper for a Watches call. Deliver sends to stream.
func (h *Hub) NewStepper(stream grpc.ServerStream) *Stepper {
	ws := h.newSet(stream, access.OpenCaller(""))
	ws.manual = true
	return &Stepper{ws}
}

// NewSingleStepper is NewStepper for a Watch call. It starts the watch at this node's current
// rev, without asking a majority even if the request is not local, and sends the
// first messages.
func (h *Hub) NewSingleStepper(stream grpc.ServerStream, req *doozerpb.WatchRequest) (*Stepper, *doozerpb.Error) {
	s := h.NewStepper(stream)
	s.set.single = true
	s.Open(1, req)
	if e := s.set.err; e != nil {
		s.Close()
		return nil, e
	}
	return s, nil
}

// Open opens a watch, like NewSingleStepper.
func (s *Stepper) Open(id uint64, req *doozerpb.WatchRequest) {
	if w := s.set.accept(&doozerpb.WatchesRequest_Open{Id: id, Watch: req}); w != nil {
		s.set.start([]*watcher{w})
	}
}

// Waiting reports whether Deliver has work.
func (s *Stepper) Waiting() bool { return len(s.set.wake) > 0 }

// Lagging reports whether a queue has overflowed. The next events then come from
// the store's history, which may omit some changes of volatile files.
func (s *Stepper) Lagging() bool {
	for _, w := range s.set.open {
		w.sub.mu.Lock()
		lagging := w.sub.lagging
		w.sub.mu.Unlock()
		if lagging {
			return true
		}
	}
	return false
}

// Deliver sends the queued events. If now is not zero, it also sends the progress
// marks that are due. It returns an error if the call has failed.
func (s *Stepper) Deliver(now time.Time) *doozerpb.Error {
	select {
	case <-s.set.wake:
	default:
	}
	if err := s.set.deliver(now); err != nil {
		return wire.Errorf(doozerpb.Code_INTERNAL, "%v", err)
	}
	return s.set.err
}

// CloseWatch closes one watch, and Close ends the call.
func (s *Stepper) CloseWatch(id uint64) { s.set.closeWatch(id, nil) }

func (s *Stepper) Close() { s.set.close() }
