package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/server/wire"
)

// Stepper is a Server for the deterministic simulation (test/sim). It runs the same functions, but
// without a listener, goroutines or timers. Its caller decides when a message arrives and when
// responses are sent. It doesn't support requests that wait for a future rev, because they need a
// timer.
type Stepper struct{ s *Server }

// NewStepper returns a Stepper with the clock now. cfg needs a Machine and
// Consensus. Several Steppers can share the Metrics.
func NewStepper(cfg Config, now func() time.Time) *Stepper { return &Stepper{newServer(cfg, now)} }

// QueuedWatchBytes returns the number of bytes in the queues of all watches.
func (st *Stepper) QueuedWatchBytes() (watchBytes int64) { return st.s.hub.Queued() }

// DoStepper is a Do stream of a Stepper.
type DoStepper struct {
	d  *doStream
	in doReceiver
}

// Do opens a stream for who. DoStepper.Send calls send with every encoded
// DoResponse. send may keep the message.
func (st *Stepper) Do(who access.Caller, send func(message []byte)) *DoStepper {
	d := st.s.newDoStream(manualStream{send: send}, who)
	return &DoStepper{d: d, in: doReceiver{d: d}}
}

// errNoRoom is returned where a Server would wait until responses have been sent.
var errNoRoom = errors.New("server: too many requests are in flight on a DoStepper")

// Receive processes an encoded DoRequest. After an error, the stream can't be used.
func (ds *DoStepper) Receive(message []byte) error {
	if ds.d.requests >= ds.d.s.limits.StreamRequests {
		return errNoRoom
	}
	return ds.in.process(message)
}

// Waiting reports whether Send has work.
func (ds *DoStepper) Waiting() bool { return len(ds.d.wake) > 0 }

// Send sends all responses that are ready.
func (ds *DoStepper) Send() error {
	select {
	case <-ds.d.wake:
	default:
	}
	responses, groups := ds.d.popWork(nil)
	return ds.d.write(responses, groups)
}

// Close closes the stream and drops pending responses.
func (ds *DoStepper) Close() { ds.d.close() }

// Watch starts a Watch call. It calls send with every encoded WatchResponse, and
// send may keep the message.
func (st *Stepper) Watch(req *doozerpb.WatchRequest, send func(message []byte)) (*watch.Stepper, *doozerpb.Error) {
	if e := st.s.unavailable(); e != nil {
		return nil, e
	}
	return st.s.hub.NewSingleStepper(manualStream{send: send}, req)
}

// Watches starts a Watches call. It calls send with every encoded WatchesResponse,
// and send may keep the message.
func (st *Stepper) Watches(send func(message []byte)) *watch.Stepper {
	return st.s.hub.NewStepper(manualStream{send: send})
}

// manualStream is the stream of a DoStepper or watch.Stepper.
type manualStream struct {
	grpc.ServerStream
	send func([]byte)
}

// Context implements grpc.ServerStream.
func (manualStream) Context() context.Context { return context.Background() }

// SendMsg implements grpc.ServerStream.
func (ms manualStream) SendMsg(m any) error {
	parts := m.(*wire.EncodedMessage).Parts
	ms.send(parts.Materialize())
	parts.Free()
	return nil
}
