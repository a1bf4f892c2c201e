package etcd

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// Txn implements the KV service.
func (s *Server) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return s.executeTxn(ctx, r, false)
}

// executeTxn executes a transaction. streamed means that the response will be sent in parts.
func (s *Server) executeTxn(ctx context.Context, r *pb.TxnRequest, streamed bool) (*pb.TxnResponse, error) {
	e, err := checkTxn(r, maxTxnOps)
	if err != nil {
		return nil, err
	}
	if e.writes() > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	// Without a reservation, the response is for the server itself, as in Campaign and Observe. Its
	// memory counts until executeTxn returns.
	if quota.ReservationOf(ctx) == nil {
		room := s.admission.NewReservation(ctx)
		defer room.Release()
		ctx = quota.WithReservation(ctx, room)
	}
	iso := optimistic
	switch {
	case e.hasDuplicateKey:
		return nil, rpctypes.ErrGRPCDuplicateKey
	case e.writes() == 0 && e.linearizable:
		iso = linearizable
	case e.writes() == 0:
		iso = serializable
	case proto.Size(r) > maxRequest:
		return nil, rpctypes.ErrGRPCRequestTooLarge
	}

	var t txn
	var res *pb.TxnResponse
	rev, err := s.transact(ctx, iso, func(a *attempt) (err error) {
		if err := e.authorize(a.permit); err != nil {
			return err
		}
		t = txn{attempt: a, streamed: streamed}
		res, err = t.run(r)
		if err != nil {
			t = txn{}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := t.complete(rev); err != nil {
		return nil, err
	}
	res.Header = s.header(rev)
	return res, nil
}

// txn is an attempt to execute a TxnRequest. What only goes into the response needs no
// condition, because it is read from the history after the commit.
type txn struct {
	*attempt
	streamed    bool
	completions []func() error      // the steps that complete the response
	filled      []*pb.RangeResponse // the responses that these steps fill
	// revBefore is the rev before the commit. Without a change, it equals revAfter.
	revBefore int64
	// revAfter is the rev of the commit. Both are set before the completions run.
	revAfter int64
}

// complete completes the response of a transaction that has taken effect at rev.
func (t *txn) complete(rev int64) error {
	t.revBefore, t.revAfter = rev, rev
	committed := len(t.changes) > 0
	if committed {
		t.revBefore--
	}
	err := t.runCompletions()
	for err == errNeedsRoom {
		err = t.room.AwaitRetry(t.ctx, retryGrowth)
		if err == nil {
			err = t.runCompletions()
		}
	}
	if err != nil && committed {
		return rpctypes.ErrGRPCTimeout // any other error would say that nothing was written
	}
	return err
}

// runCompletions runs the steps that complete the response. If one fails, it drops what they have
// read.
func (t *txn) runCompletions() error {
	before := t.held
	for _, step := range t.completions {
		if err := step(); err != nil {
			for _, res := range t.filled {
				res.Kvs = nil
			}
			t.held = before
			return err
		}
	}
	return nil
}

// opHeader returns the header for the response to the latest operation.
func (t *txn) opHeader() *pb.ResponseHeader {
	h := t.header(0)
	changed := len(t.changes) > 0
	t.completions = append(t.completions, func() error {
		h.Revision = t.revBefore
		if changed {
			h.Revision = t.revAfter
		}
		return nil
	})
	return h
}

// run chooses a branch of r and plans its operations. As in etcd, the compares of nested
// transactions see the state before the outermost one.
func (t *txn) run(r *pb.TxnRequest) (*pb.TxnResponse, error) {
	succeeded, err := t.compare(r.Compare)
	if err != nil {
		return nil, err
	}
	ops := r.Failure
	if succeeded {
		ops = r.Success
	}
	res := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: succeeded}
	for _, op := range ops {
		out, err := t.do(op)
		if err != nil {
			return nil, err
		}
		res.Responses = append(res.Responses, out)
	}
	return res, nil
}

func (t *txn) do(op *pb.RequestOp) (*pb.ResponseOp, error) {
	switch op := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		res, err := t.get(op.RequestRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: res}}, err
	case *pb.RequestOp_RequestPut:
		res, err := t.put(op.RequestPut)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: res}}, err
	case *pb.RequestOp_RequestDeleteRange:
		res, err := t.del(op.RequestDeleteRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: res}}, err
	}
	res, err := t.run(op.GetRequestTxn())
	return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: res}}, err
}

// compare reports whether all compares hold.
func (t *txn) compare(compares []*pb.Compare) (bool, error) {
	for _, c := range compares {
		kvs, err := t.readKeys(keyRange{c.Key, c.RangeEnd}, dependenceOf(c))
		if err != nil {
			return false, err
		}
		if len(kvs) == 0 && c.Target == pb.Compare_VALUE {
			return false, nil
		}
		if len(kvs) == 0 {
			kvs = append(kvs, nil) // a missing key has zeros, but no value
		}
		for _, kv := range kvs {
			if !compareHolds(c, kv) {
				return false, nil
			}
		}
	}
	return true, nil
}

