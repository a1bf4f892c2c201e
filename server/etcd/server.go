package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/consensus"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/etcdapi/v3electionpb"
	"github.com/doozer-store/doozer/internal/etcdapi/v3lockpb"
	"github.com/doozer-store/doozer/server/admission"
	"github.com/doozer-store/doozer/server/freshness"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
)

// Config configures a Server. Only TLS is optional.
type Config struct {
	Listener net.Listener
	// Surplus is called when a connection is closed because the port has too many. limit is their
	// maximum number.
	Surplus func(limit int)
	// TLS configures the connections that begin with a handshake.
	TLS *tls.Config
	// Identify returns what a connection has proved, for Admission. state is nil without TLS.
	Identify func(remote net.Addr, state *tls.ConnectionState) credentials.AuthInfo
	// Admission is the controller of the node's client port.
	Admission *admission.Controller
	Limits    quota.Limits
	// Store is a client with all rights that uses only this node.
	Store *client.Client
	// Name is the name of the node.
	Name string
	// State is where the port reads the keys.
	State *state.Machine
	// Node commits the port's writes.
	Node Node
	// HasData reports whether State has the cluster's data, however old.
	HasData func() bool
	// Fresh knows whether the node is up to date.
	Fresh *freshness.Tracker
	// Raft returns the status of the node.
	Raft func() consensus.Status
	// DBSize returns the size of its checkpoint in bytes.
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
	v3lockpb.UnimplementedLockServer
	v3electionpb.UnimplementedElectionServer

	cfg       Config
	db        *client.Client
	admission *admission.Controller
	limits    quota.Limits
	grpc      *grpc.Server
	http      *http.Server

	serving context.Context // done when the server begins to stop
	stop    context.CancelFunc
	wg      sync.WaitGroup // all goroutines, and the connections of http

	opened   context.Context // done when the port begins to serve calls; see open.go
	markOpen context.CancelFunc

	// The ids and the term for headers.
	node          uint64
	cluster, term atomic.Uint64

	scans  *semaphore.Weighted
	counts recentCounts
	timers leaseTimers

	watchMu    sync.Mutex // guards watchUsage
	watchUsage identityUsage

	requests   *prometheus.CounterVec
	watchGauge prometheus.Gauge
	expired    prometheus.Counter
}

// services are the services that a Server implements.
var services = []*grpc.ServiceDesc{
	&pb.KV_ServiceDesc,
	&pb.Watch_ServiceDesc,
	&pb.Lease_ServiceDesc,
	&pb.Cluster_ServiceDesc,
	&pb.Maintenance_ServiceDesc,
	&pb.Auth_ServiceDesc,
	&v3lockpb.Lock_ServiceDesc,
	&v3electionpb.Election_ServiceDesc,
}

// publicMethods need no credentials. Probes have none, and clients such as Patroni look for the
// members before they authenticate.
var publicMethods = []string{
	pb.Auth_Authenticate_FullMethodName,
	pb.Auth_AuthStatus_FullMethodName,
	pb.Cluster_MemberList_FullMethodName,
	healthpb.Health_Check_FullMethodName,
	healthpb.Health_List_FullMethodName,
	healthpb.Health_Watch_FullMethodName,
}

// exemptMethods don't count against a rate limit. Otherwise, a program that reads too often
// would lose its leases, and its watches when it reconnects.
var exemptMethods = []string{
	pb.Lease_LeaseKeepAlive_FullMethodName,
	pb.Watch_Watch_FullMethodName,
}

// Start returns a Server that serves until Stop.
func Start(cfg Config) *Server {
	s := &Server{
		cfg:        cfg,
		db:         cfg.Store,
		admission:  cfg.Admission.ForOtherPort(publicMethods...),
		limits:     cfg.Limits.OrDefault(),
		scans:      semaphore.NewWeighted(maxScans),
		watchUsage: newIdentityUsage(maxWatches),
		timers: leaseTimers{
			minOutage:  outageAfter * cfg.ElectionTimeout,
			usage:      newIdentityUsage(maxLeases),
			lastQuorum: time.Now(),
		},
	}
	s.admission.Exempt(exemptMethods...)
	s.serving, s.stop = context.WithCancel(context.Background())
	s.opened, s.markOpen = context.WithCancel(context.Background())
	s.registerMetrics()
	raft := cfg.Raft()
	s.node = raft.ID
	s.term.Store(raft.Term)
	s.grpc = grpc.NewServer(s.grpcOptions()...)
	registrar := s.admission.Registrar(s.grpc)
	for _, service := range services {
		registrar.RegisterService(service, s)
	}
	healthpb.RegisterHealthServer(registrar, newHealthService(s.serving))
	s.http = s.newGateway()
	forGRPC := newMuxListener(cfg.Listener)
	forHTTP := newMuxListener(cfg.Listener)
	s.wg.Go(func() { s.accept(forGRPC, forHTTP) })
	s.wg.Go(func() { _ = s.grpc.Serve(forGRPC) }) // a muxListener fails only when it is closed
	s.wg.Go(func() { _ = s.http.Serve(forHTTP) })
	s.wg.Go(s.openWhenCaughtUp)
	s.wg.Go(s.openWhenLeaderless)
	s.wg.Go(func() { s.followLeases(s.serving) })
	s.wg.Go(func() { s.followNode(s.serving) })
	return s
}

