package keys

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Chain returns the certificate, followed by the intermediates and the root on which it depends.
// The caller must not change it.
func (f *File) Chain() []*x509.Certificate { return f.chain() }

// Expires returns the earliest expiry in the Chain.
func (f *File) Expires() time.Time { return endOf(f.Chain()) }

// maxExpiryMargin bounds the result of expiryMargin.
const maxExpiryMargin = 30 * 24 * time.Hour

// expiryMargin returns how long before the expiry of a certificate it is overdue:
// a quarter of the lifetime, but at most 30 days. Certificates with a lifetime of a
// day or of three months are usually renewed when a third of it remains, or
// earlier.
func expiryMargin(c *x509.Certificate) time.Duration {
	return min(maxExpiryMargin, c.NotAfter.Sub(c.NotBefore)/4)
}

// Overdue describes the most urgent certificate in the Chain that should have been renewed.
// It returns "" if there is none.
func (f *File) Overdue() string { return Overdue(f.Chain()) }

// Overdue is File.Overdue for any chain, which begins with its leaf.
func Overdue(chain []*x509.Certificate) string {
	overdue := slices.DeleteFunc(slices.Clone(chain), func(c *x509.Certificate) bool { return time.Until(c.NotAfter) >= expiryMargin(c) })
	if len(overdue) == 0 {
		return ""
	}
	c := slices.MinFunc(overdue, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	what := "its certificate"
	if c != chain[0] {
		what = "the certificate of its authority " + c.Subject.String()
	}
	verb := "expires"
	if time.Now().After(c.NotAfter) {
		verb = "expired"
	}
	return fmt.Sprintf("%s %s on %s", what, verb, c.NotAfter.Format(time.DateTime))
}

// findChain returns the chain that lasts longest. There are several if the files have both the
// old and the renewed certificate of an authority. If none is valid, it returns the known part.
func (f *File) findChain() []*x509.Certificate {
	known := f.presented()
	chains, err := f.validChains(known)
	if c := outOfDate(err); c != nil {
		return append(known, c)
	}
	if err != nil {
		return known
	}
	return LongestLasting(chains)
}

// LongestLasting returns the chain that expires last. There must be at least one.
func LongestLasting(chains [][]*x509.Certificate) []*x509.Certificate {
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return endOf(a).Compare(endOf(b)) })
}

// presented returns the certificates that are sent in a handshake.
func (f *File) presented() []*x509.Certificate {
	chain := []*x509.Certificate{f.cert.Leaf}
	for _, raw := range f.cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(raw); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

// validChains returns the currently valid chains from the first presented certificate to a root.
func (f *File) validChains(presented []*x509.Certificate) ([][]*x509.Certificate, error) {
	between := x509.NewCertPool()
	for _, c := range presented[1:] {
		between.AddCert(c)
	}
	return presented[0].Verify(x509.VerifyOptions{Roots: f.trust, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
}

// outOfDate returns the certificate that err reports as expired or not yet valid, or nil.
func outOfDate(err error) *x509.Certificate {
	if bad, ok := errors.AsType[x509.CertificateInvalidError](err); ok && bad.Reason == x509.Expired {
		return bad.Cert
	}
	return nil
}

// endOf returns the earliest expiry in a chain.
func endOf(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}
