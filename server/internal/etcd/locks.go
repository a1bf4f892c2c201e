package etcd

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/server/quota"
)

// The Lock and Election services do for a client what etcd's Go package concurrency does.
// Each candidate puts the key NAME/LEASE, and the oldest key wins.

// Their messages are not in etcd's API module. These structs have the same encodings.
type (
	nameRequest struct {
		message
		Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
		Lease int64  `protobuf:"varint,2,opt,name=lease,proto3"`
		Value []byte `protobuf:"bytes,3,opt,name=value,proto3"`
	}
	unlockRequest struct {
		message
		Key []byte `protobuf:"bytes,1,opt,name=key,proto3"`
	}
	leaderRequest struct {
		message
		Leader *leaderKey `protobuf:"bytes,1,opt,name=leader,proto3"`
		Value  []byte     `protobuf:"bytes,2,opt,name=value,proto3"`
	}
	leaderKey struct {
		message
		Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
		Key   []byte `protobuf:"bytes,2,opt,name=key,proto3"`
		Rev   int64  `protobuf:"varint,3,opt,name=rev,proto3"`
		Lease int64  `protobuf:"varint,4,opt,name=lease,proto3"`
	}
	lockResponse struct { // without Key, also the response of Unlock, Proclaim and Resign
		message
		Header *pb.ResponseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
		Key    []byte             `protobuf:"bytes,2,opt,name=key,proto3"`
	}
	campaignResponse struct {
		message
		Header *pb.ResponseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
		Leader *leaderKey         `protobuf:"bytes,2,opt,name=leader,proto3"`
	}
	leaderResponse struct {
		message
		Header *pb.ResponseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
		Kv     *mvccpb.KeyValue   `protobuf:"bytes,2,opt,name=kv,proto3"`
	}
)

// message makes a struct a protoadapt.MessageV1. Its methods are never called.
type message struct{}

func (message) Reset()         {}
func (message) String() string { return "" }
func (message) ProtoMessage()  {}

var lockService = grpc.ServiceDesc{
	ServiceName: "v3lockpb.Lock",
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{
		unaryMethod("Lock", (*Server).lock),
		unaryMethod("Unlock", (*Server).unlock),
	},
}

var electionService = grpc.ServiceDesc{
	ServiceName: "v3electionpb.Election",
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{
		unaryMethod("Campaign", (*Server).campaign),
		unaryMethod("Proclaim", (*Server).proclaim),
		unaryMethod("Leader", (*Server).leader),
		unaryMethod("Resign", (*Server).resign),
	},
	Streams: []grpc.StreamDesc{{StreamName: "Observe", ServerStreams: true, Handler: observe}},
}

// waitingMethods have no time limit.
var waitingMethods = []string{"/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"}

func unaryMethod[Req any, Res protoadapt.MessageV1](name string, f func(*Server, context.Context, *Req) (Res, error)) grpc.MethodDesc {
	handler := func(s any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		r := new(Req)
		if err := decode(protoadapt.MessageV2Of(any(r).(protoadapt.MessageV1))); err != nil {
			return nil, err
		}
		run := func(ctx context.Context, _ any) (any, error) {
			res, err := f(s.(*Server), ctx, r)
			return protoadapt.MessageV2Of(res), err
		}
		if intercept != nil {
			method, _ := grpc.Method(ctx)
			return intercept(ctx, r, &grpc.UnaryServerInfo{FullMethod: method}, run)
		}
		return run(ctx, r)
	}
	return grpc.MethodDesc{MethodName: name, Handler: handler}
}

func (s *Server) lock(ctx context.Context, r *nameRequest) (*lockResponse, error) {
	won, err := s.campaign(ctx, &nameRequest{Name: r.Name, Lease: r.Lease})
	if err != nil {
		return nil, err
	}
	return &lockResponse{Header: won.Header, Key: won.Leader.Key}, nil
}

func (s *Server) unlock(ctx context.Context, r *unlockRequest) (*lockResponse, error) {
	res, err := s.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: r.Key})
	return &lockResponse{Header: res.GetHeader()}, err
}