// dependenceOf returns how the result of c depends on its key. Programs ask whether a key
// exists by comparing its version or a revision with zero.
func dependenceOf(c *pb.Compare) dependence {
	switch c.Target {
	case pb.Compare_VERSION, pb.Compare_CREATE, pb.Compare_MOD:
		if c.GetVersion() == 0 && c.GetCreateRevision() == 0 && c.GetModRevision() == 0 {
			return onExistence
		}
	}
	return onContents
}

func compareHolds(c *pb.Compare, kv *mvccpb.KeyValue) bool {
	sign := 0
	switch c.Target {
	case pb.Compare_VERSION:
		sign = cmp.Compare(kv.GetVersion(), c.GetVersion())
	case pb.Compare_CREATE:
		sign = cmp.Compare(kv.GetCreateRevision(), c.GetCreateRevision())
	case pb.Compare_MOD:
		sign = cmp.Compare(kv.GetModRevision(), c.GetModRevision())
	case pb.Compare_VALUE:
		sign = bytes.Compare(kv.GetValue(), c.GetValue())
	case pb.Compare_LEASE:
		sign = cmp.Compare(kv.GetLease(), c.GetLease())
	}
	switch c.Result {
	case pb.Compare_EQUAL:
		return sign == 0
	case pb.Compare_NOT_EQUAL:
		return sign != 0
	case pb.Compare_LESS:
		return sign < 0
	case pb.Compare_GREATER:
		return sign > 0
	}
	return true // as in etcd
}

func (t *txn) put(r *pb.PutRequest) (*pb.PutResponse, error) {
	if len(etcdfile.Path(r.Key)) > store.MaxPath || len(r.Value) > t.limits.MaxValue {
		return nil, rpctypes.ErrGRPCRequestTooLarge
	}
	d := onNothing
	if r.IgnoreValue || r.IgnoreLease {
		d = onContents
	}
	old, err := t.lookUp(r.Key, d)
	if err != nil {
		return nil, err
	}
	c := change{key: r.Key, value: r.Value, lease: r.Lease, old: old}
	if r.IgnoreValue {
		c.value = old.GetValue()
	}
	if r.IgnoreLease {
		c.lease = old.GetLease()
	}
	if c.lease != 0 {
		if err := t.attach(c.lease); err != nil {
			return nil, err
		}
	}
	if old == nil && d == onContents {
		return nil, rpctypes.ErrGRPCKeyNotFound
	}
	if err := t.planChange(c); err != nil {
		return nil, err
	}
	res := &pb.PutResponse{Header: t.opHeader()}
	if !r.PrevKv {
		return res, nil
	}
	res.PrevKv = old
	t.refresh(r.Key, &res.PrevKv)
	return res, t.chargeValues(old)
}

// refresh makes *prev the version of a key that the commit replaces. That may be newer than the
// version that the attempt has read.
func (t *txn) refresh(key []byte, prev **mvccpb.KeyValue) {
	if _, exact := t.files[etcdfile.Path(key)]; exact {
		return
	}
	t.completions = append(t.completions, func() (err error) {
		*prev, err = t.keyAt(t.ctx, key, t.revBefore)
		return err
	})
}

func (t *txn) del(r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	keys := keyRange{r.Key, r.RangeEnd}
	found, err := t.readKeys(keys, onExistence)
	if err != nil {
		return nil, err
	}
	deleted := changesIn(keys, t.changes) // checkTxn has rejected puts in the range
	found = slices.DeleteFunc(found, func(kv *mvccpb.KeyValue) bool { return deleted[string(kv.Key)] })
	for _, kv := range found {
		if err := mayWrite(t.permit, kv.Key); err != nil {
			return nil, err
		}
		if err := t.planChange(change{key: kv.Key, del: true, old: kv}); err != nil {
			return nil, err
		}
		if len(t.ops) > store.MaxTxnParts {
			return nil, errTooManyChanges
		}
	}
	res := &pb.DeleteRangeResponse{Header: t.opHeader(), Deleted: int64(len(found))}
	if !r.PrevKv {
		return res, nil
	}
	res.PrevKvs = found
	if keys.single() && len(found) > 0 {
		t.refresh(r.Key, &found[0])
	}
	return res, t.chargeValues(found...)
}

// changesIn returns the set of the changed keys of r.
func changesIn(r keyRange, changes []change) map[string]bool {
	keys := map[string]bool{}
	for _, c := range changes {
		if r.has(c.key) {
			keys[string(c.key)] = true
		}
	}
	return keys
}
