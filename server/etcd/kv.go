package etcd

import (
	"context"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/quota"
)

// Range implements the KV service. Like Put and DeleteRange, it is a transaction with one
// operation.
func (s *Server) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	res, err := s.executeOp(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
	return res.GetResponseRange(), err
}

// RangeStream implements the KV service.
func (s *Server) RangeStream(r *pb.RangeRequest, out pb.KV_RangeStreamServer) error {
	ctx := out.Context()
	room := quota.ReservationOf(ctx)
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	all, err := s.executeTxn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{get}}, true)
	if err != nil {
		return err
	}
	keys := room.ToGrant(nil) // covers the keys until the last part has been read
	defer keys.Release()
	send := func(part *pb.RangeResponse) error {
		keys.Retain()
		room.UseGrant(keys)
		return out.Send(&pb.RangeStreamResponse{RangeResponse: part})
	}
	res := all.Responses[0].GetResponseRange()
	for n := partsInFirstMessage(res.Kvs); n < len(res.Kvs); n = partsInFirstMessage(res.Kvs) {
		if err := send(&pb.RangeResponse{Kvs: res.Kvs[:n]}); err != nil {
			return err
		}
		res.Kvs = res.Kvs[n:]
	}
	return send(res)
}

// partsInFirstMessage returns how many of the parts fit into one message, but at least one. The
// parts are the keys or events of a response that is split into several messages.
func partsInFirstMessage[M proto.Message](parts []M) int {
	size := 0
	for i, m := range parts {
		size += proto.Size(m)
		if size >= maxRequest && i > 0 {
			return i
		}
	}
	return len(parts)
}

// Put implements the KV service.
func (s *Server) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	res, err := s.executeOp(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}})
	return res.GetResponsePut(), err
}

// DeleteRange implements the KV service.
func (s *Server) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	res, err := s.executeOp(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}})
	return res.GetResponseDeleteRange(), err
}

func (s *Server) executeOp(ctx context.Context, op *pb.RequestOp) (*pb.ResponseOp, error) {
	res, err := s.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}})
	if err != nil {
		return nil, err
	}
	return res.Responses[0], nil
}

// Compact implements the KV service. It frees nothing, and only makes older revisions
// unavailable at the etcd ports.
func (s *Server) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	rev, err := s.transact(ctx, linearizable, func(a *attempt) error {
		oldest, err := a.compactedRev()
		switch {
		case err != nil:
			return err
		case a.permit.CheckWriteAll(allKeys) != nil:
			return denied(a.permit.CheckWriteAll(allKeys))
		case r.Revision > a.rev:
			return rpctypes.ErrGRPCFutureRev
		case r.Revision <= oldest:
			return rpctypes.ErrGRPCCompacted
		}
		a.ops = append(a.ops, client.SetOp(etcdfile.Compacted, strconv.AppendInt(nil, r.Revision, 10)))
		return nil
	})
	return &pb.CompactionResponse{Header: s.header(rev)}, err
}
