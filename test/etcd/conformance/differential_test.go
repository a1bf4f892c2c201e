package conformance

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

var requests = flag.Int("requests", 0, "number of requests of TestDifferential (default: by tier)")

// patience limits each wait in real time. Only a hang exceeds it.
const patience = 5 * time.Minute

// An epoch is a part of a differential test. Its watches are opened before and after its
// requests, and read at its end. Only its first request compacts, before any watch is open,
// because etcd's events depend on whether they were sent before a compaction.
type epoch struct {
	compaction   exchange
	live         []exchange
	calls        []exchange
	past         []exchange
	compactedRev int64
}

// exchange is a request and what etcd has responded.
type exchange struct {
	request proto.Message
	outcome
}

// outcome has the responses to a request, and the code and text of its error.
type outcome struct {
	Responses []proto.Message
	Error     string
}

// TestDifferential first records what etcd does. Then it replays that in simulated time, where
// a slow machine causes no timeouts.
func TestDifferential(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	const epochSize = 100
	seeds, total := 4, 4000
	if need.AtLeast(need.Long) {
		seeds, total = 12, 60_000
	}
	if *requests > 0 {
		total = *requests
	}
	for i := range uint64(seeds) {
		seed := need.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := newGenerator(seed)
			epochs := record(t, g, total/seeds/epochSize, epochSize)
			doozertest.Run(t, threePorts, func(t *testing.T, c *doozertest.Cluster) {
				r := &replayer{t: t, rand: g.Rand}
				for _, n := range c.Nodes() {
					r.ports = append(r.ports, dial(t, n.EtcdAddr(), grpc.WithContextDialer(c.Dial)))
				}
				r.revs = revisions{r.sync(r.ports[0])}
				for _, e := range epochs {
					r.replay(e)
				}
				t.Logf("equal: %d requests, of which %d failed; %d events. Not sent: %d transactions", r.requests, r.errors, r.events, g.skipped)
				if r.events < r.requests/10 || r.errors > r.requests/2 {
					t.Error("too few requests had an effect")
				}
			})
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dial(t *testing.T, addr string, opts ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// startEtcd starts a real etcd with one member.
func startEtcd(t *testing.T) *embed.Etcd {
	cfg := embed.NewConfig()
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.Dir = t.TempDir()
	cfg.ListenClientUrls = anyPort
	cfg.ListenPeerUrls = anyPort
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = anyPort, anyPort
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.UnsafeNoFsync = true
	cfg.EnableGRPCGateway = false
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(cfg)
	check(t, err)
	<-e.Server.ReadyNotify()
	return e
}

// record sends n epochs of the given size to a new etcd.
func record(t *testing.T, g *generator, n, size int) (epochs []epoch) {
	etcd := startEtcd(t)
	defer etcd.Close()
	conn := dial(t, etcd.Clients[0].Addr().String())
	defer conn.Close()
	send := func(r proto.Message) exchange {
		x := exchange{r, call(t.Context(), conn, r)}
		g.rev = etcd.Server.KV().Rev()
		g.compacted = etcd.Server.KV().FirstRev()
		res, err := etcd.Server.Range(t.Context(), &pb.RangeRequest{Key: []byte(contested + "/"), RangeEnd: []byte(contested + "0"), Serializable: true})
		check(t, err)
		g.candidates = res.Kvs
		return x
	}
	for range n {
		var e epoch
		var watches []func() outcome
		open := func(r *pb.WatchCreateRequest) exchange {
			watches = append(watches, watch(t, conn, r))
			return exchange{request: r}
		}
		e.compaction = send(g.compaction())
		e.compactedRev = g.compacted
		e.live = []exchange{open(g.watchAll()), open(g.watch(0)), open(g.watch(0)), open(g.watch(g.pastRev()))}
		for len(e.calls) < size-2 {
			if r := g.request(); onlyEtcdAccepts(t.Context(), conn, r) {
				g.skipped++
			} else {
				e.calls = append(e.calls, send(r))
			}
		}
		// etcd reports no progress before a watch's first revision.
		e.calls = append(e.calls, send(&pb.PutRequest{Key: g.key()}))
		e.past = []exchange{open(g.watch(g.pastRev())), open(g.watch(g.pastRev())), open(g.watch(g.compacted))}
		for i, finish := range watches {
			if i < len(e.live) {
				e.live[i].outcome = finish()
			} else {
				e.past[i-len(e.live)].outcome = finish()
			}
		}
		epochs = append(epochs, e)
	}
	return epochs
}

// replayer sends recorded requests to random ports.
type replayer struct {
	t     *testing.T
	rand  *rand.Rand
	ports []*grpc.ClientConn
	revs  revisions

	requests, errors, events int
}

func (r *replayer) replay(e epoch) {
	var watches []func() outcome
	open := func(list []exchange) {
		for _, x := range list {
			watches = append(watches, watch(r.t, r.port(), r.revs.toDoozer(x.request).(*pb.WatchCreateRequest)))
		}
	}
	r.send(e.compaction)
	open(e.live)
	for _, x := range e.calls {
		r.send(x)
	}
	open(e.past)
	for i, x := range slices.Concat(e.live, e.past) {
		r.compare(x, watches[i](), e.compactedRev)
		for _, m := range x.Responses {
			r.events += len(m.(*pb.WatchResponse).Events)
		}
	}
}

func (r *replayer) port() *grpc.ClientConn { return r.ports[r.rand.IntN(len(r.ports))] }

// sync waits until a port has all writes, and returns its revision.
func (r *replayer) sync(port *grpc.ClientConn) int64 {
	res, err := pb.NewKVClient(port).Range(r.t.Context(), &pb.RangeRequest{Key: []byte("none")})
	check(r.t, err)
	return res.Header.Revision
}

func (r *replayer) send(x exchange) {
	port := r.port()
	if slices.ContainsFunc(parts[*pb.RangeRequest](x.request), (*pb.RangeRequest).GetSerializable) {
		r.sync(port)
	}
	got := call(r.t.Context(), port, r.revs.toDoozer(x.request))
	if x.revision() > int64(len(r.revs)) && got.revision() > r.revs[len(r.revs)-1] {
		r.revs = append(r.revs, got.revision())
	}
	r.compare(x, got, 0)
	r.requests++
	if x.Error != "" {
		r.errors++
	}
}

func (r *replayer) compare(x exchange, got outcome, compacted int64) {
	for _, m := range got.Responses {
		r.revs.toEtcd(m)
	}
	for _, m := range slices.Concat(x.Responses, got.Responses) {
		ignoreDifferences(x.request, m, compacted)
	}
	if !sameError(x.request, x.Error, got.Error) || !slices.EqualFunc(x.Responses, got.Responses, proto.Equal) {
		r.t.Fatalf("request %d, at revision %d: %T %v\n(-etcd +doozer)\n%s",
			r.requests, len(r.revs), x.request, x.request, cmp.Diff(x.outcome, got, protocmp.Transform()))
	}
}

// revision returns the revision in the header of the first response, or 0.
func (o outcome) revision() int64 {
	if len(o.Responses) == 0 {
		return 0
	}
	return o.Responses[0].(interface{ GetHeader() *pb.ResponseHeader }).GetHeader().GetRevision()
}

func outcomeOf(res proto.Message, err error) outcome {
	if err != nil {
		return outcome{Error: status.Convert(err).String()}
	}
	return outcome{Responses: []proto.Message{res}}
}

// streamedRange is a RangeRequest for RangeStream.
type streamedRange struct{ *pb.RangeRequest }

// call sends a request that has one response.
func call(ctx context.Context, conn *grpc.ClientConn, request proto.Message) outcome {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	kv := pb.NewKVClient(conn)
	lease := pb.NewLeaseClient(conn)
	lock := v3lockpb.NewLockClient(conn)
	election := v3electionpb.NewElectionClient(conn)
	switch r := request.(type) {
	case *pb.RangeRequest:
		return outcomeOf(kv.Range(ctx, r))
	case streamedRange:
		all := new(pb.RangeStreamResponse)
		stream, err := kv.RangeStream(ctx, r.RangeRequest)
		for err == nil {
			var part *pb.RangeStreamResponse
			if part, err = stream.Recv(); err == nil {
				proto.Merge(all, part)
			}
		}
		if err == io.EOF {
			err = nil
		}
		return outcomeOf(all.RangeResponse, err)
	case *pb.PutRequest:
		return outcomeOf(kv.Put(ctx, r))
	case *pb.DeleteRangeRequest:
		return outcomeOf(kv.DeleteRange(ctx, r))
	case *pb.TxnRequest:
		return outcomeOf(kv.Txn(ctx, r))
	case *pb.CompactionRequest:
		return outcomeOf(kv.Compact(ctx, r))
	case *pb.LeaseGrantRequest:
		return outcomeOf(lease.LeaseGrant(ctx, r))
	case *pb.LeaseRevokeRequest:
		return outcomeOf(lease.LeaseRevoke(ctx, r))
	case *pb.LeaseTimeToLiveRequest:
		return outcomeOf(lease.LeaseTimeToLive(ctx, r))
	case *pb.LeaseLeasesRequest:
		return outcomeOf(lease.LeaseLeases(ctx, r))
	case *v3lockpb.LockRequest:
		return outcomeOf(lock.Lock(ctx, r))
	case *v3lockpb.UnlockRequest:
		return outcomeOf(lock.Unlock(ctx, r))
	case *v3electionpb.CampaignRequest:
		return outcomeOf(election.Campaign(ctx, r))
	case *v3electionpb.ProclaimRequest:
		return outcomeOf(election.Proclaim(ctx, r))
	case *v3electionpb.LeaderRequest:
		return outcomeOf(election.Leader(ctx, r))
	case *v3electionpb.ResignRequest:
		return outcomeOf(election.Resign(ctx, r))
	}
	stream, err := lease.LeaseKeepAlive(ctx)
	if err != nil {
		return outcomeOf(nil, err)
	}
	_ = stream.Send(request.(*pb.LeaseKeepAliveRequest)) // Recv returns the error
	return outcomeOf(stream.Recv())
}

// watch creates a watch. finish reads it up to the current revision, and cancels it. The
// outcome has these responses: creation, all events, progress and cancellation.
func watch(t *testing.T, conn *grpc.ClientConn, r *pb.WatchCreateRequest) (finish func() outcome) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	check(t, err)
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	res, err := stream.Recv()
	check(t, err)
	return func() outcome {
		defer cancel()
		events := new(pb.WatchResponse)
		o := outcome{Responses: []proto.Message{res, events}}
		id := res.WatchId
		stop := askForProgress(stream)
		defer stop()
		for complete := false; !res.Canceled; {
			res, err = stream.Recv()
			check(t, err)
			switch {
			case len(res.Events) > 0 && !complete:
				events.WatchId = res.WatchId
				events.Events = append(events.Events, res.Events...)
			case len(res.Events) > 0 || res.Canceled:
				o.Responses = append(o.Responses, res)
			case !complete:
				o.Responses = append(o.Responses, res)
				complete = true
				stop()
				check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}))
			}
		}
		return o
	}
}

