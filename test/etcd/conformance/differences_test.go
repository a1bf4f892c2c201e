package conformance

import (
	"bytes"
	"context"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// This file has all that TestDifferential does not compare.
//
// These requests are never generated:
//
//   - Those above doozer's limits, and those for members, users and maintenance. The tests of
//     server/etcd cover them.
//   - Grants without an id, and leases short enough to expire. Their results are random.
//   - Locks and campaigns that have to wait, or whose key exists. The port writes that key
//     again, and etcd only if its value changes.
//   - Watches from a future revision, which has no translation yet.
//   - RangeStream with a sort order or a filter. etcd rejects them, and the port serves them.
//   - A negative limit in RangeStream, and a negative revision there or in a transaction. For
//     the port they mean "none" and "current", as they do for etcd in Range.
//
// The events of a watch are compared as one list. etcd may join several revisions in a
// response, and puts its current revision into the header. The port sends each revision alone.

// ignoreDifferences clears the fields of a response that may differ. compacted is etcd's
// compacted revision.
func ignoreDifferences(request, response proto.Message, compacted int64) {
	for _, h := range parts[*pb.ResponseHeader](response) {
		h.ClusterId, h.MemberId, h.RaftTerm = 0, 0, 0 // each cluster has its own
	}
	switch res := response.(type) {
	case *pb.LeaseTimeToLiveResponse:
		res.TTL = min(res.TTL, 1)                // depends on the clock
		slices.SortFunc(res.Keys, bytes.Compare) // etcd's order is random
	case *pb.WatchResponse:
		if res.CompactRevision != 0 {
			res.Header.Revision = 0 // etcd sends none, and the port its current one
		}
		for _, ev := range res.Events {
			if ev.Kv.ModRevision == compacted {
				ev.PrevKv = nil // etcd has lost it, and the port has not
			}
		}
	}
	// With keys_only, etcd omits the lease unless it sorts by value. The port always has it.
	if slices.ContainsFunc(parts[*pb.RangeRequest](request), (*pb.RangeRequest).GetKeysOnly) {
		for _, res := range parts[*pb.RangeResponse](response) {
			for _, kv := range parts[*mvccpb.KeyValue](res) {
				if len(kv.Value) == 0 {
					kv.Lease = 0
				}
			}
		}
	}
}

// sameError reports whether the code and text of two errors are equal. etcd's Lock and Election
// services change each code to Unknown, and the port keeps it.
func sameError(request proto.Message, etcd, port string) bool {
	if pkg := proto.MessageName(request).Parent(); pkg == "v3lockpb" || pkg == "v3electionpb" {
		port = strings.Replace(port, "code = NotFound", "code = Unknown", 1)
	}
	return etcd == port
}

// onlyEtcdAccepts reports whether a request may put a key and also delete it, and etcd's check
// misses that. The port rejects all such requests. etcd's check misses ranges without an end,
// and a nested deletion after a nested put.
func onlyEtcdAccepts(ctx context.Context, etcd *grpc.ClientConn, request proto.Message) bool {
	r, ok := request.(*pb.TxnRequest)
	if !ok || !putsAndDeletes(r) {
		return false
	}
	// This transaction is checked like r, but does nothing.
	_, err := pb.NewKVClient(etcd).Txn(ctx, &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}}})
	return err == nil
}

func putsAndDeletes(r *pb.TxnRequest) bool {
	for _, txn := range parts[*pb.TxnRequest](r) {
		for _, ops := range [][]*pb.RequestOp{txn.Success, txn.Failure} {
			for i, a := range ops {
				for j, b := range ops {
					if i != j && deletesAny(parts[*pb.DeleteRangeRequest](a), parts[*pb.PutRequest](b)) {
						return true
					}
				}
			}
		}
	}
	return false
}

func deletesAny(dels []*pb.DeleteRangeRequest, puts []*pb.PutRequest) bool {
	for _, del := range dels {
		for _, put := range puts {
			key, from, end := string(put.Key), string(del.Key), string(del.RangeEnd)
			if end == "" && key == from || key >= from && (end == "\x00" || key < end) {
				return true
			}
		}
	}
	return false
}
