// Package watches implements streams with many watches for the fake nodes of tests.
package watches

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/format/errcode"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Watch serves one watch.
type Watch = func(*doozerpb.WatchRequest, doozerpb.Doozer_WatchServer) error

// Serve calls watch for each watch of a stream. If watch returns a protocol error,
// only that watch is closed. Any other error closes the stream.
func Serve(stream doozerpb.Doozer_WatchesServer, header func() *doozerpb.Header, watch Watch) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	var mu sync.Mutex // guards stream.Send
	send := func(h *doozerpb.Header, told *doozerpb.WatchesResponse_Told) error {
		mu.Lock()
		defer mu.Unlock()
		return stream.Send(&doozerpb.WatchesResponse{Header: h, Told: []*doozerpb.WatchesResponse_Told{told}})
	}
	var watches sync.WaitGroup
	defer watches.Wait()
	cancels := map[uint64]context.CancelFunc{}
	requests := make(chan *doozerpb.WatchesRequest)
	go func() {
		for {
			m, err := stream.Recv()
			if err != nil {
				cancel(nil)
				return
			}
			select {
			case requests <- m:
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		var m *doozerpb.WatchesRequest
		select {
		case m = <-requests:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		for _, id := range m.GetClose() {
			if cancelWatch := cancels[id]; cancelWatch != nil {
				cancelWatch()
			}
		}
		for _, o := range m.GetOpen() {
			watchCtx, cancelWatch := context.WithCancel(ctx)
			cancels[o.GetId()] = cancelWatch
			watches.Go(func() {
				err := watch(o.GetWatch(), &watchStream{ctx: watchCtx, id: o.GetId(), send: send})
				if e := errcode.Detail(err); e != nil {
					_ = send(header(), &doozerpb.WatchesResponse_Told{Ids: []uint64{o.GetId()}, Error: e})
				} else if err != nil {
					cancel(err)
				}
			})
		}
	}
}

// watchStream is the stream of a single watch.
type watchStream struct {
	grpc.ServerStream
	ctx  context.Context
	id   uint64
	send func(*doozerpb.Header, *doozerpb.WatchesResponse_Told) error
}

func (w *watchStream) Context() context.Context { return w.ctx }

func (w *watchStream) Send(m *doozerpb.WatchResponse) error {
	if w.ctx.Err() != nil {
		return nil
	}
	return w.send(m.GetHeader(), &doozerpb.WatchesResponse_Told{
		Ids:        []uint64{w.id},
		Kind:       m.GetKind(),
		Rev:        m.GetRev(),
		Events:     m.GetEvents(),
		ProgressMs: m.GetProgressMs(),
	})
}
