package keys

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// config returns the common configuration of all handshakes.
func config() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true,
		// Use full-size records from the start, since each one costs a system call.
		DynamicRecordSizingDisabled: true,
	}
}

// Serve returns the credentials for a node's gRPC ports. The handshake accepts
// every caller. Keys.Client and Keys.CheckPeer check the caller later.
func (k *Keys) Serve() credentials.TransportCredentials {
	if k == nil {
		return insecure.NewCredentials()
	}
	return port{credentials.NewTLS(k.Web())}
}

// Web returns the TLS configuration for a node's web port. WebClient identifies the
// callers.
func (k *Keys) Web() *tls.Config {
	c := config()
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &k.File().cert, nil }
	// Don't restrict the issuers. Otherwise, clients would not send self-signed
	// certificates.
	c.ClientAuth = tls.RequestClientCert
	return c
}

// Etcd is like Web, for a node's etcd port. Some of etcd's clients have only TLS 1.2, so it
// also accepts that, with forward secrecy and authenticated encryption.
func (k *Keys) Etcd() *tls.Config {
	c := k.Web()
	c.MinVersion = tls.VersionTLS12
	c.CipherSuites = []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
		tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
	return c
}

// Caller describes the other side of a connection to a port. It is the AuthInfo of
// each call on that connection.
type Caller struct {
	credentials.CommonAuthInfo
	tls   bool
	chain []*x509.Certificate // the caller's certificate first; nil if it has none

	client atomic.Pointer[Client] // cached result of Keys.Client
}

// AuthType implements credentials.AuthInfo.
func (*Caller) AuthType() string { return "doozer" }

// port distinguishes TLS from other connections by the first byte. It embeds the
// credentials for TLS.
type port struct {
	credentials.TransportCredentials
}

// tlsHandshake is the first byte of a TLS connection. The other protocols on these
// ports never start with it.
const tlsHandshake = 0x16

// ServerHandshake implements credentials.TransportCredentials.
func (p port) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c := &peekedConn{Conn: raw, r: bufio.NewReaderSize(raw, 4<<10)}
	first, err := c.r.Peek(1)
	if err != nil {
		return nil, nil, err
	}
	if first[0] != tlsHandshake {
		return c, &Caller{}, nil
	}
	conn, info, err := p.TransportCredentials.ServerHandshake(c)
	if err != nil {
		return nil, nil, err
	}
	known := info.(credentials.TLSInfo)
	return conn, &Caller{CommonAuthInfo: known.CommonAuthInfo, tls: true, chain: known.State.PeerCertificates}, nil
}

// Clone implements credentials.TransportCredentials.
func (p port) Clone() credentials.TransportCredentials { return port{p.TransportCredentials.Clone()} }

// ServeNone returns the credentials for a port without a key. It calls tried when a
// caller starts a TLS handshake.
func ServeNone(tried func()) credentials.TransportCredentials {
	return port{noTLS{insecure.NewCredentials(), tried}}
}

type noTLS struct {
	credentials.TransportCredentials
	tried func()
}

func (n noTLS) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	n.tried()
	return nil, nil, errors.New("this node has no key")
}

// peekedConn reads through r, because port has already read the first byte into its
// buffer.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// SyscallConn implements syscall.Conn. gRPC uses it to set socket options.
func (c *peekedConn) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}
