package etcd

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// keyRange is a range of keys as etcd writes it. Without an end it is a single key, and
// the end "\x00" means no limit.
type keyRange struct{ key, end []byte }

func (r keyRange) single() bool    { return len(r.end) == 0 }
func (r keyRange) unlimited() bool { return len(r.end) == 1 && r.end[0] == 0 }

func (r keyRange) has(key []byte) bool {
	if r.single() {
		return bytes.Equal(key, r.key)
	}
	return bytes.Compare(key, r.key) >= 0 && (r.unlimited() || bytes.Compare(key, r.end) < 0)
}

// glob returns a glob for all keys of r. It may match other keys too.
func (r keyRange) glob() string {
	prefix := r.key
	switch {
	case r.single() && len(r.key) <= maxGlobKey:
		return etcdfile.Path(r.key)
	case r.unlimited():
		prefix = nil
	case !r.single():
		n := 0
		for n < min(len(r.key), len(r.end)) && r.key[n] == r.end[n] {
			n++
		}
		if n < len(r.key) && n == len(r.end)-1 && r.end[n]-1 == r.key[n] {
			n++ // "a/x" up to "a0" is within "a/"
		}
		prefix = r.key[:n]
	}
	return etcdfile.Stem(prefix[:min(len(prefix), maxGlobKey)]) + "**"
}

// mayRead returns an error unless p may read all keys that r can have.
func mayRead(p access.Permit, r keyRange) error {
	if p.Admin() == nil {
		return nil
	}
	if r.single() {
		return denied(p.Read(etcdfile.Path(r.key)))
	}
	g, err := store.CompileGlob(r.glob())
	if err != nil {
		return err
	}
	return denied(p.Whole(g))
}

// mayWrite returns an error unless p may write the key.
func mayWrite(p access.Permit, key []byte) error { return denied(p.Write(etcdfile.Path(key))) }

// effects is what a request may do in any of its branches.
type effects struct {
	reads, puts, dels []keyRange
	linearizable      bool
	duplicate         bool // it puts a key that it also puts or deletes elsewhere
}

func (e *effects) add(o effects) {
	e.reads, e.puts, e.dels = append(e.reads, o.reads...), append(e.puts, o.puts...), append(e.dels, o.dels...)
	e.linearizable, e.duplicate = e.linearizable || o.linearizable, e.duplicate || o.duplicate
}

// overlaps reports whether e puts a key that o puts or deletes.
func (e *effects) overlaps(o *effects) bool {
	return slices.ContainsFunc(e.puts, func(put keyRange) bool {
		has := func(r keyRange) bool { return r.has(put.key) }
		return slices.ContainsFunc(o.puts, has) || slices.ContainsFunc(o.dels, has)
	})
}

// authorize returns an error unless p permits all effects. The keys that are deleted from
// a range must be checked when they are known.
func (e *effects) authorize(p access.Permit) (err error) {
	for _, r := range slices.Concat(e.puts, e.dels) {
		if r.single() && err == nil {
			err = mayWrite(p, r.key)
		}
	}
	for _, r := range slices.Concat(e.reads, e.dels) {
		if err == nil {
			err = mayRead(p, r)
		}
	}
	return err
}

// checkTxn returns the effects of r, or the error with which etcd rejects it. Each list of
// r may have room entries.
func checkTxn(r *pb.TxnRequest, room int) (all effects, err error) {
	if room -= max(len(r.Compare), len(r.Success), len(r.Failure)); room < 0 {
		return all, rpctypes.ErrGRPCTooManyOps
	}
	for _, c := range r.Compare {
		if len(c.Key) == 0 {
			return all, rpctypes.ErrGRPCEmptyKey
		}
		all.reads = append(all.reads, keyRange{c.Key, c.RangeEnd})
	}
	all.linearizable = len(r.Success)+len(r.Failure) == 0
	for _, ops := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		var branch effects
		for _, op := range ops {
			e, err := checkOp(op, room)
			if err != nil {
				return all, err
			}
			if len(branch.puts)+len(branch.dels)+len(e.puts)+len(e.dels) > maxBranchWrites {
				return all, errTooManyChanges
			}
			e.duplicate = e.duplicate || e.overlaps(&branch) || branch.overlaps(&e)
			branch.add(e)
		}
		all.add(branch)
	}
	return all, nil
}

func checkOp(op *pb.RequestOp, room int) (e effects, err error) {
	get, put, del := op.GetRequestRange(), op.GetRequestPut(), op.GetRequestDeleteRange()
	switch {
	case op.GetRequestTxn() != nil:
		e, err = checkTxn(op.GetRequestTxn(), room)
		e.linearizable = true
	case op.GetRequest() == nil:
		err = rpctypes.ErrGRPCKeyNotFound
	case len(get.GetKey())+len(put.GetKey())+len(del.GetKey()) == 0:
		err = rpctypes.ErrGRPCEmptyKey
	case get != nil && (order(get.SortTarget) == nil || get.SortOrder < 0 || get.SortOrder > pb.RangeRequest_DESCEND):
		err = rpctypes.ErrGRPCInvalidSortOption
	case get != nil:
		e.reads, e.linearizable = []keyRange{{get.Key, get.RangeEnd}}, !get.Serializable
	case del != nil:
		e.dels = []keyRange{{del.Key, del.RangeEnd}}
	case put.IgnoreValue && len(put.Value) > 0:
		err = rpctypes.ErrGRPCValueProvided
	case put.IgnoreLease && put.Lease != 0:
		err = rpctypes.ErrGRPCLeaseProvided
	default:
		e.puts = []keyRange{{key: put.Key}}
	}
	return e, err
}
