package boot

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/keys"
)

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
		{"/metrics", []tls.Certificate{own}, http.StatusOK, "doozer_open 0"},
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

// TestOpenWarning checks that a node without a key warns if other machines can
// reach it, unless --insecure is set.
func TestOpenWarning(t *testing.T) {
	for _, c := range []struct {
		listen   string
		insecure bool
		want     string
	}{
		{"127.0.0.1:0", false, ""},
		{"0.0.0.0:0", false, openWarning},
		{"0.0.0.0:0", true, ""},
	} {
		n, err := Start(Config{DataDir: t.TempDir(), Listen: c.listen, PeerListen: "127.0.0.1:0", Web: "false", Insecure: c.insecure})
		if err != nil {
			t.Fatal(err)
		}
		if got := n.warnings(); got != c.want {
			t.Errorf("%+v: warning %q", c, got)
		}
		n.Stop(t.Context())
	}
}
