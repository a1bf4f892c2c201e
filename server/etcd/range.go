package etcd

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/store"
)

func (t *txn) get(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if r.Revision > t.rev {
		return nil, rpctypes.ErrGRPCFutureRev
	}
	if r.Revision > 0 {
		oldest, err := t.firstRev(keyRange{r.Key, r.RangeEnd})
		if err != nil {
			return nil, err
		}
		if r.Revision < oldest {
			return nil, rpctypes.ErrGRPCCompacted
		}
	}
	res := &pb.RangeResponse{Header: t.opHeader()}
	earlier := t.changes
	t.filled = append(t.filled, res)
	t.completions = append(t.completions, func() error {
		if r.Revision <= 0 {
			return t.fill(res, r, t.revBefore, earlier)
		}
		err := t.fill(res, r, r.Revision, nil)
		if errors.Is(err, client.ErrTooLate) {
			return rpctypes.ErrGRPCCompacted
		}
		return err
	})
	return res, nil
}

// fill fills res with the keys at rev, after the given changes of the commit.
func (t *txn) fill(res *pb.RangeResponse, r *pb.RangeRequest, rev int64, changes []change) error {
	keys := keyRange{r.Key, r.RangeEnd}
	changed := changesIn(keys, changes)
	p := newRangePage(t.attempt, r)
	var err error
	switch {
	case len(changed) == 0 && keys.single():
		err = p.addKey(r.Key, rev)
	case len(changed) == 0 && r.CountOnly:
		p.count, err = t.count(t.ctx, keys, rev)
	case len(changed) == 0 && p.direction == ascending:
		err = p.addFirst(keys, rev)
	case !keys.single():
		err = t.scan(t.ctx, keys, rev, func(key []byte, e *store.Event) error {
			if changed[string(key)] {
				return nil
			}
			return p.addFile(key, e)
		})
	}
	if err != nil {
		return err
	}
	for key := range changed {
		if err := p.addKey([]byte(key), t.revAfter); err != nil {
			return err
		}
	}

	res.Count = p.count
	res.Kvs, res.More = p.result()
	if r.KeysOnly {
		for _, kv := range res.Kvs {
			kv.Value = nil
		}
	}
	if t.streamed {
		return nil // only the values of one part are sent at a time
	}
	return t.chargeValues(res.Kvs...)
}

// direction is the sign of an order.
type direction int

const (
	ascending  direction = 1
	descending direction = -1
)

// rangePage collects the response to a RangeRequest from keys that arrive in any order. It counts
// all of them. If the order of keys decides which ones are returned, it keeps only those.
type rangePage struct {
	a     *attempt
	r     *pb.RangeRequest
	count int64
	kvs   []*mvccpb.KeyValue

	// keep is the number of keys that matter: the first ones in this direction. No key beyond
	// cutoff is among them.
	keep      int
	direction direction
	cutoff    []byte // nil until there are enough keys
}

func newRangePage(a *attempt, r *pb.RangeRequest) *rangePage {
	p := &rangePage{a: a, r: r, keep: math.MaxInt, direction: ascending}
	byKey := r.SortTarget == pb.RangeRequest_KEY
	if byKey && r.SortOrder == pb.RangeRequest_DESCEND {
		p.direction = descending
	}
	filtered := r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision != 0
	cutFirst := r.SortOrder == pb.RangeRequest_NONE && !filtered // etcd then cuts before it sorts
	if r.Limit > 0 && (byKey || cutFirst) {
		p.keep = int(min(r.Limit, math.MaxInt32-1)) + 1 // one more shows that there are more
	}
	return p
}

// compare compares two keys in the direction of p.
func (p *rangePage) compare(a, b []byte) int { return int(p.direction) * bytes.Compare(a, b) }

// addKey adds a key if it exists at rev.
func (p *rangePage) addKey(key []byte, rev int64) error {
	kv, err := p.a.keyAt(p.a.ctx, key, rev)
	if kv == nil {
		return err
	}
	p.count++
	return p.offer(kv)
}

// addFirst adds the keys at rev until p is full, and only counts the others. p must be ascending.
func (p *rangePage) addFirst(keys keyRange, rev int64) error {
	a := p.a
	sc := scanner{keys: keys}
	err := a.runScan(a.ctx, &sc, rev, func(key []byte, e *store.Event) error {
		if p.cutoff != nil {
			sc.keys.end = p.cutoff
		}
		return p.addFile(key, e)
	})
	if err != nil || p.cutoff == nil {
		return err
	}
	p.count, err = a.count(a.ctx, keys, rev)
	if err != nil {
		return err
	}
	a.counts.add(keys, rev, p.count)
	return nil
}

// addFile adds a key that a scan has found.
func (p *rangePage) addFile(key []byte, e *store.Event) error {
	p.count++
	if p.r.CountOnly || p.cutoff != nil && p.compare(key, p.cutoff) > 0 {
		return nil
	}
	return p.offer(keyValue(bytes.Clone(key), fileOf(e)))
}

// offer makes kv a candidate for the response, if it passes the filters.
func (p *rangePage) offer(kv *mvccpb.KeyValue) error {
	r := p.r
	passes := within(kv.ModRevision, r.MinModRevision, r.MaxModRevision) &&
		within(kv.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision)
	if r.CountOnly || !passes {
		return nil
	}
	p.kvs = append(p.kvs, kv)
	if len(p.kvs)/2 >= p.keep {
		p.trim()
	}
	return p.a.charge(len(kv.Key))
}

// within reports whether n is between low and high. A bound of 0 means none.
func within(n, low, high int64) bool {
	return (low == 0 || n >= low) && (high == 0 || n <= high)
}

// trim sorts the candidates by key, and drops those that don't matter.
func (p *rangePage) trim() {
	slices.SortFunc(p.kvs, func(a, b *mvccpb.KeyValue) int { return p.compare(a.Key, b.Key) })
	if len(p.kvs) <= p.keep {
		return
	}
	for _, kv := range p.kvs[p.keep:] {
		p.a.uncharge(len(kv.Key))
	}
	p.kvs = p.kvs[:p.keep]
	p.cutoff = p.kvs[p.keep-1].Key
}

// result applies the order and the limit of the request.
func (p *rangePage) result() (kvs []*mvccpb.KeyValue, more bool) {
	p.trim()
	compare := comparatorFor(p.r.SortTarget)
	switch {
	case p.r.SortTarget == pb.RangeRequest_KEY:
	case p.r.SortOrder == pb.RangeRequest_DESCEND:
		slices.SortFunc(p.kvs, func(a, b *mvccpb.KeyValue) int { return compare(b, a) })
	default:
		slices.SortFunc(p.kvs, compare)
	}
	if 0 < p.r.Limit && p.r.Limit < int64(len(p.kvs)) {
		return p.kvs[:p.r.Limit], true
	}
	return p.kvs, false
}

// comparatorFor returns the comparison for a sort target, or nil if the target is unknown.
func comparatorFor(target pb.RangeRequest_SortTarget) func(a, b *mvccpb.KeyValue) int {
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

func byKey(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
