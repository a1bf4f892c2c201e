package conformance

import (
	"io"
	"net"
	"path"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestCanaries puts a proxy with a bug before each port. etcd's checker must reject the history.
func TestCanaries(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	// To reject a history, the checker tries all orders of concurrent requests.
	few := traffic.Profile{KeyValue: &traffic.KeyValue{MemberClientCount: 3, MaximalQPS: 500, MaxNonUniqueRequestConcurrency: 1}, Watch: &traffic.Watch{}}
	for _, tc := range []struct {
		name    string
		load    traffic.Traffic
		bug     func(proto.Message) bool // reports whether it has changed the message
		verdict string
	}{
		{"stale reads", traffic.EtcdPut, readFromEmptyStore, "linearization: Failure: illegal"},
		{"wrong conditions", traffic.Kubernetes, invertCondition, "linearization: Failure: illegal"},
		{"lost events", traffic.EtcdPut, dropEvent, "watch: Failure: broke Re"}, // Reliable or Resumable
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			// Some changes may be invisible, such as those of reads that began before the first
			// write. There are more changes than clients.
			var mu sync.Mutex
			left := 0
			setLeft := func(n int) { mu.Lock(); left = n; mu.Unlock() }
			change := func(m proto.Message) {
				mu.Lock()
				defer mu.Unlock()
				if left > 0 && tc.bug(m) {
					left--
				}
			}
			r := startRun(t, setup{tc.load, few}, func(addr string) string { return startProxy(t, addr, change) })
			db := r.Client()
			r.awaitWrites(db)
			setLeft(10)
			poll.Until(t, "the bug", func() bool { mu.Lock(); defer mu.Unlock(); return left == 0 })
			if err := r.finish(zap.NewNop()).Error(); err == nil || !strings.HasPrefix(err.Error(), tc.verdict) {
				t.Errorf("the verdict is %v, want %s", err, tc.verdict)
			}
		})
	}
}

func readFromEmptyStore(m proto.Message) bool {
	res, ok := m.(*pb.RangeResponse)
	if ok {
		res.Header.Revision = 1
		res.Kvs = nil
		res.Count = 0
	}
	return ok
}

func invertCondition(m proto.Message) bool {
	r, ok := m.(*pb.TxnRequest)
	if ok {
		r.Compare[0].Result = pb.Compare_NOT_EQUAL
	}
	return ok
}

// dropEvent drops the first event of a transaction that has several.
func dropEvent(m proto.Message) bool {
	res, ok := m.(*pb.WatchResponse)
	if ok = ok && len(res.Events) > 1; ok {
		res.Events = res.Events[1:]
	}
	return ok
}

// startProxy relays all calls to a port, and returns its own address. It passes each request
// and response to change.
func startProxy(t *testing.T, port string, change func(proto.Message)) string {
	conn := dial(t, port)
	relay := func(recv, send func(any) error, d protoreflect.MessageDescriptor) error {
		typ, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
		for err == nil {
			m := typ.New().Interface()
			if err = recv(m); err == nil {
				change(m)
				err = send(m)
			}
		}
		if err == io.EOF {
			return nil
		}
		return err
	}
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, front grpc.ServerStream) error {
		name, _ := grpc.MethodFromServerStream(front)
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(path.Dir(name)[1:] + "." + path.Base(name)))
		if err != nil {
			return err
		}
		back, err := conn.NewStream(front.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, name)
		if err != nil {
			return err
		}
		method := d.(protoreflect.MethodDescriptor)
		go func() {
			_ = relay(front.RecvMsg, back.SendMsg, method.Input()) // the other direction has the error too
			_ = back.CloseSend()
		}()
		return relay(back.RecvMsg, front.SendMsg, method.Output())
	}))
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	go s.Serve(lis)
	t.Cleanup(s.Stop)
	return lis.Addr().String()
}
