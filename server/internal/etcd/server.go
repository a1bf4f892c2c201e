package etcd

import (
	"context"
	"crypto/tls"
	"hash/maphash"
	"log/slog"
	"net"
	"net/http"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server/gate"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// Config configures a Server. Only TLS is optional.
type Config struct {
	Listener net.Listener
	// Surplus is called when a connection is closed because the port has limit others.
	Surplus func(limit int)
	// TLS configures the connections that begin with a handshake.
	TLS *tls.Config
	// Identify returns what a connection has proved, for Gate. state is nil without TLS.
	Identify func(remote net.Addr, state *tls.ConnectionState) credentials.AuthInfo
	// Gate is that of the node's client port.
	Gate   *gate.Gate
	Limits quota.Limits
	// Store is a client with all rights that uses only this node.
	Store *client.Client
	// Raft returns the status of the node, and DBSize the size of its checkpoint in bytes.
	Raft            func() consensus.Status
	DBSize          func() int64
	ElectionTimeout time.Duration
	Metrics         prometheus.Registerer
	Log             *slog.Logger
}

// Server serves etcd's API on one port, over gRPC and as JSON.
type Server struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedAuthServer

	cfg    Config
	db     *client.Client
	gate   *gate.Gate
	limits quota.Limits
	grpc   *grpc.Server
	http   *http.Server

	serving context.Context // done when the server begins to stop
	stop    context.CancelFunc
	wg      sync.WaitGroup // all goroutines, and the connections of http

	// The ids and the term for headers.
	node          uint64
	cluster, term atomic.Uint64

	seed   maphash.Seed
	turns  [4096]chan struct{} // by the hash of a key; each has a token while its key is written
	scans  *semaphore.Weighted
	timers timers

	watchMu    sync.Mutex // guards watchUsage
	watchUsage usage

	requests   *prometheus.CounterVec
	watchGauge prometheus.Gauge
	expired    prometheus.Counter
}

// services are the services of the port.
var services = []*grpc.ServiceDesc{
	&pb.KV_ServiceDesc, &pb.Watch_ServiceDesc, &pb.Lease_ServiceDesc, &pb.Cluster_ServiceDesc, &pb.Maintenance_ServiceDesc, &pb.Auth_ServiceDesc,
	&lockService, &electionService,
}

// openMethods need no credentials. Clients such as Patroni look for the members before they
// authenticate.
var openMethods = []string{pb.Auth_Authenticate_FullMethodName, pb.Auth_AuthStatus_FullMethodName, pb.Cluster_MemberList_FullMethodName}

// Start returns a Server that serves until Stop.
func Start(cfg Config) *Server {
	s := &Server{
		cfg: cfg, db: cfg.Store, gate: cfg.Gate.Guest(openMethods...), limits: cfg.Limits.OrDefault(),
		seed: maphash.MakeSeed(), scans: semaphore.NewWeighted(maxScans), watchUsage: newUsage(maxWatches),
		timers: timers{outage: outageAfter * cfg.ElectionTimeout, usage: newUsage(maxLeases), contact: time.Now()},
	}
	s.serving, s.stop = context.WithCancel(context.Background())
	for i := range s.turns {
		s.turns[i] = make(chan struct{}, 1)
	}
	s.registerMetrics()
	raft := cfg.Raft()
	s.node = raft.ID
	s.term.Store(raft.Term)
	s.grpc = grpc.NewServer(s.grpcOptions()...)
	for _, service := range services {
		s.grpc.RegisterService(service, s)
	}
	s.http = s.newGateway()
	forGRPC, forHTTP := newBranch(cfg.Listener), newBranch(cfg.Listener)
	s.wg.Go(func() { s.accept(forGRPC, forHTTP) })
	s.wg.Go(func() { _ = s.grpc.Serve(forGRPC) }) // a branch fails only when it is closed
	s.wg.Go(func() { _ = s.http.Serve(forHTTP) })
	s.wg.Go(func() { s.followLeases(s.serving) })
	s.wg.Go(func() { s.expireLeases(s.serving) })
	return s
}

func (s *Server) registerMetrics() {
	s.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "doozer_etcd_requests_total", Help: "Completed requests and streams at the etcd port, by method and gRPC code.",
	}, []string{"method", "code"})
	s.watchGauge = prometheus.NewGauge(prometheus.GaugeOpts{Name: "doozer_etcd_watches", Help: "Watches at the etcd port of this node."})
	s.expired = prometheus.NewCounter(prometheus.CounterOpts{Name: "doozer_etcd_leases_expired_total", Help: "Leases that this node has revoked after their TTL."})
	leases := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "doozer_etcd_leases", Help: "Leases of etcd's clients in the cluster."},
		func() float64 { return float64(s.timers.count()) })
	s.cfg.Metrics.MustRegister(s.requests, s.watchGauge, s.expired, leases)
}

