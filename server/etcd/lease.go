package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/store"
)

// lease is the contents of a lease's file.
type lease struct {
	ttl   int64  // in seconds
	owner string // the identity that granted it; "" in a cluster without access keys
}

func (l lease) encode() []byte { return bytes.TrimSpace(fmt.Appendf(nil, "%d %s", l.ttl, l.owner)) }

// parseLease decodes a file. A lease with an invalid TTL has the shortest one.
func parseLease(value []byte) lease {
	seconds, owner, _ := strings.Cut(strings.TrimSpace(string(value)), " ")
	ttl, _ := strconv.ParseInt(seconds, 10, 64)
	return lease{min(max(ttl, minTTL), maxTTL), owner}
}

func (l lease) duration() time.Duration { return time.Duration(l.ttl) * time.Second }

// halfRevokedError is the error of an attempt that has found the list of a lease without the
// lease. Its value is the id.
type halfRevokedError int64

func (halfRevokedError) Error() string { return "the lease is being revoked" }

// readLease reads a lease that must exist. That becomes a condition, but its last keep-alive
// does not.
func (a *attempt) readLease(id int64) (lease, *client.File, error) {
	path := etcdfile.Lease(id)
	f, err := a.fileAt(a.ctx, path, a.rev)
	if err != nil {
		return lease{}, nil, err
	}
	if f != nil {
		if !slices.Contains(a.requiredLeases, path) {
			a.requiredLeases = append(a.requiredLeases, path)
		}
		return parseLease(f.Value), f, nil
	}
	list, err := a.readLeaseList(id, 1)
	if len(list) > 0 {
		err = halfRevokedError(id)
	}
	return lease{}, nil, cmp.Or(err, rpctypes.ErrGRPCLeaseNotFound)
}

// readLeaseList returns up to limit files from the list of a lease, or all if limit is 0. Their
// values are the keys.
func (a *attempt) readLeaseList(id int64, limit int) ([]client.File, error) {
	var list []client.File
	var tooMuch error
	err := a.eachFile(etcdfile.Leased(id)+"/*", a.rev, func(e *store.Event) bool {
		list = append(list, *fileOf(e))
		tooMuch = a.charge(0)
		return tooMuch == nil && len(list) != limit
	})
	if err := cmp.Or(err, tooMuch); err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b client.File) int { return bytes.Compare(a.Value, b.Value) })
	return list, nil
}

// useLease is like readLease, for a caller that renews or revokes the lease.
func (a *attempt) useLease(id int64) (lease, *client.File, error) {
	l, f, err := a.readLease(id)
	if err != nil {
		return l, f, err
	}
	return l, f, a.mayUseLease(id)
}

// mayUseLease returns an error unless the caller may write all keys of a lease. As in etcd,
// its owner is no exception.
func (a *attempt) mayUseLease(id int64) error {
	if a.permit.CheckAdmin() == nil {
		return nil
	}
	if err := denied(a.permit.CheckSession()); err != nil {
		return err
	}
	var refusal error
	err := a.eachFile(etcdfile.Leased(id)+"/*", a.rev, func(entry *store.Event) bool {
		refusal = a.mayWriteLeased(id, entry.Value())
		return refusal == nil
	})
	return cmp.Or(err, refusal)
}

// mayWriteLeased returns an error if a key has the lease, and the caller may not write the key.
func (a *attempt) mayWriteLeased(id int64, key []byte) error {
	refusal := mayWrite(a.permit, key)
	if refusal == nil {
		return nil
	}
	kv, err := a.keyAt(a.ctx, key, a.rev)
	if err == nil && kv.GetLease() == id { // the list may be outdated
		return refusal
	}
	return err
}

// attach checks that a key may be put with the given lease. That doesn't affect the other keys
// of the lease, so its owner is spared the cost of checking them.
func (a *attempt) attach(id int64) error {
	if slices.Contains(a.requiredLeases, etcdfile.Lease(id)) {
		return nil
	}
	l, _, err := a.readLease(id)
	if err != nil || l.owner == a.permit.Identity() {
		return err
	}
	return a.mayUseLease(id)
}

// LeaseGrant implements the Lease service.
func (s *Server) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if r.TTL > maxTTL {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	ttl := max(r.TTL, minTTL)
	id := r.ID
	for id == 0 {
		id = rand.Int64()
	}
	plan := func(a *attempt) error {
		if err := denied(a.permit.CheckSession()); err != nil {
			return err
		}
		if _, _, err := a.readLease(id); err != rpctypes.ErrGRPCLeaseNotFound {
			return cmp.Or(err, rpctypes.ErrGRPCLeaseExist)
		}
		if !s.timers.hasRoom(a.permit.Identity()) {
			return errTooManyLeases
		}
		a.files[etcdfile.Lease(id)] = nil
		a.files[etcdfile.Leased(id)] = nil
		a.ops = append(a.ops, client.SetOp(etcdfile.Lease(id), lease{ttl, a.permit.Identity()}.encode()))
		return nil
	}
	rev, err := s.transact(ctx, optimistic, plan)
	if errors.Is(err, client.ErrIsDir) { // an earlier lease with this id still has keys
		rev, err = s.transact(ctx, linearizable, plan)
	}
	return &pb.LeaseGrantResponse{Header: s.header(rev), ID: id, TTL: ttl}, err
}