func (s *Server) registerMetrics() {
	s.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "doozer_etcd_requests_total",
		Help: "Completed requests and streams at the etcd port, by method and gRPC code.",
	}, []string{"method", "code"})
	s.watchGauge = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "doozer_etcd_watches",
		Help: "Watches at the etcd port of this node.",
	})
	s.expired = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "doozer_etcd_leases_expired_total",
		Help: "Leases that this node has revoked after their TTL.",
	})
	leases := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_etcd_leases",
		Help: "Leases of etcd's clients in the cluster.",
	}, func() float64 { return float64(s.timers.count()) })
	s.cfg.Metrics.MustRegister(s.requests, s.watchGauge, s.expired, leases)
}

// grpcOptions returns options that bound callers as at the client port.
func (s *Server) grpcOptions() []grpc.ServerOption {
	l := &s.limits
	return append(s.admission.MessageOptions(),
		grpc.Creds(s.admission.Credentials(passthroughCredentials{insecure.NewCredentials()})),
		grpc.ForceServerCodecV2(wire.NewCodec()),
		grpc.InTapHandle(s.tap),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return s.call(ctx, info.FullMethod, func(ctx context.Context) (any, error) { return next(ctx, req) })
		}),
		grpc.StreamInterceptor(func(srv any, st grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return s.callStream(srv, st, info.FullMethod, next)
		}),
		grpc.NumStreamWorkers(maxParallel),                  // their grown stacks save a tenth of a get's processor time
		grpc.MaxConcurrentStreams(l.ConnStreams+maxWatches), // some clients open a stream for each watch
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
	release := context.AfterFunc(ctx, s.grpc.Stop)
	defer release()
	s.wg.Go(s.grpc.GracefulStop)
	if err := s.http.Shutdown(ctx); err != nil {
		s.http.Close()
	}
	s.wg.Wait()
}

// tap runs when the headers of a gRPC call arrive. It moves etcd's token to where package admission
// looks for it.
func (s *Server) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	tokens := slices.Concat(info.Header.Get(rpctypes.TokenFieldNameGRPC), info.Header.Get("authorization"))
	if len(tokens) > 0 {
		md := info.Header.Copy()
		md.Set("authorization", bearer(tokens[0]))
		ctx = metadata.NewIncomingContext(ctx, md)
	}
	ctx, err := s.admission.Tap(ctx, info)
	if err != nil {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return ctx, nil
}

// bearer returns a token as package admission expects it. etcd's clients send it without a scheme.
func bearer(token string) string {
	return "Bearer " + cmp.Or(admission.Token(token), token)
}

// call runs a unary method, if the caller is admitted.
func (s *Server) call(ctx context.Context, method string, run func(context.Context) (any, error)) (any, error) {
	if err := s.checkLeader(ctx); err != nil {
		s.countCall(method, err)
		return nil, err
	}
	limited := ctx
	if !slices.Contains(waitingMethods, method) {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, s.timeoutOf(method))
		defer cancel()
	}
	admitted := false
	info := &grpc.UnaryServerInfo{FullMethod: method}
	res, err := s.admission.Unary(limited, nil, info, func(ctx context.Context, _ any) (any, error) {
		admitted = true
		return run(ctx)
	})
	if !admitted {
		err = s.convertRefusal(ctx, err)
	} else if err != nil {
		err = convertError(ctx, method, err)
	}
	s.countCall(method, err)
	return res, err
}

// timeoutOf returns the time limit of a unary method. Reads may have to wait for memory. Txn
// sets a lower limit if it writes.
func (s *Server) timeoutOf(method string) time.Duration {
	if method == pb.KV_Range_FullMethodName || method == pb.KV_Txn_FullMethodName {
		return s.limits.MaxTimeout
	}
	return requestTimeout
}

// callStream is like call, for a streaming method of the service srv.
func (s *Server) callStream(srv any, st grpc.ServerStream, method string, run grpc.StreamHandler) error {
	ctx := st.Context()
	if err := s.checkLeader(ctx); err != nil {
		s.countCall(method, err)
		return err
	}
	admitted := false
	info := &grpc.StreamServerInfo{FullMethod: method}
	err := s.admission.Stream(srv, st, info, func(srv any, st grpc.ServerStream) error {
		admitted = true
		return run(srv, st)
	})
	if !admitted {
		err = s.convertRefusal(ctx, err)
	} else if err != nil {
		err = convertError(ctx, method, err)
	}
	s.countCall(method, err)
	return err
}

// convertRefusal converts the error with which package admission has refused a caller.
func (s *Server) convertRefusal(ctx context.Context, err error) error {
	switch code := status.Code(err); {
	case code == codes.ResourceExhausted:
		return rpctypes.ErrGRPCRequestTooManyRequests
	case code != codes.PermissionDenied:
		return rpctypes.ErrGRPCTimeout
	case len(metadata.ValueFromIncomingContext(ctx, "authorization")) > 0:
		return rpctypes.ErrGRPCInvalidAuthToken // clients authenticate again
	case s.admission.Caller(ctx).HasCredentials():
		return rpctypes.ErrGRPCPermissionDenied
	}
	return rpctypes.ErrGRPCUserEmpty
}

func (s *Server) countCall(method string, err error) {
	s.requests.WithLabelValues(path.Base(method), status.Code(err).String()).Inc()
}
