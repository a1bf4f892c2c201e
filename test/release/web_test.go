package release

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/redis/healthport"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// pages lists the routes of the HTTP API, and the status of each page of a node and a Redis agent.
func pages(t *testing.T, c *testbed.Cluster) []string {
	t.Helper()
	lines := routes(t, c.Nodes()[0])
	for _, path := range []string{
		"/", "/metrics", "/livez", "/readyz", "/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/symbol",
		"/debug/pprof/profile?seconds=1", "/debug/pprof/trace?seconds=0.1", "/debug/pprof/heap", "/debug/pprof/goroutine?debug=2",
	} {
		code, _ := page(t, c.Nodes()[0], path)
		lines = append(lines, fmt.Sprintf("doozerd GET %s %d", path, code))
	}
	for _, node := range []string{"n1", "n2"} {
		for _, path := range []string{"/primary", "/replica", "/replica?lag=10kB", "/replica?lag=1s", "/read", "/health", "/metrics"} {
			for _, method := range []string{"GET", "HEAD", "OPTIONS"} {
				code := agent(node, method, path).Code
				lines = append(lines, fmt.Sprintf("redis agent of a %s: %s %s %d",
					map[string]string{"n1": "master", "n2": "replica"}[node], method, path, code))
			}
		}
	}
	return lines
}

// routes lists the routes of a node's HTTP API, and their parameters. A test of package httpapi
// checks that openapi.json has exactly the routes that are served.
func routes(t *testing.T, n *testbed.Node) []string {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters []struct {
				Ref string `json:"$ref"`
			}
		}
		Components struct {
			Parameters map[string]struct{ Name, In string }
		}
	}
	_, text := page(t, n, "/v1/openapi.json")
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatalf("openapi.json: %v", err)
	}
	var lines []string
	for path, methods := range doc.Paths {
		for method, operation := range methods {
			route := "doozerd " + strings.ToUpper(method) + " " + path
			lines = append(lines, route)
			for _, ref := range operation.Parameters {
				p := doc.Components.Parameters[strings.TrimPrefix(ref.Ref, "#/components/parameters/")]
				if p.In != "path" {
					lines = append(lines, route+" "+p.In+" "+p.Name)
				}
			}
		}
	}
	return lines
}

// page returns a page of a node. Unlike Node.Web, it waits for a slow response.
func page(t *testing.T, n *testbed.Node, path string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+n.WebAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return r.StatusCode, string(text)
}

// agent sends a request to the HTTP handler of a node's Redis agent.
func agent(node, method, path string) *httptest.ResponseRecorder {
	source := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	source.Change(func(v *failover.View) {
		v.Nodes[0].Beat = time.Now()
		v.Nodes[1].Beat = time.Now()
	})
	answer := httptest.NewRecorder()
	healthport.Handler(healthport.Config{Groups: []healthport.Group{{Source: source, Self: node}}}).ServeHTTP(answer, httptest.NewRequest(method, path, http.NoBody))
	return answer
}

// seriesLine matches a line of a scrape. The values of valueLabels, such as bucket
// bounds and response codes, are not part of a metric's name. Nor are the names of
// directories, except for the root.
var (
	seriesLine    = regexp.MustCompile(`(?m)^([a-z_0-9]+(\{.*\})?) \S+$`)
	requestLabels = regexp.MustCompile(`^(doozer_requests_total\{code,verb)="[a-z]*"`)
	valueLabels   = regexp.MustCompile(`\b(le|code|node|group|cluster_id|history)="[^"]*"`)
	dirLabel      = regexp.MustCompile(`\b(dir)="/[^"]+"`)
)

// metrics lists the names and labels of all metrics of doozer, because dashboards
// and alerts depend on them. Metrics of the Go runtime are excluded.
func metrics(t *testing.T, c *testbed.Cluster) []string {
	t.Helper()
	text := agent("n1", "GET", "/metrics").Body.String()
	for _, n := range c.Nodes() {
		_, body := page(t, n, "/metrics")
		text += "\n" + body
	}
	var lines []string
	for _, found := range seriesLine.FindAllStringSubmatch(text, -1) {
		if strings.HasPrefix(found[1], "doozer") {
			line := valueLabels.ReplaceAllString(found[1], "$1")
			line = dirLabel.ReplaceAllString(line, "$1")
			// The series of a verb appears with its first request, so verbs are not
			// compared.
			lines = append(lines, requestLabels.ReplaceAllString(line, "$1"))
		}
	}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "# TYPE doozer") {
			lines = append(lines, strings.TrimSpace(line[2:]))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
