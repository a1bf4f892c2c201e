package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/etcdapi/v3electionpb"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/quota"
)

// A call of Lock or Campaign that fails must not leave its key behind. The key would win later,
// and block all others while the caller renews its lease. So the server waits for the
// outcome of its put, and deletes the key, even if the caller has left long ago.
//
// By then, the caller may have tried again at another port, with the same key, and won. So each
// call writes the key, and both its put and its delete require that no other call has done so.
//
// As in etcd, the key stays if the node crashes, or never learns the outcome of the put.

// candidate is a call of Lock or Campaign that has put its key.
type candidate struct {
	*v3electionpb.LeaderKey
	putRev    int64 // the rev of the put
	incumbent bool  // the key was the oldest even before the call
}

// Campaign puts the caller's key, and waits until it is the oldest. It counts as a watch.
func (s *Server) Campaign(ctx context.Context, r *v3electionpb.CampaignRequest) (*v3electionpb.CampaignResponse, error) {
	ctx, cancel := s.whileServing(quota.WithReservation(ctx, nil)) // keep no memory while waiting
	defer cancel()
	identity := s.admission.Permit(ctx).Identity()
	if err := s.reserveWatch(identity); err != nil {
		return nil, err
	}
	defer s.releaseWatch(identity)
	if r.Lease == 0 {
		granted, err := s.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: defaultLockTTL})
		if err != nil {
			return nil, err
		}
		r.Lease = granted.ID
	}
	c, err := s.putCandidate(ctx, r)
	if err != nil {
		return nil, err
	}
	if c.incumbent {
		return &v3electionpb.CampaignResponse{Header: s.header(c.putRev), Leader: c.LeaderKey}, nil
	}
	header, err := s.awaitLeadership(ctx, c)
	if err != nil {
		s.withdraw(ctx, c)
		return nil, err
	}
	return &v3electionpb.CampaignResponse{Header: header, Leader: c.LeaderKey}, nil
}

// putCandidate puts the caller's key. A key that exists keeps its place.
func (s *Server) putCandidate(ctx context.Context, r *v3electionpb.CampaignRequest) (candidate, error) {
	detached, cancel := s.detach(ctx)
	defer cancel()
	me := &v3electionpb.LeaderKey{Name: r.Name, Key: fmt.Appendf(nil, "%s/%x", r.Name, r.Lease), Lease: r.Lease}
	oldest := candidateRange(r.Name, pb.RangeRequest_ASCEND, 1)
	getOldest := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: oldest}}
	for ctx.Err() == nil {
		found, err := s.Range(ctx, &pb.RangeRequest{Key: me.Key})
		if err != nil {
			return candidate{}, err
		}
		old := firstKey(found)
		unchanged := &pb.Compare{
			Key:         me.Key,
			Target:      pb.Compare_MOD,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: old.GetModRevision()},
		}
		res, err := s.Txn(detached, &pb.TxnRequest{
			Compare: []*pb.Compare{unchanged},
			Success: []*pb.RequestOp{getOldest, putOp(me, r.Value)},
		})
		if err != nil {
			return candidate{}, err
		}
		if res.Succeeded {
			me.Rev = cmp.Or(old.GetCreateRevision(), res.Header.Revision)
			holder := firstKey(res.Responses[0].GetResponseRange())
			return candidate{
				LeaderKey: me,
				putRev:    res.Header.Revision,
				incumbent: bytes.Equal(holder.GetKey(), me.Key),
			}, nil
		}
	}
	return candidate{}, ctx.Err()
}

// firstKey returns the first key of a response, or nil.
func firstKey(res *pb.RangeResponse) *mvccpb.KeyValue {
	if len(res.Kvs) == 0 {
		return nil
	}
	return res.Kvs[0]
}

// awaitLeadership waits until the key of c is the oldest.
func (s *Server) awaitLeadership(ctx context.Context, c candidate) (*pb.ResponseHeader, error) {
	query := candidateRange(c.Name, pb.RangeRequest_DESCEND, 2) // c and its predecessor
	query.MaxCreateRevision = c.Rev
	for {
		res, err := s.Range(ctx, query)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(firstKey(res).GetKey(), c.Key) {
			return nil, status.Error(codes.Unknown, "mutex: session is expired")
		}
		if err := mayWrite(s.admission.Permit(ctx), c.Key); err != nil { // the rule has changed
			return nil, err
		}
		if len(res.Kvs) == 1 {
			return res.Header, ctx.Err()
		}
		predecessor := keyRange{key: res.Kvs[1].Key}
		_, err = s.db.Wait(ctx, predecessor.glob(), res.Header.Revision+1)
		if err != nil && !errors.Is(err, client.ErrTooLate) {
			return nil, err
		}
	}
}

// withdraw deletes the key of c, unless it was written again. It checks no rights, because the
// caller may have lost them. It tries until it has an outcome, or the server stops.
func (s *Server) withdraw(ctx context.Context, c candidate) {
	ctx, cancel := s.detach(ctx)
	defer cancel()
	for {
		_, err := s.transact(ctx, linearizable, func(a *attempt) error {
			kv, err := a.readKey(c.Key)
			if err != nil || kv.GetModRevision() != c.putRev {
				return err
			}
			a.attribution = &attribution{author: cmp.Or(a.permit.Author(), s.author())}
			return a.planChange(change{key: c.Key, del: true, old: kv})
		})
		if err == nil {
			return
		}
		if stopped := sleep.For(ctx, pollEvery); stopped != nil {
			s.cfg.Log.Warn("etcd port: the key of a failed Lock or Campaign stays until its lease ends",
				"key", string(c.Key), "err", err)
			return
		}
	}
}

// detach returns a context that has the caller of ctx, but ends only withdrawalGrace after the
// server has begun to stop.
func (s *Server) detach(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.wg.Go(func() {
		defer cancel()
		select {
		case <-s.serving.Done():
			_ = sleep.For(ctx, withdrawalGrace) // fails if the work is done earlier
		case <-ctx.Done():
		}
	})
	return ctx, cancel
}
