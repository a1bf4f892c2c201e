package webport

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
)

// tlsHandshake is the first byte of a TLS connection. No HTTP request starts with it.
const tlsHandshake = 0x16

// optionalTLSListener accepts connections with and without TLS. Both use HTTP/1.1.
type optionalTLSListener struct {
	net.Listener
	config *tls.Config
}

func newOptionalTLSListener(lis net.Listener, base *tls.Config) net.Listener {
	config := base.Clone()
	config.NextProtos = []string{"http/1.1"}
	config.GetConfigForClient = requireALPN
	return optionalTLSListener{lis, config}
}

// requireALPN responds like a port without TLS to a handshake that names no protocol.
//
// Doozer's Python and JavaScript clients send such a handshake if they have only a
// token. They can't verify the node's certificate, and continue with plain HTTP only if
// the port has no TLS. With a key file they name a protocol, as curl and browsers do.
func requireALPN(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if len(hello.SupportedProtos) > 0 {
		return nil, nil
	}
	io.WriteString(hello.Conn, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n")
	return nil, errors.New("the handshake has no ALPN")
}

// Accept implements net.Listener. It doesn't wait for the first byte, so the server's
// limits and timeouts also apply to a silent connection.
func (l optionalTLSListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &optionalTLSConn{Conn: raw}
	c.chosen = sync.OnceValue(func() net.Conn {
		peeked := peekedConn{raw, bufio.NewReaderSize(raw, 1)}
		if first, err := peeked.r.Peek(1); err == nil && first[0] == tlsHandshake {
			return tls.Server(peeked, l.config)
		}
		return peeked // after an error, the next read fails too
	})
	return c, nil
}

// optionalTLSConn is a connection whose first byte decides whether it has TLS.
type optionalTLSConn struct {
	net.Conn
	chosen func() net.Conn // its first call waits for the first byte
}

func (c *optionalTLSConn) Read(p []byte) (int, error)  { return c.chosen().Read(p) }
func (c *optionalTLSConn) Write(p []byte) (int, error) { return c.chosen().Write(p) }

// NetConn lets transfer.LinkOf find the socket.
func (c *optionalTLSConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http deliver an error to a client that is still sending.
func (c *optionalTLSConn) CloseWrite() error {
	if raw, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return raw.CloseWrite()
	}
	return nil
}

// peekedConn reads through r, which has the first byte.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// setTLS sets r.TLS if r came over an optionalTLSConn with TLS. net/http does that only for
// a tls.Conn.
func setTLS(r *http.Request) {
	c, ok := r.Context().Value(connKey{}).(*optionalTLSConn)
	if !ok {
		return
	}
	if secure, ok := c.chosen().(*tls.Conn); ok {
		r.TLS = new(secure.ConnectionState())
	}
}
