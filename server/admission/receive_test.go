package admission

import (
	"runtime"
	"runtime/debug"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// If the pending writes need all room in the heap, only etcd's writes are still decoded.
func TestFullHeapRefusesWriteBeforeDecoding(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 20))
	runtime.GC()
	limits := quota.Limits{}.OrDefault()
	share := quota.NewShares(&limits, nil, nil).Of(access.Permit{})
	share.Reserve(quota.ProposalBytes, 8<<20)

	large := make([]byte, 100<<10)
	for request, want := range map[proto.Message]codes.Code{
		&doozerpb.SetRequest{Value: large}:                        codes.ResourceExhausted,
		&doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Value: large}}}: codes.ResourceExhausted,
		&doozerpb.SetRequest{Value: []byte("small")}:              codes.OK,
		&pb.PutRequest{Value: large}:                              codes.OK,
	} {
		data, err := proto.Marshal(request)
		if err != nil {
			t.Fatal(err)
		}
		next := func(m any) error { return wire.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, m) }
		in := &callReceiver{share: share, next: next, hold: share.NewRequestHold()}
		decoded := request.ProtoReflect().New().Interface()
		err = in.receive(decoded)
		if status.Code(err) != want || proto.Equal(decoded, request) != (want == codes.OK) {
			t.Errorf("%T of %d bytes: %v, want %v", request, len(data), err, want)
		}
		in.hold.Release()
	}
}
