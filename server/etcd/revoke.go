package etcd

import (
	"context"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// LeaseRevoke implements the Lease service.
func (s *Server) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	var who string
	_, err := s.transact(ctx, optimistic, func(a *attempt) error {
		who = a.permit.Author()
		a.ops = append(a.ops, client.DelOp(etcdfile.Lease(r.ID)))
		_, _, err := a.useLease(r.ID)
		return err
	})
	if err != nil {
		return nil, err
	}
	end := s.leaseEnd(r.ID, "was revoked by "+who)
	end.author = who
	rev, err := s.finishRevocation(ctx, r.ID, end)
	if err != nil {
		return nil, rpctypes.ErrGRPCTimeout // any other error would say that nothing was revoked
	}
	return &pb.LeaseRevokeResponse{Header: s.header(rev)}, nil
}

// leaseEnd returns the attribution of the changes with which this node ends a lease.
func (s *Server) leaseEnd(id int64, how string) attribution {
	return attribution{author: s.author(), message: etcdfile.LeaseEnd + etcdfile.LeaseName(id) + " " + how}
}

// finishRevocation deletes the keys and the list of a lease that no longer exists. It does
// that at one rev if they fit into a transaction.
func (s *Server) finishRevocation(ctx context.Context, id int64, end attribution) (rev int64, err error) {
	for more := true; more && err == nil; {
		rev, err = s.transact(ctx, linearizable, func(a *attempt) (err error) {
			a.attribution = &end
			more, err = a.deleteLeased(id)
			return err
		})
	}
	return rev, err
}

// deleteLeased plans the deletion of as many keys of a lease as fit into one commit. It reports
// whether more remain.
func (a *attempt) deleteLeased(id int64) (more bool, err error) {
	again, err := a.readFile(etcdfile.Lease(id))
	if again != nil || err != nil {
		return false, err // the id was granted again, so the revocation is complete
	}
	limit := store.MaxTxnParts / 2
	list, err := a.readLeaseList(id, limit+1)
	if err != nil {
		return false, err
	}
	// These sizes are at least those of store.Command.Size.
	perPart := 16 + len(a.attribution.author) + len(a.attribution.message)
	size := store.MaxPath + perPart
	for i, entry := range list {
		path := etcdfile.Path(entry.Value)
		size += 16 + max(len(path), len(entry.Path)) // the condition
		size += 2*perPart + len(path) + len(entry.Path)
		if i == limit || i > 0 && size > a.limits.MaxCommand {
			return true, nil
		}
		f, err := a.fileAt(a.ctx, path, a.rev)
		if err != nil {
			return false, err
		}
		a.ops = append(a.ops, client.DelOp(entry.Path))
		if keyValue(entry.Value, f).GetLease() == id {
			a.files[path] = f
			a.planWrite(change{key: entry.Value, del: true})
		} else {
			a.files[entry.Path] = &entry // it is outdated, unless a new lease with this id writes it
		}
	}
	return false, nil
}
