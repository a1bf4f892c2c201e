package admission

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
)

// Config configures a Controller.
type Config struct {
	Machine *state.Machine
	// Identify returns what a connection proved about its caller. The access rules
	// determine the caller's rights. Nil means that the cluster has no keys and
	// every caller may do everything.
	Identify func(credentials.AuthInfo) access.ProvenCredentials
	Limits   *quota.Limits
	Shares   *quota.Shares
	Audit    *audit.Recorder
	// ReadIndex returns once Machine includes every write acknowledged before the
	// call.
	ReadIndex func(ctx context.Context) *doozerpb.Error
	// Serving is done when the node stops accepting requests.
	Serving context.Context
}

// Controller admits callers to the client port. It is safe for concurrent use.
type Controller struct {
	cfg        Config
	conns      atomic.Int64  // to the client port, in a cluster with keys
	handshakes chan struct{} // has a token for each handshake in progress
	// arrivals maps each identity to the *quota.RateLimiter of its new Do streams. The
	// number of access rules bounds it.
	arrivals sync.Map
	started  time.Time
	isBehind func() bool // tests replace it
	// otherPortMethods is nil at the client port. At another port, it has the methods that need no
	// credentials, and those without a rate limit.
	otherPortMethods map[string]callerClass
}

// New returns a Controller.
func New(c Config) *Controller {
	return &Controller{cfg: c, handshakes: make(chan struct{}, c.Limits.Handshakes), started: time.Now(), isBehind: processorsBehind}
}

// ForOtherPort returns a Controller for a gRPC port with another protocol. Its callers use the same
// shares. All callers may call the public methods, and known callers all others.
func (ac *Controller) ForOtherPort(public ...string) *Controller {
	other := New(ac.cfg)
	other.otherPortMethods = map[string]callerClass{}
	for _, method := range public {
		other.otherPortMethods[method] = anybody
	}
	return other
}

// Exempt exempts methods from the rate limits of access rules. ac must be the result of
// ForOtherPort, and not yet in use.
func (ac *Controller) Exempt(methods ...string) {
	for _, method := range methods {
		ac.otherPortMethods[method] = max(ac.otherPortMethods[method], knownCallersNoLimit)
	}
}

// HasKeys reports whether the cluster has keys.
func (ac *Controller) HasKeys() bool { return ac.cfg.Identify != nil }

// Credentials returns the transport credentials of the client port. They wrap c, or
// plain TCP if c is nil, report connections to the audit log and, in a cluster with
// keys, limit their number.
func (ac *Controller) Credentials(c credentials.TransportCredentials) credentials.TransportCredentials {
	if c == nil {
		c = insecure.NewCredentials()
	}
	return handshaker{c, ac}
}

// handshaker wraps transport credentials, to count and audit the connections.
type handshaker struct {
	credentials.TransportCredentials
	*Controller
}

// ServerHandshake implements credentials.TransportCredentials.
func (hs handshaker) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if hs.otherPortMethods != nil {
		return hs.admitConn(raw)
	}
	measured := transfer.NewConn(raw)
	conn, info, err := hs.admitConn(measured)
	if err != nil {
		return nil, nil, err
	}
	own, ok := info.(connInfo)
	if !ok {
		own.AuthInfo = info
	}
	own.measured = measured
	return conn, own, nil
}

// admitConn performs the handshake. In a cluster with keys, it limits the number of
// connections.
func (hs handshaker) admitConn(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if hs.cfg.Identify == nil {
		conn, info, err := hs.handshake(raw)
		if err != nil {
			return nil, nil, err
		}
		counted := newCountedConn(conn, hs.cfg.Shares.Of(access.Permit{}), func() {})
		counted.link = transfer.LinkOf(raw)
		return counted, connInfo{AuthInfo: info, conn: counted}, nil
	}
	if hs.conns.Add(1) > int64(hs.cfg.Limits.Conns) {
		hs.conns.Add(-1)
		return nil, nil, hs.rejectFull(raw, "connections")
	}
	conn, info, err := hs.limitedHandshake(raw)
	if err != nil {
		hs.conns.Add(-1)
		return nil, nil, err
	}
	share, known := hs.shareOf(raw, info)
	if e := share.Reserve(quota.Conns, 1); e != nil {
		hs.conns.Add(-1)
		return nil, nil, errors.New(e.Message)
	}
	caller := share
	if !known {
		caller = nil
	}
	counted := newCountedConn(conn, caller, sync.OnceFunc(func() {
		share.Release(quota.Conns, 1)
		hs.conns.Add(-1)
	}))
	counted.link = transfer.LinkOf(raw)
	return counted, connInfo{AuthInfo: info, conn: counted}, nil
}

