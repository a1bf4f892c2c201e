package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// Range implements the KV service. Like Put and DeleteRange, it is a transaction with one
// operation.
func (s *Server) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	res, err := s.single(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
	return res.GetResponseRange(), err
}

// RangeStream implements the KV service.
func (s *Server) RangeStream(r *pb.RangeRequest, out pb.KV_RangeStreamServer) error {
	ctx, cancel := context.WithTimeout(out.Context(), requestTimeout)
	defer cancel()
	res, err := s.Range(ctx, r)
	if err != nil {
		return err
	}
	for n := firstMessage(res.Kvs); n < len(res.Kvs); n = firstMessage(res.Kvs) {
		if err := out.Send(&pb.RangeStreamResponse{RangeResponse: &pb.RangeResponse{Kvs: res.Kvs[:n]}}); err != nil {
			return err
		}
		res.Kvs = res.Kvs[n:]
	}
	return out.Send(&pb.RangeStreamResponse{RangeResponse: res})
}

// firstMessage returns how many of the parts fit into one message, but at least one.
func firstMessage[M proto.Message](parts []M) int {
	size := 0
	for i, m := range parts {
		if size += proto.Size(m); size >= maxRequest && i > 0 {
			return i
		}
	}
	return len(parts)
}

// Put implements the KV service.
func (s *Server) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	res, err := s.single(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}})
	return res.GetResponsePut(), err
}

// DeleteRange implements the KV service.
func (s *Server) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	res, err := s.single(ctx, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}})
	return res.GetResponseDeleteRange(), err
}

func (s *Server) single(ctx context.Context, op *pb.RequestOp) (*pb.ResponseOp, error) {
	res, err := s.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}})
	if err != nil {
		return nil, err
	}
	return res.Responses[0], nil
}

