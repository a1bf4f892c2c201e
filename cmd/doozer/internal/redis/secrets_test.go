package redis

import (
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"testing"

	"github.com/doozer-store/doozer/redis/redistest"
)

// handshake performs a TLS handshake between two configurations, and returns the
// error of each side.
func handshake(server, client *tls.Config) (serverErr, clientErr error) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	ended := make(chan error, 1)
	go func() {
		err := tls.Server(a, server).Handshake()
		a.Close()
		ended <- err
	}()
	clientErr = tls.Client(b, client).Handshake()
	b.Close()
	return <-ended, clientErr
}

// The certificates for the Sentinel port and for Redis can be renewed while the agent
// runs. A file that can't be read changes nothing.
func TestCertificateIsRenewed(t *testing.T) {
	t.Parallel()
	old, next := redistest.Certify(t), redistest.Certify(t)
	files := tlsFiles{cert: old.CertFile, key: old.KeyFile}
	cfg, err := files.server(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	client, err := files.client(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	client.InsecureSkipVerify = true
	trusts := func(what string, c *redistest.Certificate) {
		t.Helper()
		redis := &tls.Config{
			Certificates: []tls.Certificate{c.Pair}, SessionTicketsDisabled: true,
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: c.Pool,
		}
		if err, _ := handshake(redis, client); err != nil {
			t.Errorf("%s, as a client: %v", what, err)
		}
		if _, err := handshake(cfg, &tls.Config{RootCAs: c.Pool, ServerName: "127.0.0.1"}); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	trusts("at first", old)
	for from, to := range map[string]string{next.CertFile: old.CertFile, next.KeyFile: old.KeyFile} {
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	trusts("renewed", next)
	if err := os.Remove(old.KeyFile); err != nil {
		t.Fatal(err)
	}
	trusts("without its key", next)
}

// With a CA, clients must present a certificate.
func TestClientCertificate(t *testing.T) {
	t.Parallel()
	own, other := redistest.Certify(t), redistest.Certify(t)
	cfg, err := tlsFiles{ca: own.CertFile, cert: own.CertFile, key: own.KeyFile}.server(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		what  string
		shown []tls.Certificate
		ok    bool
	}{{"its own", []tls.Certificate{own.Pair}, true}, {"another", []tls.Certificate{other.Pair}, false}, {"none", nil, false}} {
		err, _ := handshake(cfg, &tls.Config{RootCAs: own.Pool, ServerName: "127.0.0.1", Certificates: tt.shown})
		if (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.what, err)
		}
	}
}
