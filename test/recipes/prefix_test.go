package recipes

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// visitor sends requests to nginx as a browser on the page does.
type visitor struct {
	t      *testing.T
	client *http.Client
	page   *url.URL
	token  string // empty before the login
}

// send sends a request to a URL that is relative to the page.
func (v *visitor) send(method, ref, body string) *http.Response {
	v.t.Helper()
	u, err := v.page.Parse(ref)
	if err != nil {
		v.t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(v.t.Context(), method, u.String(), strings.NewReader(body))
	if err != nil {
		v.t.Fatal(err)
	}
	req.Host = "ops.example.com"
	req.Header.Set("Origin", "https://ops.example.com")
	req.Header.Set("Sec-Fetch-Site", "same-origin")
	if v.token != "" {
		req.Header.Set("Authorization", "Bearer "+v.token)
	}
	r, err := v.client.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	v.t.Cleanup(func() { r.Body.Close() })
	return r
}

// expect checks the status of a response, and returns its body.
func (v *visitor) expect(status int, method, ref, body string) string {
	v.t.Helper()
	r := v.send(method, ref, body)
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != status || r.ProtoMajor != 2 {
		v.t.Errorf("%s %s: %s %s, %v, want %d: %.200s", method, ref, r.Proto, r.Status, err, status, text)
	}
	return string(text)
}

// behindNginx runs the example with access tokens. It returns a visitor who has not logged in,
// and a token that may write /app and /large.
func behindNginx(t *testing.T) (s *stage, v *visitor, token string) {
	s = newStageFor(t, "web-team.md", testbed.Options{Keys: true, PublicWeb: true})
	nodes := s.cluster.Nodes()
	addr := loopback.Addr(t)
	r := s.open("With access tokens", "listen 443", "listen "+addr,
		"h1:8000", nodes[0].WebAddr(), "h2:8000", nodes[1].WebAddr(), "h3:8000", nodes[2].WebAddr())
	s.run("DOOZER_URI=" + s.cluster.KeyFile() + " " + r.commands[0])
	s.run("doozer access add ann --write '/app/**' --write '/large/**' --token --out token")
	return s, s.visitNginx(addr), strings.TrimSpace(s.read("token")())
}

// visitNginx starts nginx with the open recipe, which listens at addr.
func (s *stage) visitNginx(addr string) *visitor {
	t := s.t
	need.Program(t, "nginx")
	need.Program(t, "openssl")
	s.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ops " +
		"-addext subjectAltName=DNS:ops.example.com -keyout etc/nginx/ops.key -out etc/nginx/ops.crt")
	// A worker process of root would run as a user who can't read the test's directory.
	s.write("etc/nginx/nginx.conf", "daemon off; master_process off; error_log stderr; pid nginx.pid; events {}\n"+nginxHTTP+" include conf.d/*.conf; }\n")
	s.serve("nginx -p "+s.dir+" -c etc/nginx/nginx.conf", addr)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.read("etc/nginx/ops.crt")()))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "ops.example.com"}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &visitor{t: t, client: &http.Client{Transport: transport, Timeout: limit}, page: &url.URL{Scheme: "https", Host: addr, Path: "/doozer/"}}
}

func TestBehindNginx(t *testing.T) {
	need.Tier(t, need.Long)
	_, v, token := behindNginx(t)
	v.token = token
	files := regexp.MustCompile(`<(?:script|link)[^>]* (?:src|href)="([^"]+)"`).FindAllStringSubmatch(v.expect(200, "GET", "", ""), -1)
	if len(files) == 0 {
		t.Error("the page loads no files")
	}
	for _, m := range files {
		v.expect(200, "GET", m[1], "")
	}

	var watches []*bufio.Scanner
	for range 8 { // more than a browser can open with HTTP/1.1
		watches = append(watches, bufio.NewScanner(v.send("GET", "v1/watch?glob=/app/*", "").Body))
	}
	const odd = "v1/files/app/a%20%23%25+%C3%A9"
	v.expect(200, "PUT", odd, "value")
	if got := v.expect(200, "GET", odd, ""); got != "value" {
		t.Errorf("the value is %q", got)
	}
	for i, lines := range watches {
		for !strings.Contains(lines.Text(), `"path":"/app/a #%+é"`) {
			if !lines.Scan() {
				t.Fatalf("watch %d has ended without the change: %v", i, lines.Err())
			}
		}
	}

	large := strings.Repeat("x", 1<<20)
	v.expect(200, "POST", "v1/txn", `{"do":[{"set":"/large/a","value":"`+large+`"},{"set":"/large/b","value":"`+large+`"}]}`)
	if got := v.expect(200, "GET", "v1/list?dir=/large&values", ""); strings.Count(got, large) != 2 {
		t.Errorf("the list has %d bytes", len(got))
	}

	for _, ref := range []string{"debug/pprof/cmdline", "%64ebug/pprof/", "metrics"} {
		v.expect(403, "GET", ref, "")
	}
	v.token = "guess"
	v.expect(403, "GET", odd, "")
}

func TestNginxInFrontOfAllNodes(t *testing.T) {
	need.Tier(t, need.Long)
	s, v, token := behindNginx(t)
	v.expect(200, "GET", "", "")
	v.expect(403, "PUT", "v1/files/app/limit", "10")
	v.token = token
	v.expect(200, "PUT", "v1/files/app/limit", "10")

	var status struct{ Name string }
	if err := json.Unmarshal([]byte(v.expect(200, "GET", "v1/status", "")), &status); err != nil {
		t.Fatal(err)
	}
	s.cluster.Node(status.Name).Kill()
	s.cluster.Leader()
	if got := v.expect(200, "GET", "v1/files/app/limit", ""); got != "10" {
		t.Errorf("without node %s, the value is %q", status.Name, got)
	}
}
