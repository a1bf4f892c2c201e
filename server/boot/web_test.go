package boot

import (
	"crypto/tls"
	"encoding/json"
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
		s := &authenticator{insecure: c.insecure}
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
			{"GET", "whoami", "secret", 200, `{"identity":"web","readable":["/app"],"writable":["/app/**"]}`},
			{"GET", "whoami", "guess", 403, "mistyped or revoked"},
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

// TestWebSessionRights sends every request for sessions, locks and services with
// every kind of rule. The node has all rights, so only its check protects the files.
func TestWebSessionRights(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{
		NodeFile:   filepath.Join(dir, keys.NodeFile("a")),
		DataDir:    filepath.Join(dir, "a"),
		Listen:     "127.0.0.1:0",
		PeerListen: "127.0.0.1:0",
		Web:        "127.0.0.1:0",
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
	send := func(token, request string) (status int, body []byte) {
		method, rest, _ := strings.Cut(request, " ")
		path, content, _ := strings.Cut(rest, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.WebAddr()+"/v1/"+path, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ = io.ReadAll(r.Body)
		return r.StatusCode, body
	}
	requests := []string{
		"PUT sessions/ID",
		`PUT locks/a {"session":"ID"}`, "GET locks/a?session=ID", "DELETE locks/a?session=ID", "GET locks/a",
		`PUT locks/b {"session":"ID"}`, "GET locks/b",
		`PUT services/web {"session":"ID","addr":"h:80"}`, "DELETE services/web?session=ID", "GET services/web",
		"DELETE sessions/ID",
	}
	// Each letter is for one request above: y if it is allowed.
	for name, c := range map[string]struct{ rule, allowed string }{
		"stranger": {"", "-----------"},
		"reader":   {"read /**", "----y-y--y-"},
		"session":  {"session", "y---------y"},
		"locker":   {"lock a", "yyyyy-----y"},
		"writer":   {"write /lock/a/**", "yyyyy-----y"},
		"service":  {"write /service/web/**", "y------yyyy"},
		"router":   {"read /service/web/*", "---------y-"},
		"except":   {"write /**\nexcept /lock/a/e/*\nexcept /service/**", "y----yy---y"},
		"root":     {"admin", "yyyyyyyyyyy"},
	} {
		if c.rule != "" {
			if _, err := db.Set(t.Context(), access.Dir+"/"+name, []byte("token "+access.HashToken(name)+"\n"+c.rule+"\n")); err != nil {
				t.Fatal(err)
			}
		}
		s := struct{ Session string }{strings.Repeat("0", 32)}
		if status, body := send(name, "POST sessions"); (status == 201) != (c.allowed[0] == 'y') || json.Unmarshal(body, &s) != nil {
			t.Fatalf("%s opens a session: %d, %s", name, status, body)
		}
		for i, request := range requests {
			want := map[byte]int{'y': 200, '-': 403}[c.allowed[i]]
			if status, body := send(name, strings.ReplaceAll(request, "ID", s.Session)); status != want {
				t.Errorf("%s: %s: %d, %s; want %d", name, request, status, body, want)
			}
		}
	}
}
