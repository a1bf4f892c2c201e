package healthport

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// ask returns the status and body of a check.
func ask(t *testing.T, h http.Handler, method, url string) (int, Answer) {
	t.Helper()
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, httptest.NewRequest(method, url, nil))
	var a Answer
	if rec.Code == http.StatusOK || rec.Code == http.StatusServiceUnavailable {
		if method == http.MethodHead {
			if rec.Body.Len() != 0 {
				t.Errorf("%s %s: unexpected body %q", method, url, rec.Body)
			}
			return rec.Code, a
		}
		if err := json.Unmarshal(rec.Body.Bytes(), &a); err != nil || a.OK != (rec.Code == http.StatusOK) || a.OK == (a.Why != "") {
			t.Errorf("%s %s: status %d, %v, body %s", method, url, rec.Code, err, rec.Body)
		}
		if rec.Header().Get("Content-Type") != "application/json" || rec.Header().Get("Cache-Control") != "no-store" {
			t.Errorf("%s %s: headers %v", method, url, rec.Header())
		}
	}
	return rec.Code, a
}

// TestChecks checks in which state each check returns 200.
func TestChecks(t *testing.T) {
	type change = func(*failover.View)
	both := func(fns ...change) change {
		return func(v *failover.View) {
			for _, fn := range fns {
				fn(v)
			}
		}
	}
	stale := func(v *failover.View) { v.Fresh = false }
	electing := func(v *failover.View) { v.Register = failover.Register{State: failover.Electing, Prev: "n1"} }
	switching := func(v *failover.View) { v.Register.State = failover.Switching }
	turned := func(v *failover.View) { v.Nodes[0].Stat.Role = failover.RoleReplica }
	down := func(v *failover.View) { v.Nodes[1].Stat.Role = failover.RoleDown }
	dead := func(v *failover.View) { v.Nodes[1].Alive = false }
	unlinked := func(v *failover.View) { v.Nodes[1].Stat.Link = "down" }
	behind := func(v *failover.View) {
		v.Nodes[0].Stat.Offset = 5000
		v.Nodes[1].Stat.Offset = 3000
		v.Nodes[1].Stat.LagMs = 700
	}
	const timely = "/replica /replica?lag=1s /replica?lag=600ms /read /health"
	const replica = timely + " /replica?lag=2000"
	tests := []struct {
		name   string
		change change
		self   string
		yes    string // the checks that return 200
	}{
		{"the master", both(), "n1", "/primary /read /health"},
		{"a master that rejects writes", func(v *failover.View) { v.Nodes[0].Stat.Gate = "closed" }, "n1", "/read /health"},
		{"a replica", both(), "n2", replica},
		{"the master, stale", stale, "n1", ""},
		{"a replica, stale", stale, "n2", ""},
		{"a master whose disk stalls", both(func(v *failover.View) { v.Nodes[0].Stat.DiskStalled = true }), "n1", "/primary /read"},
		{"the old master in an election", electing, "n1", "/health"},
		{"a replica in an election", electing, "n2", timely},
		{"the master during a switch", switching, "n1", "/primary /read /health"},
		{"a master that is already a replica", turned, "n1", replica},
		{"a Redis that is down", down, "n2", ""},
		{"an agent without a session", dead, "n2", ""},
		{"a replica without a link", unlinked, "n2", "/health"},
		{"a replica that is behind", behind, "n2", "/replica /replica?lag=2000 /replica?lag=1s /read /health"},
		{"a replica that is further behind", both(behind, func(v *failover.View) { v.Nodes[0].Stat.Offset++ }), "n2", "/replica /replica?lag=1s /read /health"},
		{"a replica that has dropped writes", both(func(v *failover.View) { v.Nodes[1].Stat.DroppedWrites = "dropped" }), "n2", "/health"},
		{"a node that is not in the view", both(), "n9", ""},
	}
	checks := []string{"/primary", "/replica", "/replica?lag=2000", "/replica?lag=1s", "/replica?lag=600ms", "/read", "/health"}
	for _, tt := range tests {
		src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
		src.Change(tt.change)
		h := Handler(Config{Groups: []Group{{Source: src, Self: tt.self}}})
		for _, url := range checks {
			want := http.StatusServiceUnavailable
			if slices.Contains(strings.Fields(tt.yes), url) {
				want = http.StatusOK
			}
			for _, method := range []string{"GET", "HEAD", "OPTIONS"} {
				got, a := ask(t, h, method, url)
				if got != want {
					t.Errorf("%s: %s %s is %d (%s), want %d", tt.name, method, url, got, a.Why, want)
				}
			}
		}
	}
}