// Clone implements credentials.TransportCredentials.
func (hs handshaker) Clone() credentials.TransportCredentials {
	return handshaker{hs.TransportCredentials.Clone(), hs.Controller}
}

// rejectFull records that a connection was rejected because of a limit.
func (hs handshaker) rejectFull(raw net.Conn, what string) error {
	hs.cfg.Audit.Limited(audit.Notice{Why: audit.Conns, Address: raw.RemoteAddr().String()})
	return errors.New("server: the client port accepts no more " + what + " at present")
}

// shareOf returns the share that a connection counts against, and whether its
// caller is known.
func (hs handshaker) shareOf(raw net.Conn, info credentials.AuthInfo) (share *quota.Share, known bool) {
	permit := hs.cfg.Machine.Permit(access.NewCaller(raw.RemoteAddr().String(), hs.cfg.Identify(info), ""))
	if permit.CheckKnown() != nil {
		return hs.cfg.Shares.Unidentified, false
	}
	return hs.cfg.Shares.Of(permit), true
}

// limitedHandshake performs a handshake as soon as fewer than Limits.Handshakes are
// in progress.
func (hs handshaker) limitedHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	late := time.NewTimer(hs.cfg.Limits.HandshakeTimeout)
	defer late.Stop()
	select {
	case hs.handshakes <- struct{}{}:
		defer func() { <-hs.handshakes }()
		return hs.handshake(raw)
	case <-late.C:
		return nil, nil, hs.rejectFull(raw, "handshakes")
	case <-hs.cfg.Serving.Done():
		return nil, nil, io.EOF
	}
}

func (hs handshaker) handshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := hs.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		if !disconnected(err) {
			hs.cfg.Audit.Refused(audit.Notice{Why: audit.Handshake, Address: raw.RemoteAddr().String()})
		}
		return nil, nil, err
	}
	if hs.cfg.Audit.HasAuditLog() {
		hs.cfg.Audit.Record("connect", hs.notice(raw.RemoteAddr(), info, ""))
	}
	return conn, info, nil
}

// disconnected reports whether a handshake failed because the peer closed the
// connection or timed out. Nodes and probes do that to check whether a port is
// open.
func disconnected(err error) bool {
	var timeout net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.As(err, &timeout) && timeout.Timeout()
}

// A client opens a Do stream before anything else, and then registers, starts its
// watches and repeats its pending calls. When thousands arrive at once, this work
// delays the heartbeats of the clients that are already there. So a node that has
// fallen behind asks new clients to come back later.
const (
	// shedRate is the number of new streams per second, and their burst, that each
	// identity may open however busy the node is. So a single program is never shed,
	// and one identity can't lock out another.
	shedRate = 500
	// shedRunnable is the number of goroutines per processor that wait to run on a
	// node that has fallen behind.
	shedRunnable = 500
	// shedPause is the minimum time after which a client should come back.
	shedPause = 500 * time.Millisecond
)

// Shed returns an error if the caller should open its Do stream later. It sheds only
// callers that declare that they wait; others would fail.
func (ac *Controller) Shed(ctx context.Context) *doozerpb.Error {
	if len(metadata.ValueFromIncomingContext(ctx, doozerpb.CanWaitHeader)) == 0 {
		return nil
	}
	identity := ac.cfg.Machine.Permit(ac.Caller(ctx)).Identity()
	pacer, _ := ac.arrivals.LoadOrStore(identity, new(quota.RateLimiter))
	if pacer.(*quota.RateLimiter).Delay(int64(time.Since(ac.started)), shedRate) == 0 || !ac.isBehind() {
		return nil
	}
	e := wire.Overloaded("the node is busy, and many clients are connecting")
	e.RetryMs = uint32(shedPause.Milliseconds())
	return e
}

// processorsBehind reports whether more than shedRunnable goroutines wait for each
// processor.
func processorsBehind() bool {
	s := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(s)
	return s[0].Value.Kind() == metrics.KindUint64 && s[0].Value.Uint64() > uint64(shedRunnable*runtime.GOMAXPROCS(0))
}
