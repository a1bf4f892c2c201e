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

// Clients of etcd expect gRPC and JSON on one port. The first bytes of a connection show
// whether it has TLS, and the first bytes after that whether it has HTTP/2. That is gRPC:
// in a handshake, clients that know HTTP/1.1 are told to use it.
const (
	tlsHandshake = "\x16"
	http2Preface = "PRI"
)

// accept passes each connection to its branch, until the listener is closed.
func (s *Server) accept(forGRPC, forHTTP *branch) {
	var conns atomic.Int64
	for {
		raw, err := s.cfg.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if err := sleep.For(s.serving, probeEvery); err != nil {
				return
			}
			continue
		}
		c := &conn{Conn: raw, closed: sync.OnceFunc(func() { conns.Add(-1) })}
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

// handshake prepares c for a branch, and reports which.
func (s *Server) handshake(c *conn) (isGRPC bool, err error) {
	raw := c.Conn
	release := context.AfterFunc(s.serving, func() { raw.Close() })
	defer release()
	raw.SetDeadline(time.Now().Add(s.limits.HandshakeTimeout))
	c.secure, err = c.begins(tlsHandshake)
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
	isGRPC, err = c.begins(http2Preface)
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
	t := tls.Server(&conn{Conn: c.Conn, r: c.r, closed: func() {}}, config)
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
	r      *bufio.Reader // has the bytes that begins has read
	closed func()
	info   credentials.AuthInfo
	secure bool
}

// begins reports whether the next bytes are prefix.
func (c *conn) begins(prefix string) (bool, error) {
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
	c.closed()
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

// identified is the credentials of gRPC for connections whose handshake is complete.
type identified struct {
	credentials.TransportCredentials
}

func (identified) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c, c.(*conn).info, nil
}

func (i identified) Clone() credentials.TransportCredentials { return i }

// branch is a listener that gets its connections from accept.
type branch struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newBranch(lis net.Listener) *branch {
	return &branch{addr: lis.Addr(), conns: make(chan net.Conn), done: make(chan struct{})}
}

func (b *branch) add(c net.Conn) {
	select {
	case b.conns <- c:
	case <-b.done:
		c.Close()
	}
}

func (b *branch) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.done:
		return nil, net.ErrClosed
	}
}

func (b *branch) Addr() net.Addr { return b.addr }

func (b *branch) Close() error {
	b.once.Do(func() { close(b.done) })
	return nil
}
