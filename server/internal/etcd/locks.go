package etcd

import (
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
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

var lockService = grpc.ServiceDesc{ServiceName: "v3lockpb.Lock", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
	unaryMethod("Lock", (*Server).lock), unaryMethod("Unlock", (*Server).unlock),
}}

var electionService = grpc.ServiceDesc{ServiceName: "v3electionpb.Election", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
	unaryMethod("Campaign", (*Server).campaign), unaryMethod("Proclaim", (*Server).proclaim),
	unaryMethod("Leader", (*Server).leader), unaryMethod("Resign", (*Server).resign),
}, Streams: []grpc.StreamDesc{{StreamName: "Observe", ServerStreams: true, Handler: observe}}}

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
		if method, _ := grpc.Method(ctx); intercept != nil {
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

// campaign puts the caller's key, and waits until it is the oldest. A key that exists keeps
// its place.
func (s *Server) campaign(ctx context.Context, r *nameRequest) (*campaignResponse, error) {
	if r.Lease == 0 {
		granted, err := s.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: defaultLockTTL})
		if err != nil {
			return nil, err
		}
		r.Lease = granted.ID
	}
	me := &leaderKey{Name: r.Name, Key: fmt.Appendf(nil, "%s/%x", r.Name, r.Lease), Lease: r.Lease}
	put, err := s.Put(ctx, &pb.PutRequest{Key: me.Key, Value: r.Value, Lease: r.Lease, PrevKv: true})
	if err != nil {
		return nil, err
	}
	if me.Rev = put.Header.Revision; put.PrevKv != nil {
		me.Rev = put.PrevKv.CreateRevision
	}
	for {
		query := candidates(r.Name, pb.RangeRequest_DESCEND, 2)
		query.MaxCreateRevision = me.Rev
		res, err := s.Range(ctx, query)
		switch {
		case err != nil:
		case len(res.Kvs) == 0 || !slices.Equal(res.Kvs[0].Key, me.Key):
			return nil, status.Error(codes.Unknown, "mutex: session is expired")
		case len(res.Kvs) == 1:
			return &campaignResponse{Header: res.Header, Leader: me}, nil
		default:
			_, err = s.awaitChange(ctx, keyRange{key: res.Kvs[1].Key}.glob(), res.Header.Revision)
		}
		if ctx.Err() != nil { // the caller has left, but may have put the key again at another port
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTimeout)
			defer cancel()
			mod := &pb.Compare{Key: me.Key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: put.Header.Revision}}
			_, _ = s.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{mod}, Success: []*pb.RequestOp{deleteOp(me.Key)}})
		}
		if err != nil {
			return nil, err
		}
	}
}

// candidates returns the request for the first keys of an election in the order of creation.
func candidates(name []byte, order pb.RangeRequest_SortOrder, limit int64) *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: fmt.Appendf(nil, "%s/", name), RangeEnd: fmt.Appendf(nil, "%s0", name), SortTarget: pb.RangeRequest_CREATE, SortOrder: order, Limit: limit,
	}
}

func deleteOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}
}

// awaitChange returns the first rev after rev that changes a matching file. It counts as a
// watch, and fails when the server stops.
func (s *Server) awaitChange(ctx context.Context, glob string, rev int64) (int64, error) {
	identity := s.gate.Permit(ctx).Identity()
	if !s.countWatch(identity, 1) {
		return 0, errTooManyWatches
	}
	defer s.countWatch(identity, -1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.serving, cancel)()
	ev, err := s.db.Wait(ctx, glob, rev+1)
	return ev.Rev, err
}

// asLeader executes op if the key of l has existed since its campaign.
func (s *Server) asLeader(ctx context.Context, l *leaderKey, op func() *pb.RequestOp) (*pb.TxnResponse, error) {
	if l == nil {
		return nil, status.Error(codes.Unknown, `"leader" field must be provided`)
	}
	created := &pb.Compare{Key: l.Key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: l.Rev}}
	return s.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{created}, Success: []*pb.RequestOp{op()}})
}

func (s *Server) proclaim(ctx context.Context, r *leaderRequest) (*lockResponse, error) {
	res, err := s.asLeader(ctx, r.Leader, func() *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: r.Leader.Key, Value: r.Value, Lease: r.Leader.Lease}}}
	})
	if err == nil && !res.Succeeded {
		err = status.Error(codes.Unknown, "election: not leader")
	}
	return &lockResponse{Header: res.GetHeader()}, err
}

func (s *Server) resign(ctx context.Context, r *leaderRequest) (*lockResponse, error) {
	res, err := s.asLeader(ctx, r.Leader, func() *pb.RequestOp { return deleteOp(r.Leader.Key) })
	return &lockResponse{Header: res.GetHeader()}, err
}

func (s *Server) leader(ctx context.Context, r *nameRequest) (*leaderResponse, error) {
	res, err := s.Range(ctx, candidates(r.Name, pb.RangeRequest_ASCEND, 1))
	if err != nil {
		return nil, err
	} else if len(res.Kvs) == 0 {
		return nil, status.Error(codes.Unknown, "election: no leader")
	}
	return &leaderResponse{Header: res.Header, Kv: res.Kvs[0]}, nil
}

// observe sends the current leader, and then each new leader or value.
func observe(server any, st grpc.ServerStream) error {
	s, r, sent := server.(*Server), new(nameRequest), int64(0)
	if err := st.RecvMsg(protoadapt.MessageV2Of(r)); err != nil {
		return err
	}
	query := candidates(r.Name, pb.RangeRequest_ASCEND, 1)
	for {
		res, err := s.Range(st.Context(), query)
		if err == nil && len(res.Kvs) > 0 && res.Kvs[0].ModRevision != sent {
			sent, err = res.Kvs[0].ModRevision, st.SendMsg(protoadapt.MessageV2Of(&leaderResponse{Header: res.Header, Kv: res.Kvs[0]}))
		}
		if err == nil && query.Revision == 0 {
			query.Revision = res.Header.Revision
		}
		if err == nil {
			query.Revision, err = s.awaitChange(st.Context(), keyRange{query.Key, query.RangeEnd}.glob(), query.Revision)
		}
		if err != nil {
			return err
		}
	}
}
