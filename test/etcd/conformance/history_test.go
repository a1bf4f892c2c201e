package conformance

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

// history is doozer's history in the form that etcd's checker needs. The checker expects the
// revisions 1, 2, 3, so the records of the clients are renumbered after the run. The clients
// themselves see the real revisions, with their gaps.
type history struct {
	revs     revisions
	requests []model.EtcdRequest // that have changed something; etcd takes them from its log
	granted  map[int64]bool
	// compactions has the rev of the first compaction at each revision.
	compactions map[int64]int64
	// helped has the leases whose revocation was completed by a request other than its own.
	helped map[int64]bool
}

func readHistory(t *testing.T, db *client.Client) *history {
	h := &history{revs: revisions{0}, granted: map[int64]bool{}, compactions: map[int64]int64{}, helped: map[int64]bool{}}
	var step []client.Event
	for ev, err := range db.Log(t.Context(), "/etcd*/**", client.From(1)) {
		check(t, err)
		switch {
		case ev.Path == etcdfile.Compacted:
			rev, err := strconv.ParseInt(string(ev.Value), 10, 64)
			check(t, err)
			h.add(step)
			step = nil
			h.compact(rev)
		case etcdfile.Key(ev.Path) == nil:
		case len(step) > 0 && step[0].Rev != ev.Rev:
			h.add(step)
			step = []client.Event{ev}
		default:
			step = append(step, ev)
		}
	}
	h.add(step)
	return h
}

func (h *history) compact(rev int64) {
	if n := h.revs.floor(rev); h.compactions[n] == 0 {
		h.compactions[n] = rev
		h.requests = append(h.requests, model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: n}})
	}
}

// add adds the changes of keys at one rev.
func (h *history) add(step []client.Event) {
	if len(step) == 0 {
		return
	}
	h.revs = append(h.revs, step[0].Rev)
	if rest, ok := strings.CutPrefix(step[0].Message, "etcd lease "); ok {
		name, how, _ := strings.Cut(rest, " ")
		id := etcdfile.LeaseID(name)
		h.helped[id] = how == "has ended"
		h.requests = append(h.requests, model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: id}})
		return
	}
	txn := new(model.TxnRequest)
	for _, ev := range step {
		key := etcdfile.Key(ev.Path)
		op := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: string(key)}}
		if !ev.Del {
			lease := etcdfile.MetaOf(key, ev.Message, ev.Rev).Lease
			op = model.EtcdOperation{
				Type: model.PutOperation,
				Put:  model.PutOptions{Key: string(key), Value: model.ToValueOrHash(string(ev.Value)), LeaseID: lease},
			}
			h.grant(lease)
		}
		txn.OperationsOnSuccess = append(txn.OperationsOnSuccess, op)
	}
	h.requests = append(h.requests, model.EtcdRequest{Type: model.Txn, Txn: txn})
}

// grant adds a lease before its first use.
func (h *history) grant(id int64) {
	if id != 0 && !h.granted[id] {
		h.granted[id] = true
		h.requests = append(h.requests, model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: &model.LeaseGrantRequest{LeaseID: id}})
	}
}

// replace applies f to a revision. Zero and negative numbers have other meanings.
func replace(rev *int64, f func(int64) int64) {
	if *rev > 0 {
		*rev = f(*rev)
	}
}

// renumber changes all revs in the record of a client to revisions.
func (h *history) renumber(r *report.ClientReport) {
	r.KeyValue = slices.DeleteFunc(r.KeyValue, h.repeatsCompaction)
	for i := range r.KeyValue {
		op := &r.KeyValue[i]
		request := op.Input.(model.EtcdRequest)
		response := op.Output.(model.MaybeEtcdResponse)
		replace(&response.Revision, h.revs.floor)
		switch request.Type {
		case model.Range:
			replace(&request.Range.Revision, h.revs.floor)
			h.renumberRange(response.Range)
		case model.Txn:
			for i := range request.Txn.Conditions {
				replace(&request.Txn.Conditions[i].ExpectedRevision, h.revs.exact)
			}
			for i := 0; response.Txn != nil && i < len(response.Txn.Results); i++ {
				h.renumberRange(&response.Txn.Results[i].RangeResponse)
			}
		case model.Compact:
			if response.ClientError == mvcc.ErrFutureRev.Error() {
				replace(&request.Compact.Revision, h.revs.ceiling)
			} else {
				replace(&request.Compact.Revision, h.revs.floor)
			}
		case model.LeaseRevoke:
			// Unlike in etcd, this response may have a later revision than the deletions.
			if response.Error == "" && h.helped[request.LeaseRevoke.LeaseID] {
				response = model.MaybeEtcdResponse{Persisted: true}
			}
		}
		op.Output, op.Metadata = response, response
	}
	for i := range r.Watch {
		h.renumberWatch(&r.Watch[i])
	}
}

// repeatsCompaction reports whether op succeeded at a revision that was already compacted.
// That is correct, because it asked for a later rev in the same gap.
func (h *history) repeatsCompaction(op porcupine.Operation) bool {
	if op.Output.(model.MaybeEtcdResponse).Compact == nil {
		return false
	}
	rev := op.Input.(model.EtcdRequest).Compact.Revision
	first, ok := h.compactions[h.revs.floor(rev)]
	return ok && rev > first
}

func (h *history) renumberRange(r *model.RangeResponse) {
	for i := 0; r != nil && i < len(r.KVs); i++ {
		replace(&r.KVs[i].ModRevision, h.revs.exact)
	}
}

func (h *history) renumberWatch(w *model.WatchOperation) {
	replace(&w.Request.Revision, h.revs.ceiling)
	for i := range w.Responses {
		res := &w.Responses[i]
		replace(&res.Revision, h.revs.floor)
		for i := range res.Events {
			ev := &res.Events[i]
			replace(&ev.Revision, h.revs.exact)
			if ev.PrevValue != nil {
				replace(&ev.PrevValue.ModRevision, h.revs.exact)
			}
		}
	}
}

// narrow shortens the interval of each request that succeeded. Requests take effect in the
// order of their revisions. So none does before one with a lower revision began, or after one
// with a higher revision returned.
//
// Shorter intervals can't make a wrong history pass. They keep the checker fast, which would
// otherwise try all orders of the requests that overlap a slow one.
func narrow(reports []report.ClientReport) {
	byRevision := map[int64][]*porcupine.Operation{}
	for _, r := range reports {
		for i, op := range r.KeyValue {
			if n := op.Output.(model.MaybeEtcdResponse).Revision; n > 0 {
				byRevision[n] = append(byRevision[n], &r.KeyValue[i])
			}
		}
	}
	order := slices.Sorted(maps.Keys(byRevision))
	began, returned := int64(0), int64(math.MaxInt64)
	for _, n := range order {
		earliest := began + 1
		for _, op := range byRevision[n] {
			if op.Call < earliest && earliest < op.Return {
				op.Call = earliest
			}
			began = max(began, op.Call)
		}
	}
	for _, n := range slices.Backward(order) {
		latest := returned
		for _, op := range byRevision[n] {
			if op.Call < latest && latest < op.Return {
				op.Return = latest
			}
			returned = min(returned, op.Return)
		}
	}
}
