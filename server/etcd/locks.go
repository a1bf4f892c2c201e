package etcd

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/v3electionpb"
	"github.com/doozer-store/doozer/internal/etcdapi/v3lockpb"
	"github.com/doozer-store/doozer/server/quota"
)

// The Lock and Election services do for a client what etcd's Go package concurrency does.
// Each candidate puts the key NAME/LEASE, and the oldest key wins.

// waitingMethods have no time limit.
var waitingMethods = []string{v3lockpb.Lock_Lock_FullMethodName, v3electionpb.Election_Campaign_FullMethodName}

// Lock waits until the caller's key is the oldest.
func (s *Server) Lock(ctx context.Context, r *v3lockpb.LockRequest) (*v3lockpb.LockResponse, error) {
	won, err := s.Campaign(ctx, &v3electionpb.CampaignRequest{Name: r.Name, Lease: r.Lease})
	if err != nil {
		return nil, err
	}
	return &v3lockpb.LockResponse{Header: won.Header, Key: won.Leader.Key}, nil
}

// Unlock deletes the key of a lock.
func (s *Server) Unlock(ctx context.Context, r *v3lockpb.UnlockRequest) (*v3lockpb.UnlockResponse, error) {
	res, err := s.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: r.Key})
	return &v3lockpb.UnlockResponse{Header: res.GetHeader()}, err
}

// candidateRange returns the request for the first keys of an election in the order of creation.
func candidateRange(name []byte, order pb.RangeRequest_SortOrder, limit int64) *pb.RangeRequest {
	return &pb.RangeRequest{
		Key:        fmt.Appendf(nil, "%s/", name),
		RangeEnd:   fmt.Appendf(nil, "%s0", name),
		SortTarget: pb.RangeRequest_CREATE,
		SortOrder:  order,
		Limit:      limit,
	}
}

func putOp(l *v3electionpb.LeaderKey, value []byte) *pb.RequestOp {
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
func (s *Server) asLeader(ctx context.Context, l *v3electionpb.LeaderKey, op *pb.RequestOp) (*pb.TxnResponse, error) {
	created := &pb.Compare{
		Key:         l.Key,
		Target:      pb.Compare_CREATE,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: l.Rev},
	}
	return s.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{created}, Success: []*pb.RequestOp{op}})
}

// Proclaim changes the leader's value.
func (s *Server) Proclaim(ctx context.Context, r *v3electionpb.ProclaimRequest) (*v3electionpb.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderField
	}
	res, err := s.asLeader(ctx, r.Leader, putOp(r.Leader, r.Value))
	if err == nil && !res.Succeeded {
		err = status.Error(codes.Unknown, "election: not leader")
	}
	return &v3electionpb.ProclaimResponse{Header: res.GetHeader()}, err
}

// Resign deletes the leader's key.
func (s *Server) Resign(ctx context.Context, r *v3electionpb.ResignRequest) (*v3electionpb.ResignResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderField
	}
	res, err := s.asLeader(ctx, r.Leader, deleteOp(r.Leader.Key))
	return &v3electionpb.ResignResponse{Header: res.GetHeader()}, err
}

// Leader returns the oldest key of an election.
func (s *Server) Leader(ctx context.Context, r *v3electionpb.LeaderRequest) (*v3electionpb.LeaderResponse, error) {
	res, err := s.Range(ctx, candidateRange(r.Name, pb.RangeRequest_ASCEND, 1))
	if err != nil {
		return nil, err
	}
	if len(res.Kvs) == 0 {
		return nil, status.Error(codes.Unknown, "election: no leader")
	}
	return &v3electionpb.LeaderResponse{Header: res.Header, Kv: res.Kvs[0]}, nil
}

// Observe sends the current leader, and then each new leader or value. It counts as a watch.
func (s *Server) Observe(r *v3electionpb.LeaderRequest, st v3electionpb.Election_ObserveServer) error {
	ctx, cancel := s.whileServing(quota.WithReservation(st.Context(), nil)) // keep no memory while waiting
	defer cancel()
	identity := s.admission.Permit(ctx).Identity()
	if err := s.reserveWatch(identity); err != nil {
		return err
	}
	defer s.releaseWatch(identity)
	query := candidateRange(r.Name, pb.RangeRequest_ASCEND, 1)
	var sent int64 // the rev of the last value that was sent
	for {
		res, err := s.Range(ctx, query)
		if err != nil {
			return err
		}
		if len(res.Kvs) > 0 && res.Kvs[0].ModRevision != sent {
			leader := &v3electionpb.LeaderResponse{Header: res.Header, Kv: res.Kvs[0]}
			if err := st.Send(leader); err != nil {
				return err
			}
			sent = leader.Kv.ModRevision
		}
		query.Revision = cmp.Or(query.Revision, res.Header.Revision)
		change, err := s.db.Wait(ctx, keyRange{query.Key, query.RangeEnd}.glob(), query.Revision+1)
		if err != nil {
			return err
		}
		query.Revision = change.Rev
	}
}