// candidates returns the request for the first keys of an election in the order of creation.
func candidates(name []byte, order pb.RangeRequest_SortOrder, limit int64) *pb.RangeRequest {
	return &pb.RangeRequest{
		Key:        fmt.Appendf(nil, "%s/", name),
		RangeEnd:   fmt.Appendf(nil, "%s0", name),
		SortTarget: pb.RangeRequest_CREATE,
		SortOrder:  order,
		Limit:      limit,
	}
}

func putOp(l *leaderKey, value []byte) *pb.RequestOp {
	put := &pb.PutRequest{Key: l.Key, Value: value, Lease: l.Lease}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func deleteOp(key []byte) *pb.RequestOp {
	del := &pb.DeleteRangeRequest{Key: key}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: del}}
}

// whileServing returns a context that also ends when the server begins to stop.
func (s *Server) whileServing(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	release := context.AfterFunc(s.serving, cancel)
	return ctx, func() {
		release()
		cancel()
	}
}

var errNoLeaderField = status.Error(codes.Unknown, `"leader" field must be provided`)

// asLeader executes op if the key of l has existed since its campaign.
func (s *Server) asLeader(ctx context.Context, l *leaderKey, op *pb.RequestOp) (*pb.TxnResponse, error) {
	created := &pb.Compare{
		Key:         l.Key,
		Target:      pb.Compare_CREATE,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: l.Rev},
	}
	return s.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{created}, Success: []*pb.RequestOp{op}})
}

func (s *Server) proclaim(ctx context.Context, r *leaderRequest) (*lockResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderField
	}
	res, err := s.asLeader(ctx, r.Leader, putOp(r.Leader, r.Value))
	if err == nil && !res.Succeeded {
		err = status.Error(codes.Unknown, "election: not leader")
	}
	return &lockResponse{Header: res.GetHeader()}, err
}

func (s *Server) resign(ctx context.Context, r *leaderRequest) (*lockResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderField
	}
	res, err := s.asLeader(ctx, r.Leader, deleteOp(r.Leader.Key))
	return &lockResponse{Header: res.GetHeader()}, err
}

func (s *Server) leader(ctx context.Context, r *nameRequest) (*leaderResponse, error) {
	res, err := s.Range(ctx, candidates(r.Name, pb.RangeRequest_ASCEND, 1))
	if err != nil {
		return nil, err
	}
	if len(res.Kvs) == 0 {
		return nil, status.Error(codes.Unknown, "election: no leader")
	}
	return &leaderResponse{Header: res.Header, Kv: res.Kvs[0]}, nil
}

// observe sends the current leader, and then each new leader or value. It counts as a watch.
func observe(server any, st grpc.ServerStream) error {
	s := server.(*Server)
	r := new(nameRequest)
	if err := st.RecvMsg(protoadapt.MessageV2Of(r)); err != nil {
		return err
	}
	ctx, cancel := s.whileServing(quota.WithReservation(st.Context(), nil)) // keep no memory while waiting
	defer cancel()
	identity := s.gate.Permit(ctx).Identity()
	if err := s.reserveWatch(identity); err != nil {
		return err
	}
	defer s.releaseWatch(identity)
	query := candidates(r.Name, pb.RangeRequest_ASCEND, 1)
	var sent int64 // the rev of the last value that was sent
	for {
		res, err := s.Range(ctx, query)
		if err != nil {
			return err
		}
		if len(res.Kvs) > 0 && res.Kvs[0].ModRevision != sent {
			leader := &leaderResponse{Header: res.Header, Kv: res.Kvs[0]}
			if err := st.SendMsg(protoadapt.MessageV2Of(leader)); err != nil {
				return err
			}
			sent = leader.Kv.ModRevision
		}
		if query.Revision == 0 {
			query.Revision = res.Header.Revision
		}
		change, err := s.db.Wait(ctx, keyRange{query.Key, query.RangeEnd}.glob(), query.Revision+1)
		if err != nil {
			return err
		}
		query.Revision = change.Rev
	}
}
