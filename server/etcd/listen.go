package etcd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Clients of etcd expect gRPC and JSON on one port. The first bytes of a connection show whether it
// has TLS, and the first bytes after that whether it has HTTP/2. HTTP/2 means gRPC, because the TLS
// handshake chooses HTTP/1.1 for each client that offers it, as clients of JSON do.
const (
	tlsHandshake = "\x16"
	http2Preface = "PRI"
)

// accept passes each connection to the listener for its protocol, until the listener is closed.
func (s *Server) accept(forGRPC, forHTTP *muxListener) {
	var conns atomic.Int64
	for {
		raw, err := s.cfg.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if err := sleep.For(s.serving, pollEvery); err != nil {
				return
			}
			continue
		}
		c := &conn{Conn: raw, onClose: sync.OnceFunc(func() { conns.Add(-1) })}
		open := conns.Add(1)
		if open > maxConns {
			c.Close()
			s.cfg.Surplus(maxConns)
			continue
		}
		s.wg.Go(func() {
			isGRPC, err := s.handshake(c)
			if isGRPC {
				err = s.awaitOpen()
			}
			switch {
			case err != nil:
				c.Close()
			case isGRPC:
				forGRPC.add(c)
			default:
				forHTTP.add(c)
			}
		})
	}
}

// handshake performs the TLS handshake of c, if it has one, and reports whether c uses gRPC.
func (s *Server) handshake(c *conn) (isGRPC bool, err error) {
	raw := c.Conn
	release := context.AfterFunc(s.serving, func() { raw.Close() })
	defer release()
	raw.SetDeadline(time.Now().Add(s.limits.HandshakeTimeout))
	c.secure, err = c.beginsWith(tlsHandshake)
	if err != nil {
		return false, err
	}
	var state *tls.ConnectionState
	if c.secure {
		state, err = s.startTLS(c)
		if err != nil {
			return false, err
		}
	}
	c.info = s.cfg.Identify(raw.RemoteAddr(), state)
	isGRPC, err = c.beginsWith(http2Preface)
	raw.SetDeadline(time.Time{})
	return isGRPC, err
}

// startTLS performs the TLS handshake. From then on, c encrypts and decrypts.
func (s *Server) startTLS(c *conn) (*tls.ConnectionState, error) {
	if s.cfg.TLS == nil {
		return nil, errors.New("this node has no key")
	}
	config := s.cfg.TLS.Clone()
	config.NextProtos = []string{"http/1.1", "h2"}
	t := tls.Server(&conn{Conn: c.Conn, r: c.r, onClose: func() {}}, config)
	if err := t.Handshake(); err != nil {
		return nil, err
	}
	c.Conn = t
	c.r = nil
	return new(t.ConnectionState()), nil
}

// conn is a connection to the port.
type conn struct {
	net.Conn
	r       *bufio.Reader // has the bytes that beginsWith has read
	onClose func()
	info    credentials.AuthInfo
	secure  bool
}

// beginsWith reports whether the next bytes are prefix.
func (c *conn) beginsWith(prefix string) (bool, error) {
	if c.r == nil {
		c.r = bufio.NewReaderSize(c.Conn, len(prefix))
	}
	b, err := c.r.Peek(len(prefix))
	return string(b) == prefix, err
}

func (c *conn) Read(b []byte) (int, error) { return c.r.Read(b) }

// NetConn lets transfer.LinkOf find the socket.
func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *conn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// LocalAddr returns an address that also tells usesTLS about c.
func (c *conn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c.secure} }

type localAddr struct {
	net.Addr
	secure bool
}

// usesTLS reports whether the connection of a call has TLS.
func usesTLS(ctx context.Context) bool {
	p, _ := peer.FromContext(ctx)
	return p.LocalAddr.(localAddr).secure
}

// passthroughCredentials tells gRPC the result of a handshake that is already complete.
type passthroughCredentials struct {
	credentials.TransportCredentials
}

func (passthroughCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c, c.(*conn).info, nil
}

func (pc passthroughCredentials) Clone() credentials.TransportCredentials { return pc }

// muxListener is a listener that gets its connections from accept.
type muxListener struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newMuxListener(lis net.Listener) *muxListener {
	return &muxListener{addr: lis.Addr(), conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *muxListener) add(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.done:
		c.Close()
	}
}

func (l *muxListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *muxListener) Addr() net.Addr { return l.addr }

func (l *muxListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}