// A replica that has lacked data for a minute is late, although it has just heard from its master.
func TestReplicaThatCannotKeepUp(t *testing.T) {
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	src.Change(func(v *failover.View) {
		v.Nodes[1].Stat.MasterOffset = 5000
		v.Nodes[1].Stat.LagMs = 60_000
	})
	for missing, want := range map[int64]int{5000: http.StatusServiceUnavailable, 0: http.StatusOK} {
		h := Handler(Config{Groups: []Group{{Source: src, Self: "n2", Lag: func() (int64, time.Duration, bool) { return missing, 0, true }}}})
		if code, a := ask(t, h, "GET", "/replica?lag=2s"); code != want {
			t.Errorf("%d bytes behind: %d, %+v; want %d", missing, code, a, want)
		}
	}
}

func TestAnswer(t *testing.T) {
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	src.Change(func(v *failover.View) {
		v.Nodes[0].Stat.Offset = 50
		v.Nodes[1].Stat.Offset = 20
	})
	rec := httptest.NewRecorder()
	Handler(Config{Groups: []Group{{Source: src, Self: "n2"}}}).ServeHTTP(rec, httptest.NewRequest("GET", "/primary", nil))
	want := `{"ok":false,"why":"the master is n1","group":"g1","node":"n2","role":"replica","link":"up","redis":"10.0.0.2:6379",` +
		`"offset":20,"lag_bytes":30,"lag_ms":0,"state":"running","master":"n1","addr":"10.0.0.1:6379","epoch":11,"fresh":true}` + "\n"
	if rec.Body.String() != want {
		t.Errorf("got  %s\nwant %s", rec.Body, want)
	}
	// The agent's current lag takes precedence over the published one.
	h := Handler(Config{Groups: []Group{{Source: src, Self: "n2", Lag: func() (int64, time.Duration, bool) { return 7, time.Second, true }}}})
	if code, a := ask(t, h, "GET", "/replica?lag=6"); code != 503 || a.LagBytes != 7 || a.LagMs != 1000 || a.Why != "the replica is 7 bytes behind" {
		t.Errorf("%d %+v", code, a)
	}
	if code, a := ask(t, h, "GET", "/replica?lag=900ms"); code != 503 || a.Why != "the replica is 1000 ms behind" {
		t.Errorf("%d %+v", code, a)
	}
	h = Handler(Config{Groups: []Group{{Source: src, Self: "n2", Lag: func() (int64, time.Duration, bool) { return 0, 0, false }}}})
	if code, a := ask(t, h, "GET", "/replica?lag=6"); code != 503 || a.Why != "the lag is unknown" {
		t.Errorf("%d %+v", code, a)
	}
	if code, _ := ask(t, h, "GET", "/replica"); code != 200 {
		t.Errorf("without a limit: %d", code)
	}
}

func TestLimits(t *testing.T) {
	for s, want := range map[string]lagLimit{
		"": {}, "0": {true, 0, 0}, "1000": {true, 1000, 0}, "10kB": {true, 10240, 0}, "5MB": {true, 5 << 20, 0}, "1gib": {true, 1 << 30, 0},
		"7b": {true, 7, 0}, "500ms": {true, -1, 500 * time.Millisecond}, "2s": {true, -1, 2 * time.Second}, "1m": {true, -1, time.Minute},
	} {
		if got, err := parseLimit(s); err != nil || got != want {
			t.Errorf("%q: %+v, %v", s, got, err)
		}
	}
	for _, s := range []string{"x", "-1", "-1s", "1.5MB", "99999999999GB", "99999999999999999999", "kB", " 1"} {
		if got, err := parseLimit(s); err == nil {
			t.Errorf("%q: %+v", s, got)
		}
	}
	h := Handler(Config{Groups: []Group{{Source: viewtest.New("10.0.0.1:6379"), Self: "n1"}}})
	for request, want := range map[string]int{"GET /replica?lag=x": 400, "POST /primary": 405, "DELETE /health": 405, "GET /": 404, "GET /nothing": 404} {
		method, url, _ := strings.Cut(request, " ")
		if got, _ := ask(t, h, method, url); got != want {
			t.Errorf("%s is %d, want %d", request, got, want)
		}
	}
}

