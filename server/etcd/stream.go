package etcd

import (
	"context"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/server/quota"
)

// stream is the sending side of a call that streams in both directions. Any goroutine may
// use it.
type stream[Res any] struct {
	ctx  context.Context
	fail context.CancelCauseFunc // ends the call with an error
	out  chan queuedResponse[Res]
}

// queuedResponse is a response on its way to the handler's goroutine. If res is nil, nothing is
// sent.
type queuedResponse[Res any] struct {
	res   *Res
	grant *quota.Grant // covers the memory of res; may be nil
}

// send sends res, unless the call has ended. It ends the call if the client doesn't read.
func (st *stream[Res]) send(res *Res) { st.sendWith(res, nil) }

// awaitIdle waits until the previous response has been passed to the connection.
func (st *stream[Res]) awaitIdle() { st.sendWith(nil, nil) }

// sendWith is like send, for a response whose memory the caller's grant covers.
func (st *stream[Res]) sendWith(res *Res, grant *quota.Grant) {
	stalled := time.NewTimer(sendTimeout)
	defer stalled.Stop()
	if st.ctx.Err() != nil {
		return // an earlier message may be lost
	}
	grant.Retain()
	select {
	case st.out <- queuedResponse[Res]{res, grant}:
		return
	case <-stalled.C:
		st.fail(rpctypes.ErrGRPCTimeout)
	case <-st.ctx.Done():
	}
	grant.Release()
}

// serveBidi runs serve for a call, and sends its responses. requests is closed when the client has
// no more of them, or the call ends. serveBidi returns when serve does, or when the call fails. It
// can't wait for its goroutines, because a blocked Recv returns only after the handler has.
// Server.Stop waits for them. When the server stops, serve has the time grace for its last
// responses.
func serveBidi[Req, Res any](s *Server, call grpc.BidiStreamingServer[Req, Res], grace time.Duration, serve func(*stream[Res], <-chan *Req)) error {
	st := &stream[Res]{out: make(chan queuedResponse[Res])}
	// Hide the call's reservation of memory from serve: only this goroutine may use it.
	st.ctx, st.fail = context.WithCancelCause(quota.WithReservation(call.Context(), nil))
	defer st.fail(nil)
	requests := make(chan *Req)
	s.wg.Go(func() {
		defer close(requests)
		for st.ctx.Err() == nil {
			r, err := call.Recv()
			if err != nil {
				if err != io.EOF {
					st.fail(err)
				}
				return
			}
			select {
			case requests <- r:
			case <-st.ctx.Done():
			}
		}
	})
	done := make(chan struct{})
	s.wg.Go(func() {
		defer close(done)
		serve(st, requests)
	})
	stopping := s.serving.Done()
	var check, stopped <-chan time.Time
	if requiresLeader(st.ctx) {
		check = time.Tick(time.Second)
	}
	for {
		select {
		case o := <-st.out:
			if o.res == nil {
				continue
			}
			quota.ReservationOf(call.Context()).UseGrant(o.grant)
			if err := call.Send(o.res); err != nil {
				return err
			}
		case <-check:
			if s.lacksLeader() {
				return rpctypes.ErrGRPCNoLeader
			}
		case <-stopping:
			stopping = nil
			stopped = time.After(grace)
		case <-stopped:
			return rpctypes.ErrGRPCStopped
		case <-st.ctx.Done():
			return context.Cause(st.ctx)
		case <-done:
			return context.Cause(st.ctx)
		}
	}
}
