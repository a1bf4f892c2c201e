package keys

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// dialer implements the credentials for calls to nodes.
type dialer struct {
	credentials.TransportCredentials // for TLS; only Info and similar methods are used
	k                                *Keys
	// check verifies the certificates of the node at host.
	check func(f *File, chain []*x509.Certificate, host string) error
	// plain is nil unless the other node may still have no key. It becomes true
	// after a failed handshake. Only the next connection then skips TLS.
	plain *atomic.Bool
	// renewer is nil except for the connections of a Renewer.
	renewer *Renewer
}

// Dial returns the credentials for a client that calls nodes.
func (k *Keys) Dial() credentials.TransportCredentials {
	if k == nil {
		return insecure.NewCredentials()
	}
	return dialer{TransportCredentials: credentials.NewTLS(nil), k: k, check: (*File).isCluster}
}

// DialPeer returns the credentials for a node that calls the node called name.
func (k *Keys) DialPeer(name string) credentials.TransportCredentials {
	if k == nil {
		return insecure.NewCredentials()
	}
	check := func(f *File, chain []*x509.Certificate, host string) error { return f.isNode(chain, name, host) }
	d := dialer{TransportCredentials: credentials.NewTLS(nil), k: k, check: check}
	if k.Open {
		d.plain = new(atomic.Bool)
	}
	return d
}

// ClientHandshake implements credentials.TransportCredentials.
func (d dialer) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if d.plain != nil && d.plain.Swap(false) {
		return insecure.NewCredentials().ClientHandshake(ctx, authority, raw)
	}
	host, _, err := net.SplitHostPort(authority)
	if err != nil {
		host = authority
	}
	f := d.k.File()
	c := config()
	c.ServerName = host
	c.InsecureSkipVerify = true // check verifies the chain, and can identify nodes by more than their hosts
	c.VerifyConnection = func(s tls.ConnectionState) error { return d.check(f, s.PeerCertificates, host) }
	if d.renewer != nil {
		raw, f = d.renewer.track(raw) // a failed handshake closes raw
		c.VerifyConnection = func(s tls.ConnectionState) (err error) {
			f, err = d.renewer.choose(f, s.PeerCertificates, host)
			return err
		}
	}
	// TLS calls this after VerifyConnection.
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &f.cert, nil }
	conn, info, err := credentials.NewTLS(c).ClientHandshake(ctx, authority, raw)
	if err == nil {
		return conn, info, nil
	}
	if d.plain != nil {
		d.plain.Store(true)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		err = errors.New("the node has no key: start it with --node FILE, or connect without a key")
	}
	return nil, nil, err
}

// Clone implements credentials.TransportCredentials. Clones share plain.
func (d dialer) Clone() credentials.TransportCredentials { return d }
