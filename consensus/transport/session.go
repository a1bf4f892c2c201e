package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// session is an open Messages stream to a peer, on a separate connection. link.run
// sends on it. A second goroutine, watch, waits for the end of the stream, and
// close waits for watch.
type session struct {
	l      *link
	cc     *client
	stream peerpb.Peer_MessagesClient
	cancel context.CancelFunc
	broken chan struct{} // closed when the stream ends
	err    error         // reason; set before broken is closed
	out    outbox
	clock  clockReading // of the peer; guarded by l.mu
}

// client is a grpc client on one connection.
type client struct {
	*grpc.ClientConn
	raw net.Conn
}

// Close closes the connection, even if grpc has not started to use it.
func (c *client) Close() error {
	return errors.Join(c.ClientConn.Close(), c.raw.Close())
}

// dial opens one TCP connection and returns a grpc client for it. The client never
// opens another connection, because grpc would use its own backoff.
func (l *link) dial(ctx context.Context, timeout time.Duration) (*client, error) {
	c := &l.t.c
	dctx, cancel := context.WithTimeout(ctx, timeout)
	raw, err := c.Dial(dctx, l.addr)
	cancel()
	if err != nil {
		return nil, fmt.Errorf("transport: dial %s: %w", l.addr, err)
	}
	var used atomic.Bool
	once := func(context.Context, string) (net.Conn, error) {
		if used.Swap(true) {
			return nil, errors.New("transport: the connection is closed")
		}
		return raw, nil
	}
	cc, err := grpc.NewClient("passthrough:///"+l.addr,
		grpc.WithTransportCredentials(l.creds),
		grpc.WithContextDialer(once),
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: c.Limits.Handshake}),
		grpc.WithWriteBufferSize(ioBuffer),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallSendMsgSize(c.Limits.MessageBytes+messageSlack),
			grpc.MaxCallRecvMsgSize(c.Limits.MessageBytes+messageSlack)),
		// The timeout is also used as TCP_USER_TIMEOUT of the connection, which
		// limits how long data may remain unacknowledged.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: clientPing, Timeout: c.Limits.Silence, PermitWithoutStream: true,
		}),
	)
	if err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("transport: %w", err)
	}
	cc.Connect()
	return &client{ClientConn: cc, raw: raw}, nil
}

// connect opens a stream and exchanges Hello and Welcome, within timeout.
func (l *link) connect(timeout time.Duration) (*session, error) {
	cc, err := l.dial(l.ctx, timeout)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(l.ctx)
	s := &session{l: l, cc: cc, cancel: cancel, broken: make(chan struct{})}
	deadline := time.AfterFunc(timeout, cancel)
	w, err := s.handshake(ctx)
	if !deadline.Stop() && err == nil {
		err = context.DeadlineExceeded
	}
	if err != nil {
		cancel()
		_ = cc.Close()
		return nil, err
	}
	l.mu.Lock()
	l.session = s
	l.info = PeerInfo{Name: w.GetName(), Version: w.GetVersion(), ClientAddr: w.GetAddr(), ClusterID: w.GetClusterId(), Incarnation: w.GetIncarnation(), Past: w.GetPast()}
	l.known, l.misplaced = true, false
	l.mu.Unlock()
	go s.watch()
	return s, nil
}

func (s *session) handshake(ctx context.Context) (*peerpb.Welcome, error) {
	var err error
	if s.stream, err = peerpb.NewPeerClient(s.cc).Messages(ctx); err != nil {
		return nil, err
	}
	hello, sent := s.l.t.hello(s.l.id), time.Now()
	// If Send fails, Recv returns the reason.
	_ = s.stream.Send(&peerpb.Envelope{Hello: hello})
	w, err := s.stream.Recv()
	s.clock = newClockReading(w.GetClock(), sent)
	return w, err
}

// watch waits for the end of the stream.
func (s *session) watch() {
	defer close(s.broken)
	if _, s.err = s.stream.Recv(); s.err == nil {
		s.err = status.Error(codes.InvalidArgument, "unexpected second welcome")
	}
	s.cancel() // unblocks a Send that waits for flow control
}

func (s *session) close() {
	s.cancel()
	_ = s.cc.Close()
	<-s.broken
}

// serve sends queued messages until the stream breaks, and returns the reason.
func (s *session) serve() error {
	for {
		last := s.l.draining.Load() // must be read before the queue
		for s.out.fill(s.l) {
			if err := s.stream.Send(&s.out.env); err != nil {
				<-s.broken // Recv returns the reason, Send only EOF
				return s.err
			}
			s.l.sent(&s.out)
		}
		if last {
			_ = s.stream.CloseSend() // the peer ends the stream when it has read everything
			select {
			case <-s.broken:
			case <-s.l.ctx.Done():
			}
			return s.l.ctx.Err()
		}
		select {
		case <-s.broken:
			return s.err
		case <-s.l.wake:
		case <-s.l.ctx.Done():
			return s.l.ctx.Err()
		}
	}
}

// sent releases the queue space that the last envelope used.
func (l *link) sent(o *outbox) {
	l.mu.Lock()
	l.q.bytes -= o.bytes
	l.q.count -= o.count
	l.mu.Unlock()
}

// clockReading is a peer's clock as the peer reported it in a Welcome, or in the response
// to a Progress call.
type clockReading struct {
	// clock is the peer's time, in nanoseconds since 1970. 0 means unknown.
	clock int64
	// at is the middle of the round trip, and tolerance half of its duration: the
	// peer has read its clock at most this long before or after at.
	at        time.Time
	tolerance time.Duration
}

// newClockReading returns the reading of a response that has just arrived. sent is
// the time of the request.
func newClockReading(clock int64, sent time.Time) clockReading {
	half := time.Since(sent) / 2
	return clockReading{clock: clock, at: sent.Add(half), tolerance: half}
}

// Clock estimates what a connected peer's clock shows now. The estimate differs
// from the peer's clock by at most tolerance, unless the clock was set since its
// last reading. Steps of this node's own clock have no effect. Clock returns false
// if the peer is not connected or does not report its clock.
func (t *Transport) Clock(id uint64) (now time.Time, tolerance time.Duration, ok bool) {
	l := t.link(id)
	if l == nil {
		return time.Time{}, 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.session == nil || l.session.clock.clock == 0 {
		return time.Time{}, 0, false
	}
	r := l.session.clock
	return time.Unix(0, r.clock).Add(time.Since(r.at)), r.tolerance, true
}

// ReadClock reads the clock of a connected peer again, for Clock. Its errors are
// those of Progress.
func (t *Transport) ReadClock(ctx context.Context, id uint64) error {
	_, err := t.Progress(ctx, id)
	return err
}

// progress makes a Progress call on the session's connection, and updates the
// reading of the peer's clock.
func (s *session) progress(ctx context.Context) ([]*peerpb.MemberProgress, error) {
	hello, sent := s.l.t.hello(s.l.id), time.Now()
	r, err := peerpb.NewPeerClient(s.cc).Progress(ctx, &peerpb.ProgressRequest{Hello: hello})
	if err != nil {
		return nil, err
	}
	reading := newClockReading(r.GetClock(), sent)
	s.l.mu.Lock()
	s.clock = reading
	s.l.mu.Unlock()
	return r.GetMembers(), nil
}
