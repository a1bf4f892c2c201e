package wire

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/format/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

func nested(levels int) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for range levels {
		txn = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}
	}
	return txn
}

func TestMeasure(t *testing.T) {
	cond := &doozerpb.Condition{If: &doozerpb.If{}}
	for name, row := range map[string]struct {
		m        proto.Message
		elements int
		err      error
	}{
		"scalars": {m: &doozerpb.GetRequest{Path: "/a", Rev: 1}},
		"the largest transaction": {m: &doozerpb.TxnRequest{
			Conditions: slices.Repeat([]*doozerpb.Condition{cond}, store.MaxTxnParts),
			Ops:        slices.Repeat([]*doozerpb.Op{{}}, store.MaxTxnParts),
		}, elements: 3 * store.MaxTxnParts},
		"too many messages": {m: &doozerpb.TxnRequest{Ops: slices.Repeat([]*doozerpb.Op{{}}, frame.MaxElements+1)}, err: errTooManyElements},
		"numbers":           {m: &doozerpb.WatchesRequest{Close: []uint64{1, 1 << 40, 0}}, elements: 3},
		"too many numbers":  {m: &doozerpb.WatchesRequest{Close: make([]uint64, frame.MaxElements+1)}, err: errTooManyElements},
		"nested":            {m: nested(128), elements: 256},
		"too deep":          {m: nested(frame.MaxDepth), err: frame.ErrTooDeep},
	} {
		b, _ := proto.Marshal(row.m)
		size, err := Measure(b, row.m)
		if err != row.err || err == nil && size != len(b)+row.elements*elementBytes {
			t.Errorf("%s: %d bytes for %d, %v; want %d elements, %v", name, size, len(b), err, row.elements, row.err)
		}
	}
}

func TestUnknownFieldsAreDropped(t *testing.T) {
	var m doozerpb.WatchRequest
	if err := Unmarshal(AppendBytes(nil, 15, "unknown"), &m); err != nil || proto.Size(&m) > 0 {
		t.Errorf("got %v, %v", &m, err)
	}
}

func TestLargeMessageRefersToValues(t *testing.T) {
	value := bytes.Repeat([]byte("v"), 1<<20)
	keys := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 7}, Count: 3, More: true}
	for i := range 2000 {
		keys.Kvs = append(keys.Kvs, &mvccpb.KeyValue{Key: value[:i%300], Value: value[:i], Version: int64(i)})
	}
	keys.Kvs = append(keys.Kvs, &mvccpb.KeyValue{Value: value})
	get := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: keys}}
	want := &pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{get, {}, get}}
	parts, err := NewCodec().Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got pb.TxnResponse
	if err := proto.Unmarshal(parts.Materialize(), &got); err != nil || !proto.Equal(&got, want) {
		t.Errorf("the message has changed: %v", err)
	}
	copied := 0
	for _, part := range parts {
		if data := part.ReadOnlyData(); &data[0] != &value[0] {
			copied += len(data)
		}
	}
	if copied > parts.Len()/8 {
		t.Errorf("%d of %d bytes were copied", copied, parts.Len())
	}
}

// Below 4 MiB, only large values are worth a reference.
func TestSmallerMessageRefersToLargeValues(t *testing.T) {
	for _, row := range []struct {
		keys, size int
		refers     bool
	}{{1, 1000, false}, {1000, 1000, false}, {1, 64 << 10, true}, {3, 1 << 20, true}} {
		value := make([]byte, row.size)
		keys := &pb.RangeResponse{Kvs: slices.Repeat([]*mvccpb.KeyValue{{Value: value}}, row.keys)}
		parts, err := NewCodec().Marshal(&pb.TxnResponse{Responses: []*pb.ResponseOp{{Response: &pb.ResponseOp_ResponseRange{ResponseRange: keys}}}})
		refers := slices.ContainsFunc(parts, func(part mem.Buffer) bool { return &part.ReadOnlyData()[0] == &value[0] })
		if err != nil || refers != row.refers {
			t.Errorf("%+v: refers to the value: %v, %v", row, refers, err)
		}
	}
}