// askForProgress repeats its request until stop, because etcd ignores it while a watch is behind.
func askForProgress(stream pb.Watch_WatchClient) (stop func()) {
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(stream.Context())
	wg.Go(func() {
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
		for stream.Send(request) == nil && sleep.For(ctx, 10*time.Millisecond) == nil {
		}
	})
	return func() { cancel(); wg.Wait() }
}

// parts returns all messages of type M in m, including m itself.
func parts[M proto.Message](m proto.Message) (list []M) {
	_ = protorange.Range(m.ProtoReflect(), func(p protopath.Values) error {
		if part, ok := p.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if part, ok := part.Interface().(M); ok {
				list = append(list, part)
			}
		}
		return nil
	})
	return list
}

// revisions translates between doozer's revs, which have gaps, and etcd's revisions. Element
// n-1 is the rev of revision n. The first is that of the empty store, and each further one
// has changed a key.
type revisions []int64

// floor returns the revision whose keys are those at rev.
func (revs revisions) floor(rev int64) int64 {
	n, _ := slices.BinarySearch(revs, rev+1)
	return int64(max(n, 1))
}

// ceiling returns the first revision whose change is not before rev.
func (revs revisions) ceiling(rev int64) int64 {
	n, _ := slices.BinarySearch(revs, rev)
	return int64(n + 1)
}

