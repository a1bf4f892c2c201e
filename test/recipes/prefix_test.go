package recipes

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// visitor sends requests to nginx as a browser on the page does.
type visitor struct {
	t        *testing.T
	client   *http.Client
	page     *url.URL
	password string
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
	req.SetBasicAuth("ann", v.password)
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

// behindNginx runs the recipe, and returns a visitor with the right password.
func behindNginx(t *testing.T) *visitor {
	need.Program(t, "nginx")
	need.Program(t, "openssl")
	s := newStage(t)
	addr := loopback.Addr(t)
	r := s.open("The web UI and the API behind nginx", "listen 443", "listen "+addr, "passwd -6", "passwd -6 secret")
	s.run(r.commands[0])
	s.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ops " +
		"-addext subjectAltName=DNS:ops.example.com -keyout etc/nginx/ops.key -out etc/nginx/ops.crt")
	// A worker process of root would run as a user who can't read the test's directory.
	s.write("etc/nginx/nginx.conf", "daemon off; master_process off; error_log stderr; pid nginx.pid; events {}\n"+nginxHTTP+" include conf.d/*.conf; }\n")
	s.serve("nginx -p "+s.dir+" -c etc/nginx/nginx.conf", addr)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.read("etc/nginx/ops.crt")()))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "ops.example.com"}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &visitor{t, &http.Client{Transport: transport, Timeout: limit}, &url.URL{Scheme: "https", Host: addr, Path: "/doozer/"}, "secret"}
}

func TestBehindNginx(t *testing.T) {
	need.Tier(t, need.Long)
	v := behindNginx(t)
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
	v.password = "guess"
	v.expect(401, "GET", odd, "")
}
