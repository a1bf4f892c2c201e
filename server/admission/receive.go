package admission

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// Registrar returns a registrar for the services of s. Each of their calls counts against the
// caller's share, and so does the memory of a request, before it is decoded. Interceptors
// can't do that, because they get a unary request already decoded.
func (ac *Controller) Registrar(s *grpc.Server) reflection.GRPCServer { return registrar{s, ac} }

type registrar struct {
	*grpc.Server
	ac *Controller
}

// RegisterService implements grpc.ServiceRegistrar.
func (r registrar) RegisterService(service *grpc.ServiceDesc, impl any) {
	counted := *service
	counted.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		counted.Methods[i].Handler = r.ac.countUnary(m.Handler)
	}
	counted.Streams = slices.Clone(service.Streams)
	for i, m := range service.Streams {
		counted.Streams[i].Handler = r.ac.countStream(m.Handler)
	}
	r.Server.RegisterService(&counted, impl)
}

func (ac *Controller) countUnary(next grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, receive func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		receiver, err := ac.openReceiver(ctx, receive)
		if err != nil {
			return nil, err
		}
		defer receiver.close()
		return next(srv, ctx, receiver.receive, intercept)
	}
}

func (ac *Controller) countStream(next grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		receiver, err := ac.openReceiver(stream.Context(), stream.RecvMsg)
		if err != nil {
			return err
		}
		defer receiver.close()
		if e := receiver.share.Reserve(quota.Streams, 1); e != nil {
			return wire.Status(e)
		}
		defer receiver.share.Release(quota.Streams, 1)
		return next(srv, countedStream{stream, receiver})
	}
}

// countedStream is a stream that receives through a callReceiver.
type countedStream struct {
	grpc.ServerStream
	receiver *callReceiver
}

// RecvMsg implements grpc.ServerStream.
func (s countedStream) RecvMsg(m any) error { return s.receiver.receive(m) }

// callReceiver receives the requests of one call. A request counts until the call asks for the next
// one, or ends.
type callReceiver struct {
	share *quota.Share
	next  func(any) error

	mu   sync.Mutex // guards hold; a stream may still receive when its handler returns
	hold quota.RequestHold
}

// openReceiver counts a call until the callReceiver is closed. It returns an error if the caller
// has too many calls.
func (ac *Controller) openReceiver(ctx context.Context, next func(any) error) (*callReceiver, error) {
	share := ac.ShareOf(ctx)
	if e := share.Reserve(quota.Calls, 1); e != nil {
		return nil, wire.Status(e)
	}
	return &callReceiver{share: share, next: next, hold: share.NewRequestHold()}, nil
}

func (r *callReceiver) close() {
	r.share.Release(quota.Calls, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hold.Release()
	r.hold = quota.RequestHold{}
}

func (r *callReceiver) resize(n int) *doozerpb.Error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hold.Resize(n)
}

// receive receives the next request into m.
func (r *callReceiver) receive(m any) error {
	r.resize(0)
	request, ok := m.(proto.Message)
	if !ok {
		return r.next(m) // a Do stream counts its requests one by one
	}
	var raw wire.RawMessage
	if err := r.next(&raw); err != nil {
		return err
	}
	defer raw.Free()
	if e := r.resize(len(raw.Bytes())); e != nil {
		return wire.Status(e)
	}
	switch request.(type) {
	case *doozerpb.SetRequest, *doozerpb.TxnRequest: // etcd's writes wait instead, since its clients don't retry
		if e := r.share.CheckWrite(len(raw.Bytes())); e != nil {
			return wire.Status(e)
		}
	}
	size, err := wire.Measure(raw.Bytes(), request)
	if err != nil {
		return wire.Status(wire.Errorf(doozerpb.Code_BAD_REQUEST, "%v", err))
	}
	if e := r.resize(size); e != nil {
		return wire.Status(e)
	}
	if err := wire.Unmarshal(raw.Bytes(), request); err != nil {
		return status.Errorf(codes.Internal, "can't decode the request: %v", err)
	}
	return nil
}
