package webport

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/internal/sys/transfer"
)

// connLimiter limits the open connections of a Server. At the limit, a new connection
// replaces the longest idle connection. So probes get a connection even if clients
// keep many idle ones.
type connLimiter struct {
	limit   int
	surplus func(conns int) // called for each closed connection; may be nil

	mu    sync.Mutex // guards the fields below
	http2 int        // open connections that may use HTTP/2
	open  map[net.Conn]*openConn
	idle  list.List // of net.Conn, without a request in progress, longest first
}

type openConn struct {
	http2    bool
	requests int
	idle     *list.Element // nil while requests > 0
}

// connKey is the context key of a request's net.Conn.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(transfer.WithLink(ctx, c), connKey{}, c)
}

// change implements http.Server.ConnState. http.Server treats a connection that
// change closes as if the client had closed it.
func (cl *connLimiter) change(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		if closed := cl.add(c); closed != nil {
			if t, ok := closed.(*tls.Conn); ok {
				closed = t.NetConn() // closing t could block on its client
			}
			_ = closed.Close()
			if cl.surplus != nil {
				cl.surplus(cl.limit)
			}
		}
	case http.StateClosed, http.StateHijacked:
		cl.mu.Lock()
		defer cl.mu.Unlock()
		cl.remove(c)
	}
}

// add adds c and returns the connection to close, if there are too many.
func (cl *connLimiter) add(c net.Conn) (closed net.Conn) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.open == nil {
		cl.open = map[net.Conn]*openConn{}
	}
	cl.open[c] = &openConn{idle: cl.idle.PushBack(c)}
	if len(cl.open) <= cl.limit {
		return nil
	}
	closed = cl.idle.Front().Value.(net.Conn)
	cl.remove(closed)
	return closed
}

// remove removes c, unless it was removed before. The caller holds cl.mu.
func (cl *connLimiter) remove(c net.Conn) {
	if o := cl.open[c]; o != nil {
		delete(cl.open, c)
		if o.http2 {
			cl.http2--
		}
		if o.idle != nil {
			cl.idle.Remove(o.idle)
		}
	}
}

// reserveHTTP2 reports whether c may use HTTP/2. If so, c counts against
// maxHTTP2Conns until it is closed.
func (cl *connLimiter) reserveHTTP2(c net.Conn) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	o := cl.open[c]
	if o != nil && !o.http2 && cl.http2 < maxHTTP2Conns {
		o.http2 = true
		cl.http2++
	}
	return o != nil && o.http2
}

// begin records that a request has begun. The caller must call end after it.
func (cl *connLimiter) begin(r *http.Request) (end func()) {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	cl.count(c, 1)
	return func() { cl.count(c, -1) }
}

// count adds n to the requests in progress on c.
func (cl *connLimiter) count(c net.Conn, n int) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	o := cl.open[c]
	if o == nil {
		return // closed
	}
	if o.idle != nil {
		cl.idle.Remove(o.idle)
		o.idle = nil
	}
	o.requests += n
	if o.requests == 0 {
		o.idle = cl.idle.PushBack(c)
	}
}

// A browser opens at most six HTTP/1.1 connections to a server, and each watch needs
// one. HTTP/2 carries many requests on one connection. But then the limit of
// connections no longer bounds the requests. A client also needs no credentials to
// keep a request in progress: it only has to leave the response unread. These limits
// restore the bound.
const (
	// maxHTTP2Conns is the maximum number of connections with HTTP/2. Further clients
	// are offered only HTTP/1.1.
	maxHTTP2Conns = 100
	// maxStreams is the maximum number of requests in progress on such a connection.
	// For further requests, a client waits or opens another connection. All HTTP/2
	// connections together thus have at most maxConns requests.
	maxStreams = maxConns / maxHTTP2Conns
	// maxUnreadBodies is the number of bytes of request bodies that a connection
	// buffers. The client waits until handlers have read them.
	maxUnreadBodies = 256 << 10
	// maxFrame is the size of the largest frame that a client can send, in bytes. It
	// is the minimum that the protocol allows.
	maxFrame = 16 << 10
)

func http2Config() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              maxFrame,
		MaxReceiveBufferPerConnection: maxUnreadBodies,
		MaxReceiveBufferPerStream:     maxUnreadBodies,
		// The deadline of a request can't reset its stream if the client reads
		// nothing at all.
		WriteByteTimeout: idleTimeout,
	}
}

// negotiate returns a configuration like base that selects HTTP/2 for up to
// maxHTTP2Conns connections.
func (s *Server) negotiate(base *tls.Config) *tls.Config {
	http1, http2 := base.Clone(), base.Clone()
	http1.NextProtos = []string{"http/1.1"}
	http2.NextProtos = []string{"h2"}
	http1.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, _ := hello.Context().Value(connKey{}).(net.Conn)
		if slices.Contains(hello.SupportedProtos, "h2") && s.conns.reserveHTTP2(c) {
			return http2, nil
		}
		return nil, nil
	}
	return http1
}
