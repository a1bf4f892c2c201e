package drill

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/format/errcode"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// observer records the changes that one node reports as committed. It watches all
// paths from the first rev on, and starts a new watch whenever one ends. It
// implements the protocol itself, so that a bug of the client library can't hide a
// bug of the node. It connects to the node directly, not through the link for
// clients.
type observer struct {
	name string
	node *testbed.Node
	conn *grpc.ClientConn

	mu       sync.Mutex
	segments []check.WatchSegment // guarded by mu
	marked   int64                // all changes up to this rev were received or skipped; guarded by mu
}

const (
	everything   = "/**"
	progressEach = 200 * time.Millisecond
	redialEvery  = 10 * time.Millisecond
)

// dialNode returns a connection to one address. It reconnects until it succeeds.
func dialNode(c *testbed.Cluster, addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr,
		grpc.WithTransportCredentials(c.Credentials()), grpc.WithNoProxy(), grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: redialEvery, Multiplier: 1, MaxDelay: redialEvery},
			MinConnectTimeout: time.Second,
		}))
}

// observe starts an observer of n. It runs until ctx is canceled.
func observe(ctx context.Context, c *testbed.Cluster, n *testbed.Node, running *sync.WaitGroup) (*observer, error) {
	conn, err := dialNode(c, n.Listen())
	if err != nil {
		return nil, err
	}
	o := &observer{name: n.Name, node: n, conn: conn}
	running.Go(func() {
		defer conn.Close()
		o.run(ctx)
	})
	return o, nil
}

func (o *observer) run(ctx context.Context) {
	for next := o.stream(ctx, 1); sleep.For(ctx, redialEvery) == nil; {
		next = o.stream(ctx, next)
	}
}

// stream records one stream, starting at rev next, and returns the rev at which the
// next stream should start. If the node no longer has rev next, the next stream
// starts at the first change in its history.
func (o *observer) stream(ctx context.Context, next int64) int64 {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := doozerpb.NewDoozerClient(o.conn).Watch(ctx, &doozerpb.WatchRequest{
		Glob: everything, From: next, Local: true, NoResync: true, ProgressMs: uint32(progressEach.Milliseconds()),
	})
	if err != nil {
		return next
	}
	o.mu.Lock()
	o.segments = append(o.segments, check.WatchSegment{From: o.name})
	o.mu.Unlock()
	for {
		res, err := stream.Recv()
		if late := errcode.Detail(err); late.GetCode() == doozerpb.Code_TOO_LATE {
			return max(next, late.GetRev()+1)
		}
		if err != nil {
			return next
		}
		next = o.record(res, next)
	}
}

// record adds the events of one message.
func (o *observer) record(res *doozerpb.WatchResponse, next int64) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.segments[len(o.segments)-1]
	for _, e := range res.GetEvents() {
		s.Events = append(s.Events, eventOf(e))
		next = e.GetRev() + 1
	}
	o.marked = max(o.marked, res.GetRev())
	return next
}

// markedRev returns the rev up to which all changes were delivered.
func (o *observer) markedRev() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.marked
}

// recorded returns all recorded events.
func (o *observer) recorded() []check.WatchSegment {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.segments
}

func eventOf(e *doozerpb.Event) check.Event {
	return check.Event{
		Path: e.GetPath(), Value: string(e.GetValue()), Rev: e.GetRev(),
		Del: e.GetKind() == doozerpb.Event_DEL, ID: e.GetMessage(),
	}
}
