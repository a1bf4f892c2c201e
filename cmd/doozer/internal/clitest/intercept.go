package clitest

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Intercept calls f with each message that a later verb is about to send, or has just
// received. f may change a response. The stream Do is split into its messages of type
// Request and Response. Calls of f may be concurrent.
func (n *Node) Intercept(f func(message any)) {
	unary := func(ctx context.Context, method string, req, res any, cc *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		f(req)
		defer f(res)
		return next(ctx, method, req, res, cc, opts...)
	}
	stream := func(
		ctx context.Context,
		desc *grpc.StreamDesc,
		cc *grpc.ClientConn,
		method string,
		next grpc.Streamer,
		opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		for _, o := range slices.Backward(opts) { // the last codec has the earlier interceptors
			if o, ok := o.(grpc.ForceCodecV2CallOption); ok && method == doozerpb.Doozer_Do_FullMethodName {
				return next(ctx, desc, cc, method, append(slices.Clone(opts), grpc.ForceCodecV2(doCodec{o.CodecV2, f}))...)
			}
		}
		s, err := next(ctx, desc, cc, method, opts...)
		return interceptedStream{s, f}, err
	}
	n.Options = append(n.Options, client.WithDialOptions(grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)))
}

type interceptedStream struct {
	grpc.ClientStream
	f func(message any)
}

func (s interceptedStream) SendMsg(m any) error {
	s.f(m)
	return s.ClientStream.SendMsg(m)
}

func (s interceptedStream) RecvMsg(m any) error {
	defer s.f(m)
	return s.ClientStream.RecvMsg(m)
}

// doCodec intercepts the stream Do, whose messages the client encodes by hand.
type doCodec struct {
	encoding.CodecV2
	f func(message any)
}

func (c doCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := c.CodecV2.Marshal(v)
	var batch doozerpb.DoRequest
	if err == nil {
		err = proto.Unmarshal(data.Materialize(), &batch)
	}
	for _, req := range batch.Requests {
		c.f(req)
	}
	return data, err
}

func (c doCodec) Unmarshal(data mem.BufferSlice, v any) error {
	var batch doozerpb.DoResponse
	if err := proto.Unmarshal(data.Materialize(), &batch); err != nil {
		return err
	}
	for _, res := range batch.Responses {
		c.f(res)
	}
	b, err := proto.Marshal(&batch)
	if err != nil {
		return err
	}
	return c.CodecV2.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, v)
}

// LimitTxn makes later verbs believe that the node accepts transactions of only that many bytes. A few
// files then need batches.
func (n *Node) LimitTxn(bytes int64) {
	n.Intercept(func(m any) {
		if res, ok := m.(*doozerpb.Response); ok && res.GetRev() != nil {
			res.GetRev().MaxTxnBytes = bytes
		}
	})
}