// grpcOptions returns options that bound callers as at the client port.
func (s *Server) grpcOptions() []grpc.ServerOption {
	l := &s.limits
	return append(s.gate.MessageOptions(),
		grpc.Creds(s.gate.Credentials(identified{insecure.NewCredentials()})),
		grpc.ForceServerCodecV2(wire.NewCodec()),
		grpc.InTapHandle(s.tap),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return s.call(ctx, info.FullMethod, func(ctx context.Context) (any, error) { return next(ctx, req) })
		}),
		grpc.StreamInterceptor(func(_ any, st grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return s.callStream(st, info.FullMethod, next)
		}),
		grpc.NumStreamWorkers(maxParallel), // their stacks have already grown
		grpc.MaxConcurrentStreams(l.ConnStreams),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxHeaderListSize(maxHeader),
		grpc.StaticStreamWindowSize(l.Window),
		grpc.StaticConnWindowSize(l.Window),
		grpc.WaitForHandlers(true),
		grpc.ConnectionTimeout(l.HandshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: l.KeepaliveTime, Timeout: l.KeepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: l.MinPing, PermitWithoutStream: true}),
	)
}

// Stop closes the port and ends all streams, so that clients move to another node. Requests
// in flight can complete until ctx is done. Stop returns when all goroutines have returned.
func (s *Server) Stop(ctx context.Context) {
	s.stop()
	s.cfg.Listener.Close()
	defer context.AfterFunc(ctx, s.grpc.Stop)()
	s.wg.Go(s.grpc.GracefulStop)
	if s.http.Shutdown(ctx) != nil {
		s.http.Close()
	}
	s.wg.Wait()
}

// tap runs when the headers of a gRPC call arrive. It moves etcd's token to where the gate
// looks for it.
func (s *Server) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if token := info.Header.Get(rpctypes.TokenFieldNameGRPC); len(token) > 0 {
		md := info.Header.Copy()
		md.Set("authorization", "Bearer "+token[0])
		ctx = metadata.NewIncomingContext(ctx, md)
	}
	ctx, err := s.gate.Tap(ctx, info)
	if err != nil {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return ctx, nil
}

// call runs a unary method, if the gate admits the caller.
func (s *Server) call(ctx context.Context, method string, run func(context.Context) (any, error)) (res any, err error) {
	admitted := false
	limited := ctx
	if !slices.Contains(waitingMethods, method) {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	if err = s.checkLeader(ctx); err != nil {
		return nil, s.result(ctx, method, true, err)
	}
	res, err = s.gate.Unary(limited, nil, &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
		admitted = true
		return run(ctx)
	})
	return res, s.result(ctx, method, admitted, err)
}

// callStream is like call, for a streaming method.
func (s *Server) callStream(st grpc.ServerStream, method string, run grpc.StreamHandler) error {
	admitted := false
	if err := s.checkLeader(st.Context()); err != nil {
		return s.result(st.Context(), method, true, err)
	}
	err := s.gate.Stream(s, st, &grpc.StreamServerInfo{FullMethod: method}, func(srv any, st grpc.ServerStream) error {
		admitted = true
		return run(srv, st)
	})
	return s.result(st.Context(), method, admitted, err)
}

// result counts a call, and converts its error. Unless the call was admitted, that is an
// error of the gate.
func (s *Server) result(ctx context.Context, method string, admitted bool, err error) error {
	switch code := status.Code(err); {
	case err == nil:
	case admitted:
		err = convertError(ctx, method, err)
	case code == codes.ResourceExhausted:
		err = rpctypes.ErrGRPCRequestTooManyRequests
	case code != codes.PermissionDenied:
		err = rpctypes.ErrGRPCTimeout
	case len(metadata.ValueFromIncomingContext(ctx, "authorization")) > 0:
		err = rpctypes.ErrGRPCInvalidAuthToken // clients authenticate again
	case s.gate.Caller(ctx).Shows():
		err = rpctypes.ErrGRPCPermissionDenied
	default:
		err = rpctypes.ErrGRPCUserEmpty
	}
	s.requests.WithLabelValues(path.Base(method), status.Code(err).String()).Inc()
	return err
}

// checkLeader returns an error if the caller requires a leader, and there is none.
func (s *Server) checkLeader(ctx context.Context) error {
	if requiresLeader(ctx) && s.lacksLeader() {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

func requiresLeader(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
}

func (s *Server) lacksLeader() bool { return s.timers.silence() > noLeaderAfter*s.cfg.ElectionTimeout }
