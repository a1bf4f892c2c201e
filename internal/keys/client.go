package keys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/internal/format/nodeauthor"
)

// Client describes an authenticated caller of a node's client port.
type Client struct {
	// Admin is the name of a caller that has all rights: a client in a node's file
	// or in Policy.Admins, or "node a". It is empty for other callers.
	Admin string
	// Key is the fingerprint of the caller's public key. Names holds the names in
	// its certificate if the user's own PKI has issued it.
	Key   string
	Names []string
	// Plain means that the connection is not encrypted. Open means that the caller
	// has no certificate, and Policy allows that.
	Plain, Open bool
	// Problem is the reason why the caller is not an admin, with a remedy.
	Problem error

	by *File // the keys with which the caller was checked
}

// Client returns the identity of the other side of a connection to the client port.
func (k *Keys) Client(info credentials.AuthInfo) *Client {
	c := info.(*Caller)
	f := k.File()
	if known := c.client.Load(); known != nil && known.by == f {
		return known
	}
	found := k.authenticate(f, c)
	found.by = f
	c.client.Store(found)
	return found
}

func (k *Keys) authenticate(f *File, c *Caller) *Client {
	switch {
	case len(c.chain) > 0:
		return k.identify(f, c.chain)
	case k.Open:
		return &Client{Open: true, Plain: !c.tls}
	case !c.tls:
		return &Client{
			Plain:   true,
			Problem: errors.New("this cluster requires a key, and the connection is not encrypted: use the key file from 'doozerd init' instead of addresses"),
		}
	}
	return &Client{Problem: errors.New("this cluster requires a key: use the key file from 'doozerd init'")}
}

// WebClient is like Client, for a connection to the web port. s is nil if the
// connection does not use TLS.
func (k *Keys) WebClient(s *tls.ConnectionState) *Client { return k.Client(CallerOf(s)) }

// CallerOf describes a connection whose handshake used the configuration of Keys.Web. s is
// nil if the connection does not use TLS.
func CallerOf(s *tls.ConnectionState) *Caller {
	if s == nil {
		return &Caller{}
	}
	return &Caller{tls: true, chain: s.PeerCertificates}
}

// identify returns the identity that a certificate proves.
func (k *Keys) identify(f *File, chain []*x509.Certificate) *Client {
	leaf := chain[0]
	c := &Client{Key: fingerprint(leaf)}
	c.Admin = f.admins[c.Key]
	if c.Admin != "" {
		return c
	}
	err := f.verify(chain)
	switch {
	case err != nil && !f.pki:
		c.Problem = fmt.Errorf("this cluster does not know the key: "+
			"use the key file made with the cluster, or let an admin run 'doozer access add NAME --key %s'", c.Key)
	case err != nil:
		c.Problem = fmt.Errorf("the certificate is not accepted: %w", err)
	case !f.pki: // the cluster signs only the keys of nodes
		c.Admin = leaf.Subject.CommonName
	default:
		k.setNames(f, c, leaf)
	}
	return c
}

// setNames identifies a caller by the names in a certificate that the user's own
// PKI has issued.
func (k *Keys) setNames(f *File, c *Client, leaf *x509.Certificate) {
	c.Names = names(leaf)
	for _, name := range k.Admins {
		if !hasName(leaf, name) {
			continue
		}
		if !forClients(leaf) {
			c.Problem = fmt.Errorf("the certificate is for %s, but does not permit client authentication: issue one with the extended key usage clientAuth",
				name)
			return
		}
		c.Admin = name
		return
	}
	for _, host := range k.Hosts {
		if f.isHost(leaf, host) {
			c.Admin = nodeauthor.Of(host)
			return
		}
	}
	c.Problem = fmt.Errorf("the certificate is for %s, which neither --admin nor an access rule names", nameList(leaf))
}
