package etcd

import (
	"slices"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// mayRead returns an error unless p may read all keys that r can have.
func mayRead(p access.Permit, r keyRange) error {
	if p.CheckAdmin() == nil {
		return nil
	}
	if r.single() {
		return denied(p.CheckRead(etcdfile.Path(r.key)))
	}
	g, err := store.CompileGlob(r.glob())
	if err != nil {
		return err
	}
	return denied(p.CheckWholeGlob(g))
}

// mayWrite returns an error unless p may write the key.
func mayWrite(p access.Permit, key []byte) error { return denied(p.CheckWrite(etcdfile.Path(key))) }

// txnEffects is what a request may do in any of its branches.
type txnEffects struct {
	reads, puts, dels []keyRange
	linearizable      bool
	hasDuplicateKey   bool // it puts a key that it also puts or deletes elsewhere
}

func (e *txnEffects) add(o txnEffects) {
	e.reads = append(e.reads, o.reads...)
	e.puts = append(e.puts, o.puts...)
	e.dels = append(e.dels, o.dels...)
	e.linearizable = e.linearizable || o.linearizable
	e.hasDuplicateKey = e.hasDuplicateKey || o.hasDuplicateKey
}

// writes returns the number of puts and deletes.
func (e *txnEffects) writes() int { return len(e.puts) + len(e.dels) }

// overlaps reports whether e puts a key that o puts or deletes.
func (e *txnEffects) overlaps(o *txnEffects) bool {
	return slices.ContainsFunc(e.puts, func(put keyRange) bool {
		has := func(r keyRange) bool { return r.has(put.key) }
		return slices.ContainsFunc(o.puts, has) || slices.ContainsFunc(o.dels, has)
	})
}

// authorize returns an error unless p permits all effects. The keys that are deleted from
// a range must be checked when they are known.
func (e *txnEffects) authorize(p access.Permit) error {
	if p.CheckAdmin() == nil {
		return nil
	}
	for _, r := range slices.Concat(e.puts, e.dels) {
		if !r.single() {
			continue
		}
		if err := mayWrite(p, r.key); err != nil {
			return err
		}
	}
	for _, r := range slices.Concat(e.reads, e.dels) {
		if err := mayRead(p, r); err != nil {
			return err
		}
	}
	return nil
}

// checkTxn returns the effects of r, or the error with which etcd rejects it. maxOps limits the
// length of each list of r. A nested transaction gets what remains of it.
func checkTxn(r *pb.TxnRequest, maxOps int) (all txnEffects, err error) {
	maxOps -= max(len(r.Compare), len(r.Success), len(r.Failure))
	if maxOps < 0 {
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
		var branch txnEffects
		for _, op := range ops {
			e, err := checkOp(op, maxOps)
			if err != nil {
				return all, err
			}
			if branch.writes()+e.writes() > maxBranchWrites {
				return all, errTooManyWrites
			}
			if len(all.reads)+len(branch.reads)+len(e.reads) > maxTxnReads {
				return all, errTooManyReads
			}
			e.hasDuplicateKey = e.hasDuplicateKey || e.overlaps(&branch) || branch.overlaps(&e)
			branch.add(e)
		}
		all.add(branch)
	}
	return all, nil
}

func checkOp(op *pb.RequestOp, maxOps int) (e txnEffects, err error) {
	get := op.GetRequestRange()
	put := op.GetRequestPut()
	del := op.GetRequestDeleteRange()
	switch {
	case op.GetRequestTxn() != nil:
		e, err = checkTxn(op.GetRequestTxn(), maxOps)
		e.linearizable = true
	case op.GetRequest() == nil:
		err = rpctypes.ErrGRPCKeyNotFound
	case len(get.GetKey())+len(put.GetKey())+len(del.GetKey()) == 0:
		err = rpctypes.ErrGRPCEmptyKey
	case get != nil && (comparatorFor(get.SortTarget) == nil || get.SortOrder < 0 || get.SortOrder > pb.RangeRequest_DESCEND):
		err = rpctypes.ErrGRPCInvalidSortOption
	case get != nil:
		e.reads = []keyRange{{get.Key, get.RangeEnd}}
		e.linearizable = !get.Serializable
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
