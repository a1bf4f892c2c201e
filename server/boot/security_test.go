package boot

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/keys"
)

// TestExpiryWarning checks when a node warns about certificates with different
// lifetimes.
func TestExpiryWarning(t *testing.T) {
	const day = 24 * time.Hour
	for _, row := range []struct {
		what           string
		lifetime, left time.Duration
		warns          bool
	}{
		{"a day, new", day, day - time.Minute, false},
		{"a day, to be renewed now", day, day / 3, false},
		{"a day, not renewed", day, 5 * time.Hour, true},
		{"90 days, to be renewed now", 90 * day, 30 * day, false},
		{"90 days, not renewed", 90 * day, 20 * day, true},
		{"a year, with 31 days left", 365 * day, 31 * day, false},
		{"a year, with 29 days left", 365 * day, 29 * day, true},
	} {
		t.Run(row.what, func(t *testing.T) {
			dir := t.TempDir()
			end := time.Now().Add(row.left)
			writeCertificate(t, dir, end.Add(-row.lifetime), end)
			k, err := keys.Open(dir, nil)
			if err != nil {
				t.Fatal(err)
			}
			s := &authenticator{keys: k}
			if w := s.expiryWarning(); strings.Contains(w, "its certificate expires on") != row.warns || row.warns != (w != "") {
				t.Errorf("warning %q", w)
			}
		})
	}
}

// writeCertificate writes a self-signed certificate for 127.0.0.1, as --tls expects it.
func writeCertificate(t *testing.T, dir string, from, to time.Time) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		NotBefore:             from,
		NotAfter:              to,
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]*pem.Block{
		"tls.crt": {Type: "CERTIFICATE", Bytes: cert}, "ca.crt": {Type: "CERTIFICATE", Bytes: cert}, "tls.key": {Type: "PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(b), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestWebOffersTLS checks the web ports that also accept plain HTTP. Over TLS, they
// identify a caller by its key. Their metrics need no key.
func TestWebOffersTLS(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	own, err := tls.LoadX509KeyPair(key, key)
	if err != nil {
		t.Fatal(err)
	}
	// The tests of package keys check the node's certificate.
	config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}
	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DisableKeepAlives: true}}
	for web, insecure := range map[string]bool{"127.0.0.1:0": false, "0.0.0.0:0": true} {
		n, err := Start(Config{
			NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: t.TempDir(),
			Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: web, Insecure: insecure,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(t.Context())
		_, port, _ := net.SplitHostPort(n.WebAddr())
		for url, want := range map[string]string{
			"https://127.0.0.1:" + port + "/v1/status": `"identity":"admin"`,
			"http://127.0.0.1:" + port + "/metrics":    "doozer_certificate_overdue",
		} {
			r, err := browser.Get(url)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r.Body)
			_ = r.Body.Close()
			if err != nil || !strings.Contains(string(body), want) {
				t.Errorf("--web %s: %s: %s, %v, %.200s; want %s", web, url, r.Status, err, body, want)
			}
		}
	}
}

// TestWebWithKeys checks that a web port that other machines can reach uses HTTPS,
// and shows callers without a key only the probes.
func TestWebWithKeys(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{
		NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, "data"),
		Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "0.0.0.0:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	own, err := tls.LoadX509KeyPair(key, key)
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(n.WebAddr())
	for _, c := range []struct {
		path string
		key  []tls.Certificate
		want int
		text string
	}{
		{"/livez", nil, http.StatusOK, "ok"},
		{"/metrics", nil, http.StatusForbidden, "this cluster requires a key"},
		{"/debug/pprof/cmdline", nil, http.StatusForbidden, "this cluster requires a key"},
		{"/metrics", []tls.Certificate{own}, http.StatusOK, "doozer_certificate_overdue 0"},
	} {
		// The tests of package keys check the node's certificate.
		transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: c.key}, DisableKeepAlives: true}
		r, err := (&http.Client{Transport: transport}).Get("https://127.0.0.1:" + port + c.path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(r.Body)
		_ = r.Body.Close()
		if err != nil || r.StatusCode != c.want || !strings.Contains(string(body), c.text) {
			t.Errorf("%s: %s, %v, %.200s; want %d", c.path, r.Status, err, body, c.want)
		}
	}
}

// TestPKIOfAnotherHost covers a node that has moved, with a certificate of the
// user's own PKI for the old host.
func TestPKIOfAnotherHost(t *testing.T) {
	dir := t.TempDir()
	if err := keys.Init(dir, filepath.Join(dir, "key"), []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	k, err := keys.Open(filepath.Join(dir, keys.NodeFile("a")), nil)
	if err != nil {
		t.Fatal(err)
	}
	pki := filepath.Join(dir, "pki")
	if err := k.File().WritePEM(pki); err != nil {
		t.Fatal(err)
	}
	_, err = Start(Config{TLS: pki, Name: "a", DataDir: filepath.Join(dir, "data"), Web: "false", Cluster: "a=h1:1,b=h2:1,c=h3:1"})
	if err == nil || !strings.Contains(err.Error(), "if it has moved, name its new host in the --cluster of every node") {
		t.Errorf("%v", err)
	}
}

// TestOpenNeedsInsecure checks that a node without a key refuses to start if other machines can
// reach it, unless --insecure is set.
func TestOpenNeedsInsecure(t *testing.T) {
	const local, all = "127.0.0.1:0", "0.0.0.0:0"
	for _, c := range []struct {
		listen, peers string
		insecure      bool
		refused       string
	}{
		{local, local, false, ""},
		{all, local, false, "--listen"},
		{local, all, false, "--peer-listen"},
		{all, all, true, ""},
	} {
		n, err := Start(Config{DataDir: t.TempDir(), Listen: c.listen, PeerListen: c.peers, Web: "false", Insecure: c.insecure})
		if err == nil {
			n.Stop(t.Context())
		}
		text := fmt.Sprint(err)
		namesBoth := strings.HasPrefix(text, c.refused) && strings.HasSuffix(text, "--insecure")
		if c.refused == "" && err != nil || c.refused != "" && !namesBoth {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// At the etcd port, only a loopbackAuthInfo may send a token without TLS.
func TestOnlyLoopbackNeedsNoTLS(t *testing.T) {
	for ip, want := range map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": false} {
		_, got := identifyConn(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}, nil).(loopbackAuthInfo)
		if got != want {
			t.Errorf("%s counts as loopback: %t, want %t", ip, got, want)
		}
	}
}

// The refusal names each address that --insecure would open, and no other.
func TestRefusalNamesWhatInsecureOpens(t *testing.T) {
	_, err := Start(Config{DataDir: t.TempDir(), Listen: "127.0.0.1:0", PeerListen: "0.0.0.0:0", Etcd: "0.0.0.0:0", Web: ":0"})
	const want = "let anyone who reaches --peer-listen 0.0.0.0:0 or --etcd 0.0.0.0:0 or --web :0 read and write everything"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