// exact returns the revision of a change at rev, or -rev if there was none.
func (revs revisions) exact(rev int64) int64 {
	if n, found := slices.BinarySearch(revs, rev); found {
		return int64(n + 1)
	}
	return -rev
}

// toDoozer returns a translated copy of a request.
func (revs revisions) toDoozer(request proto.Message) proto.Message {
	m := proto.Clone(request)
	replaceRevisions(m, func(_ protoreflect.Name, n int64) int64 {
		if n > int64(len(revs)) {
			return 1<<40 + n // in the future
		}
		return revs[n-1]
	})
	if _, ok := request.(streamedRange); ok {
		return streamedRange{m.(*pb.RangeRequest)}
	}
	return m
}

// toEtcd translates a response in place.
func (revs revisions) toEtcd(response proto.Message) {
	replaceRevisions(response, func(field protoreflect.Name, rev int64) int64 {
		if field == "revision" { // of a header
			return revs.floor(rev)
		}
		return revs.exact(rev)
	})
}

// replaceRevisions replaces each positive revision in m with the result of f.
func replaceRevisions(m proto.Message, f func(field protoreflect.Name, rev int64) int64) {
	for _, part := range parts[proto.Message](m) {
		part.ProtoReflect().Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			if name := string(fd.Name()); (name == "rev" || strings.HasSuffix(name, "revision")) && v.Int() > 0 {
				part.ProtoReflect().Set(fd, protoreflect.ValueOfInt64(f(fd.Name(), v.Int())))
			}
			return true
		})
	}
}
