package agent

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// certificate is a key pair, and a file with both parts.
type certificate struct {
	pair tls.Certificate
	file string
}

// certify returns a certificate with a lifetime of 100 days that expires in left days. If ca is
// nil, the result is an authority.
func certify(t *testing.T, ca *certificate, left int) *certificate {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	end := time.Now().AddDate(0, 0, left)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "redis"}, DNSNames: []string{"redis"}, NotBefore: end.AddDate(0, 0, -100), NotAfter: end}
	signer := tls.Certificate{Leaf: template, PrivateKey: key}
	if ca != nil {
		signer = ca.pair
	} else {
		template.Subject.CommonName = "ca"
		template.IsCA = true
		template.BasicConstraintsValid = true
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, public, signer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	secret, _ := x509.MarshalPKCS8PrivateKey(key)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})...)
	c := &certificate{file: filepath.Join(t.TempDir(), "pem")}
	if c.pair, err = tls.X509KeyPair(text, text); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(c.file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *certificate) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.pair.Leaf)
	return pool
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	testCertificates(t, func(ca, own *certificate, asks bool) string {
		cfg := &tls.Config{Certificates: []tls.Certificate{own.pair}, ClientCAs: ca.pool()}
		if asks {
			cfg.ClientAuth = tls.RequireAndVerifyClientCert
		}
		lis := tls.NewListener(listen(t), cfg)
		answer(t, lis, "+OK")
		return lis.Addr().String()
	})
}

func TestCertificatesOfRealRedis(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	addr := loopback.Addr(t)
	_, port, _ := net.SplitHostPort(addr)
	testCertificates(t, func(ca, own *certificate, asks bool) string {
		s.Do("CONFIG", "SET", "tls-cert-file", own.file, "tls-key-file", own.file, "tls-ca-cert-file", ca.file,
			"tls-auth-clients", map[bool]string{true: "yes", false: "no"}[asks], "tls-port", port)
		return addr
	})
}

// testCertificates lets one loginCheck see certificates age and be renewed. serve returns the
// address of a server with the given certificates. If asks is set, it demands a client certificate.
func testCertificates(t *testing.T, serve func(ca, own *certificate, asks bool) (addr string)) {
	l := loginCheck{env: testEnv(t, replica.Target{})}
	for _, tt := range []struct {
		ca, redis, agent int // days left
		asks             bool
		want             string // refused, note and warnings
	}{
		{90, 20, 90, true, `^false \| Redis: its certificate expires on [^|]*$`},
		{90, -1, 90, true, `^true the agent rejects the certificate of Redis \(it has expired`},
		{90, 90, 90, true, `^false \| $`},
		{20, 90, 90, true, `^false \| Redis: the certificate of its authority CN=ca expires on`},
		{90, 90, 20, true, `^false \| the agent: its certificate expires on`},
		{90, 90, -1, true, `^true Redis rejects the agent \(tls: expired certificate\)`},
		{90, 90, -1, false, `^false \| $`},
	} {
		ca := certify(t, nil, tt.ca)
		l.cfg.Redis = serve(ca, certify(t, ca, tt.redis), tt.asks)
		l.cfg.TLS = &tls.Config{ServerName: "redis", RootCAs: ca.pool(), Certificates: []tls.Certificate{certify(t, ca, tt.agent).pair}}
		poll.Retry(t, fmt.Sprint(tt), func() error {
			l.at = time.Time{}
			l.check(t.Context(), credentials{})
			got := fmt.Sprintf("%t %s| %s", l.refused, l.note, strings.Join(l.warnings, "|"))
			if !regexp.MustCompile(tt.want).MatchString(got) {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
}