// Txn implements the KV service. Ranges that only go into the response need no conditions:
// it reads them after the commit, at the rev before it.
func (s *Server) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	e, err := checkTxn(r, maxTxnOps)
	if err != nil {
		return nil, err
	}
	iso := unpinned
	switch written := slices.Concat(e.puts, e.dels); {
	case e.duplicate:
		return nil, rpctypes.ErrGRPCDuplicateKey
	case len(written) == 0 && e.linearizable:
		iso = latest
	case len(written) == 0:
		iso = local
	case proto.Size(r) > maxRequest:
		return nil, rpctypes.ErrGRPCRequestTooLarge
	default: // writers of one key take turns, because all but one would have to try again
		turn := s.turns[maphash.Bytes(s.seed, written[0].key)%uint64(len(s.turns))]
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	var t *txn
	var res *pb.TxnResponse
	rev, err := s.transact(ctx, iso, func(a *attempt) (err error) {
		if t, err = (&txn{attempt: a}), e.authorize(a.permit); err == nil {
			res, err = t.run(r)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	before := rev
	if len(t.changes) > 0 {
		before--
	}
	for _, complete := range t.later {
		if err := complete(before, rev); err != nil && before != rev {
			return nil, rpctypes.ErrGRPCTimeout // any other error would deny the commit
		} else if err != nil {
			return nil, err
		}
	}
	res.Header = s.header(rev)
	return res, nil
}

// txn is an attempt to execute a TxnRequest.
type txn struct {
	*attempt
	// later has the steps that complete the response. rev is that of the commit, and
	// before is the rev of the state that it changed.
	later []func(before, rev int64) error
}

// opHeader returns the header for the response to the latest operation.
func (t *txn) opHeader() *pb.ResponseHeader {
	h, changed := t.header(0), len(t.changes) > 0
	t.later = append(t.later, func(before, rev int64) error {
		if h.Revision = before; changed {
			h.Revision = rev
		}
		return nil
	})
	return h
}

// run chooses a branch of r and plans its operations. As in etcd, the compares of nested
// transactions see the state before the outermost one.
func (t *txn) run(r *pb.TxnRequest) (*pb.TxnResponse, error) {
	res, ops := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: true}, r.Success
	for _, c := range r.Compare {
		kvs, err := t.keys(keyRange{c.Key, c.RangeEnd}, c.Target == pb.Compare_VALUE)
		if err != nil {
			return nil, err
		}
		if len(kvs) == 0 && c.Target != pb.Compare_VALUE {
			kvs = append(kvs, nil) // a missing key has zeros, but no value
		}
		if len(kvs) == 0 || slices.ContainsFunc(kvs, func(kv *mvccpb.KeyValue) bool { return !holds(c, kv) }) {
			res.Succeeded, ops = false, r.Failure
			break
		}
	}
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

func holds(c *pb.Compare, kv *mvccpb.KeyValue) bool {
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
	old, err := t.key(r.Key)
	if err != nil {
		return nil, err
	}
	kv := &mvccpb.KeyValue{Key: r.Key, Value: r.Value, Lease: r.Lease, Version: old.GetVersion() + 1, CreateRevision: old.GetCreateRevision()}
	if r.IgnoreValue {
		kv.Value = old.GetValue()
	}
	if r.IgnoreLease {
		kv.Lease = old.GetLease()
	}
	if kv.Lease != 0 {
		if err := t.attach(kv.Lease); err != nil {
			return nil, err
		}
	}
	if old == nil && (r.IgnoreValue || r.IgnoreLease) {
		return nil, rpctypes.ErrGRPCKeyNotFound
	}
	err = t.change(old, kv)
	res := &pb.PutResponse{Header: t.opHeader()}
	if r.PrevKv {
		res.PrevKv = old
	}
	return res, err
}

func (t *txn) del(r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	keys := keyRange{r.Key, r.RangeEnd}
	found, err := t.keys(keys, r.PrevKv)
	if err != nil {
		return nil, err
	}
	found = overlay(found, keys, t.changes)
	for _, kv := range found {
		if err := cmp.Or(mayWrite(t.permit, kv.Key), t.change(kv, &mvccpb.KeyValue{Key: kv.Key})); err != nil {
			return nil, err
		}
		if len(t.ops) > store.MaxOps {
			return nil, errTooManyChanges
		}
	}
	res := &pb.DeleteRangeResponse{Header: t.opHeader(), Deleted: int64(len(found))}
	if r.PrevKv {
		res.PrevKvs = found
	}
	return res, nil
}

// overlay applies the changes that lie in r to kvs, which are in order.
func overlay(kvs []*mvccpb.KeyValue, r keyRange, changes []*mvccpb.KeyValue) []*mvccpb.KeyValue {
	for _, kv := range changes {
		i, found := slices.BinarySearchFunc(kvs, kv, byKey)
		if found {
			kvs = slices.Delete(kvs, i, i+1)
		}
		if kv.Version > 0 && r.has(kv.Key) {
			kvs = slices.Insert(kvs, i, proto.CloneOf(kv))
		}
	}
	return kvs
}

func (t *txn) get(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if r.Revision > t.rev {
		return nil, rpctypes.ErrGRPCFutureRev
	}
	if r.Revision > 0 {
		if oldest, err := t.compacted(); err != nil || r.Revision < oldest {
			return nil, cmp.Or(err, rpctypes.ErrGRPCCompacted)
		}
	}
	res, changes := &pb.RangeResponse{Header: t.opHeader()}, t.changes
	t.later = append(t.later, func(before, _ int64) error {
		if r.Revision <= 0 {
			return t.fill(res, r, before, changes)
		}
		err := t.fill(res, r, r.Revision, nil)
		if errors.Is(err, client.ErrTooLate) {
			return rpctypes.ErrGRPCCompacted
		}
		return err
	})
	return res, nil
}

// fill fills res with the keys at rev, after the given changes. A response has the count
// of the whole range. So with a limit, fill lists all keys without their values, and then
// reads the values that it returns.
func (t *txn) fill(res *pb.RangeResponse, r *pb.RangeRequest, rev int64, changes []*mvccpb.KeyValue) error {
	keys := keyRange{r.Key, r.RangeEnd}
	values := keys.single() || r.SortTarget == pb.RangeRequest_VALUE || r.Limit <= 0 && !r.KeysOnly && !r.CountOnly
	kvs, err := t.scan(keys, rev, values)
	kvs = overlay(kvs, keys, changes)
	if res.Count = int64(len(kvs)); err != nil || r.CountOnly {
		return err
	}
	res.Kvs, res.More = choose(kvs, r)
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for _, kv := range res.Kvs {
		if r.KeysOnly {
			kv.Value = nil
		} else if !values && kv.ModRevision <= rev && t.read.Load() <= maxRead {
			g.Go(func() error {
				f, err := t.db.Get(t.ctx, etcdfile.Path(kv.Key), client.AtRev(rev), client.Local())
				kv.Value = f.Value
				return cmp.Or(err, t.count(&f))
			})
		}
	}
	return g.Wait()
}

// choose applies the filters, the order and the limit of r.
func choose(kvs []*mvccpb.KeyValue, r *pb.RangeRequest) (chosen []*mvccpb.KeyValue, more bool) {
	outside := func(n, low, high int64) bool { return low != 0 && n < low || high != 0 && n > high }
	if r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision != 0 {
		kvs = slices.DeleteFunc(kvs, func(kv *mvccpb.KeyValue) bool {
			return outside(kv.ModRevision, r.MinModRevision, r.MaxModRevision) ||
				outside(kv.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision)
		})
	} else if r.SortOrder == pb.RangeRequest_NONE && 0 < r.Limit && r.Limit < int64(len(kvs)) {
		kvs = kvs[:r.Limit+1] // without an order, etcd cuts before it sorts
	}
	if compare := order(r.SortTarget); r.SortOrder == pb.RangeRequest_DESCEND {
		slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return compare(b, a) })
	} else if r.SortTarget != pb.RangeRequest_KEY {
		slices.SortFunc(kvs, compare)
	}
	if 0 < r.Limit && r.Limit < int64(len(kvs)) {
		return kvs[:r.Limit], true
	}
	return kvs, false
}

// order returns the comparison for a sort target, or nil if the target is unknown.
func order(target pb.RangeRequest_SortTarget) func(a, b *mvccpb.KeyValue) int {
	switch target {
	case pb.RangeRequest_KEY:
		return byKey
	case pb.RangeRequest_VERSION:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.Version, b.Version) }
	case pb.RangeRequest_CREATE:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.CreateRevision, b.CreateRevision) }
	case pb.RangeRequest_MOD:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) }
	case pb.RangeRequest_VALUE:
		return func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Value, b.Value) }
	}
	return nil
}

// Compact implements the KV service. It frees nothing, and only makes older revisions
// unavailable at the etcd ports.
func (s *Server) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	rev, err := s.transact(ctx, latest, func(a *attempt) error {
		oldest, err := a.compacted()
		switch {
		case err != nil:
			return err
		case a.permit.Admin() != nil:
			return denied(a.permit.Admin())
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
