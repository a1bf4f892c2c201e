package boot

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/access"
)

// TestWebCallers checks that access over HTTP is at least as restricted as the
// client port.
func TestWebCallers(t *testing.T) {
	for _, c := range []struct {
		insecure bool
		remote   string
		served   bool
	}{{false, "127.0.0.1:5", true}, {false, "[::1]:5", true}, {false, "10.0.0.7:5", false}, {true, "10.0.0.7:5", true}} {
		s := &security{insecure: c.insecure}
		r := httptest.NewRequest("GET", "/v1/status", nil)
		r.RemoteAddr = c.remote
		if _, err := s.webCaller(r); (err == nil) != c.served {
			t.Errorf("without keys, insecure: %v, from %s: %v", c.insecure, c.remote, err)
		}
	}
}

// TestWebTokens checks that in a cluster with keys, a token has the same rights on
// the web port, unencrypted on loopback and encrypted elsewhere, and that a call
// without a token has no rights.
func TestWebTokens(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	for scheme, web := range map[string]string{"http": "127.0.0.1:0", "https": "0.0.0.0:0"} {
		n, err := Start(Config{
			NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, scheme),
			Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: web,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(t.Context())
		db, err := client.Open(t.Context(), "doozer:?ca="+n.Addr()+"&key="+key)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		rule := "token " + access.HashToken("secret") + "\nwrite /app/**\n"
		if _, err := db.Set(t.Context(), access.Dir+"/web", []byte(rule)); err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(n.WebAddr())
		// The tests of package keys check the node's certificate.
		browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
		defer browser.CloseIdleConnections()
		for _, c := range []struct {
			method, path, token string
			status              int
			want                string
		}{
			{"PUT", "files/app/a", "secret", 200, "rev"},
			{"GET", "files/app/a", "secret", 200, "value"},
			{"GET", "list?glob=/app/**", "secret", 200, `"author":"web"`},
			{"GET", "status", "secret", 200, `"identity":"web"`},
			{"GET", "list?glob=/**", "secret", 403, "web may not read all of it"},
			{"PUT", "files/b", "secret", 403, "web may not write it"},
			{"GET", "files/app/a", "guess", 403, "no rule has the line"},
			{"GET", "files/app/a", "", 403, "authorization: Bearer TOKEN"},
			{"GET", "status", "", 403, "authorization: Bearer TOKEN"},
			{"GET", "watch?glob=/app/**", "", 403, "authorization: Bearer TOKEN"},
		} {
			req, err := http.NewRequestWithContext(t.Context(), c.method, scheme+"://127.0.0.1:"+port+"/v1/"+c.path, strings.NewReader("value"))
			if err != nil {
				t.Fatal(err)
			}
			if c.token != "" {
				req.Header.Set("Authorization", "Bearer "+c.token)
			}
			r, err := browser.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r.Body)
			_ = r.Body.Close()
			if (r.ProtoMajor == 2) != (scheme == "https") {
				t.Errorf("%s uses %s", scheme, r.Proto)
			}
			if err != nil || r.StatusCode != c.status || !strings.Contains(string(body), c.want) {
				t.Errorf("%s: %s %s with the token %q: %s, %s, %v", scheme, c.method, c.path, c.token, r.Status, body, err)
			}
		}
	}
}