// TestServer checks the server over a socket with minimal requests like those of
// HAProxy (HTTP/1.0, OPTIONS), and that /metrics includes the agent's own metrics.
func TestServer(t *testing.T) {
	more := prometheus.NewRegistry()
	more.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "more"}, func() float64 { return 42 }))
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	src.Change(func(v *failover.View) {
		v.Nodes[1].Beat = time.Now()
		v.Nodes[0].Stat.Gate = "open"
	})
	srv := NewServer(Config{Groups: []Group{{Source: src, Self: "n1"}}, Metrics: more})
	served := make(chan error, 1)
	go func() { served <- srv.Serve(lis) }()
	defer func() {
		srv.Close()
		if err := <-served; err != http.ErrServerClosed {
			t.Error(err)
		}
	}()
	talk := func(request string) string {
		nc, err := net.Dial("tcp", lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		nc.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(nc, request)
		got, err := io.ReadAll(nc)
		if err != nil {
			t.Fatal(err)
		}
		return string(got)
	}
	if got := talk("OPTIONS /primary HTTP/1.0\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.0 200 OK\r\n") {
		t.Errorf("got %q", got)
	}
	if got := talk("OPTIONS /replica HTTP/1.0\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.0 503 Service Unavailable\r\n") {
		t.Errorf("got %q", got)
	}
	metrics := talk("GET /metrics HTTP/1.0\r\n\r\n")
	for _, want := range []string{
		`doozer_redis_view_fresh{group="g1"} 1`, `doozer_redis_epoch{group="g1"} 11`, `doozer_redis_has_master{group="g1"} 1`,
		`doozer_redis_node_role{group="g1",node="n1",role="master"} 1`, `doozer_redis_node_role{group="g1",node="n2",role="master"} 0`,
		`doozer_redis_node_alive{group="g1",node="n2"} 1`, `doozer_redis_node_gate_open{group="g1",node="n1"} 1`,
		`doozer_redis_node_link_up{group="g1",node="n2"} 1`, `doozer_redis_node_beat_age_seconds{group="g1",node="n2"}`, "\nmore 42\n",
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("no %s in the metrics", want)
		}
	}
	if t.Failed() {
		t.Log(metrics)
	}
}

// TestGroups checks that a port for several groups needs the name of the group, and
// that its metrics cover all groups.
func TestGroups(t *testing.T) {
	g1 := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	g2 := viewtest.New("10.0.0.1:6380", "10.0.0.2:6380")
	g2.Change(func(v *failover.View) { v.Group = "g2" })
	h := Handler(Config{Groups: []Group{{Source: g1, Self: "n1"}, {Source: g2, Self: "n2"}}})
	for url, want := range map[string]int{
		"/primary?group=g1": http.StatusOK, "/primary?group=g2": http.StatusServiceUnavailable, "/replica?group=g2&lag=1s": http.StatusOK,
		"/primary": http.StatusBadRequest, "/primary?group=g3": http.StatusBadRequest,
	} {
		if got, _ := ask(t, h, http.MethodGet, url); got != want {
			t.Errorf("%s: %d, want %d", url, got, want)
		}
	}
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, want := range []string{`doozer_redis_has_master{group="g1"} 1`, `doozer_redis_has_master{group="g2"} 1`} {
		if !strings.Contains(rec.Body.String(), want) {
			t.Errorf("no %s in\n%s", want, rec.Body)
		}
	}
}
