package keys

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
)

// CheckPeer returns an error unless the caller of the peer port is the node called
// name. host is the node's host in --cluster.
func (k *Keys) CheckPeer(info credentials.AuthInfo, name, host string) error {
	c := info.(*Caller)
	f := k.File()
	switch {
	case k.Open && !c.tls:
		return nil
	case len(c.chain) == 0 && f.pki:
		return fmt.Errorf("node %s has no certificate: start it with --tls DIR", name)
	case len(c.chain) == 0:
		return fmt.Errorf("node %s has no key: start it with --node %s", name, NodeFile(name))
	}
	return explainMove(f.isNode(c.chain, name, host))
}

// errOtherHost is part of the error for a certificate of the user's own PKI that does
// not fit the node's host.
var errOtherHost = errors.New("not for its host in --cluster")

// explainMove adds a remedy to errOtherHost. Such a certificate proves only a host, so a
// node that has moved is rejected.
func explainMove(err error) error {
	if !errors.Is(err, errOtherHost) {
		return err
	}
	return fmt.Errorf("%w; if it has moved, name its new host in the --cluster of every node, or let it join again with an empty data directory", err)
}

// isNode returns an error unless the certificate belongs to the node called name at
// host.
func (f *File) isNode(chain []*x509.Certificate, name, host string) error {
	if err := f.verify(chain); err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	leaf := chain[0]
	if f.pki {
		switch {
		case leaf.VerifyHostname(host) != nil:
			return fmt.Errorf("node %s has a certificate for %s, %w, %s", name, nameList(leaf), errOtherHost, host)
		case !f.isHost(leaf, host):
			return fmt.Errorf("node %s has a certificate for %s, which other programs may have too: issue one for %s that permits client authentication",
				name, nameList(leaf), host)
		}
		return nil
	}
	if hasURI(leaf, nodeURI(name).String()) {
		return nil
	}
	return fmt.Errorf("node %s uses the key of %s: start it with --node %s", name, leaf.Subject.CommonName, NodeFile(name))
}

// verify returns an error unless the certificate is currently valid and chains to
// one of the roots.
func (f *File) verify(chain []*x509.Certificate) error {
	_, err := f.validChains(chain)
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(x509.UnknownAuthorityError)) && f.pki:
		return fmt.Errorf("the certificate is not signed by an authority in %s", rootFile)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return errors.New("the key belongs to another cluster: use files from the same 'doozerd init'")
	}
	c := outOfDate(err)
	if c == nil {
		return err
	}
	what := "the certificate"
	if !c.Equal(chain[0]) {
		what = fmt.Sprintf("the certificate of the authority %s", c.Subject)
	}
	return fmt.Errorf("%s is valid from %s to %s, and it is now %s: renew it, or set the clock",
		what, c.NotBefore.Format(time.DateTime), c.NotAfter.Format(time.DateTime), time.Now().UTC().Format(time.DateTime))
}

// isHost reports whether a certificate of the user's own PKI proves that the caller
// is a node at host. The certificate must name the host exactly and permit client
// authentication. Otherwise, the certificate of any web server with a name such as
// *.corp would do. If this node's own certificate has the same wildcard, or does
// not permit client authentication either, the certificates of the nodes are of
// that kind, so they are accepted.
func (f *File) isHost(leaf *x509.Certificate, host string) bool {
	own := f.cert.Leaf
	if !forClients(leaf) && forClients(own) || leaf.VerifyHostname(host) != nil {
		return false
	}
	return hasName(leaf, host) || slices.ContainsFunc(leaf.DNSNames, func(name string) bool {
		return strings.HasPrefix(name, "*.") && hasName(own, name) && covers(name, host)
	})
}

// covers reports whether a name with a wildcard matches host.
func covers(name, host string) bool {
	return (&x509.Certificate{DNSNames: []string{name}}).VerifyHostname(host) == nil
}

// forClients reports whether a certificate permits client authentication. Without a
// list of usages, it permits all.
func forClients(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// hasName reports whether a certificate contains a DNS name, an IP address or a
// URI.
func hasName(c *x509.Certificate, name string) bool {
	return hasURI(c, name) || slices.ContainsFunc(names(c), func(n string) bool { return strings.EqualFold(n, name) })
}

func hasURI(c *x509.Certificate, uri string) bool {
	return slices.ContainsFunc(c.URIs, func(u *url.URL) bool { return u.String() == uri })
}

// names returns all names in a certificate.
func names(c *x509.Certificate) []string {
	list := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		list = append(list, ip.String())
	}
	for _, u := range c.URIs {
		list = append(list, u.String())
	}
	return list
}

// nameList formats names for an error message.
func nameList(c *x509.Certificate) string {
	if list := names(c); len(list) > 0 {
		return fmt.Sprint(list)
	}
	return "no name"
}

// isCluster returns an error unless the certificate belongs to a node at host. For
// keys made by 'doozerd init', any host is valid.
func (f *File) isCluster(chain []*x509.Certificate, host string) error {
	if err := f.verify(chain); err != nil || !f.pki {
		return err
	}
	if err := chain[0].VerifyHostname(host); err != nil {
		return fmt.Errorf("the node has a certificate for %s, not for %s", nameList(chain[0]), host)
	}
	return nil
}