// LeaseKeepAlive implements the Lease service. It renews many leases at a time, and
// responds in order.
func (s *Server) LeaseKeepAlive(out pb.Lease_LeaseKeepAliveServer) error {
	return serveBidi(s, out, 0, func(st *stream[pb.LeaseKeepAliveResponse], requests <-chan *pb.LeaseKeepAliveRequest) {
		var g errgroup.Group
		g.SetLimit(maxParallel)
		sent := make(chan struct{}) // closed when the previous response was sent
		close(sent)
		for r := range requests {
			previous := sent
			done := make(chan struct{})
			sent = done
			g.Go(func() error {
				defer close(done)
				res, err := s.call(st.ctx, pb.Lease_LeaseKeepAlive_FullMethodName, func(ctx context.Context) (any, error) {
					return s.renew(ctx, r.ID)
				})
				<-previous
				if err != nil {
					st.fail(err)
				} else {
					st.send(res.(*pb.LeaseKeepAliveResponse))
				}
				return nil
			})
		}
		_ = g.Wait()
	})
}

// renew rewrites a lease. The response has no TTL if the lease does not exist.
func (s *Server) renew(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
	if s.admission.Permit(ctx).Limit() > 0 { // rate limits don't count keep-alives, but each is a write
		if err := sleep.For(ctx, s.timers.untilNextRenewal(id)); err != nil {
			return nil, err
		}
	}
	var ttl int64
	rev, err := s.transact(ctx, optimistic, func(a *attempt) error {
		l, f, err := a.useLease(id)
		ttl = l.ttl
		if err != nil {
			return err
		}
		a.files[f.Path] = f
		a.ops = append(a.ops, client.SetOp(f.Path, l.encode()))
		return nil
	})
	if err == rpctypes.ErrGRPCLeaseNotFound {
		err = nil
	}
	return &pb.LeaseKeepAliveResponse{Header: s.header(rev), ID: id, TTL: ttl}, err
}

// LeaseTimeToLive implements the Lease service.
func (s *Server) LeaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	var res *pb.LeaseTimeToLiveResponse
	rev, err := s.transact(ctx, linearizable, func(a *attempt) error {
		res = &pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: -1}
		l, f, err := a.readLease(r.ID)
		if err != nil {
			return err
		}
		idle := int64(s.timers.sinceKeepAlive(r.ID, f.Rev) / time.Second)
		res.TTL = max(l.ttl-1-idle, 0)
		res.GrantedTTL = l.ttl
		if r.Keys {
			res.Keys, err = a.leasedKeys(r.ID)
		}
		return err
	})
	if err != nil && err != rpctypes.ErrGRPCLeaseNotFound {
		return nil, err
	}
	res.Header = s.header(rev)
	return res, nil
}

// leasedKeys returns the keys that have a lease, if the caller may read all of them.
func (a *attempt) leasedKeys(id int64) (keys [][]byte, err error) {
	list, err := a.readLeaseList(id, 0)
	for _, f := range list {
		kv, err := a.readKey(f.Value)
		if err != nil {
			return nil, err
		}
		if kv.GetLease() != id {
			continue
		}
		if err := mayRead(a.permit, keyRange{key: f.Value}); err != nil {
			return nil, err
		}
		keys = append(keys, kv.Key)
	}
	return keys, err
}

// LeaseLeases implements the Lease service. Like etcd, it lists the leases in the order of
// their expiry. Only admins see the leases of other identities.
func (s *Server) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	var ends map[int64]time.Time
	rev, err := s.transact(ctx, linearizable, func(a *attempt) error {
		ends = map[int64]time.Time{}
		all := map[int64]bool{}
		for f, err := range s.db.Walk(ctx, etcdfile.LeaseDir+"*", client.AtRev(a.rev)) {
			if err != nil {
				return err
			}
			id := etcdfile.LeaseID(f.Path)
			all[id] = true
			l := parseLease(f.Value)
			if err := a.charge(0); err != nil {
				ends = nil
				return err
			}
			if id != 0 && (a.permit.CheckAdmin() == nil || l.owner == a.permit.Identity()) {
				ends[id] = f.Time.Add(l.duration())
			}
		}
		lists, err := s.leasesWithLists(ctx, a.rev)
		if i := slices.IndexFunc(lists, func(id int64) bool { return !all[id] }); i >= 0 {
			return halfRevokedError(lists[i])
		}
		return err
	})
	res := &pb.LeaseLeasesResponse{Header: s.header(rev)}
	for _, id := range slices.SortedFunc(maps.Keys(ends), func(a, b int64) int { return ends[a].Compare(ends[b]) }) {
		res.Leases = append(res.Leases, &pb.LeaseStatus{ID: id})
	}
	return res, err
}

// leasesWithLists returns the leases that have a list of keys at rev.
func (s *Server) leasesWithLists(ctx context.Context, rev int64) (ids []int64, err error) {
	for f, err := range s.db.Walk(ctx, etcdfile.LeasedDir+"*/*", client.AtRev(rev), client.NoValues()) {
		if err != nil {
			return nil, err
		}
		id := etcdfile.LeaseID(f.Path[:strings.LastIndexByte(f.Path, '/')])
		if id != 0 && (len(ids) == 0 || ids[len(ids)-1] != id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}
