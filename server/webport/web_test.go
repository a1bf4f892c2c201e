package webport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// start returns the handler of a server with the given probes. The tests call it in
// a synctest bubble, because the timeout of a second could expire on a busy
// machine.
func start(t *testing.T, ready, live func(context.Context) error) http.Handler {
	t.Helper()
	r := prometheus.NewRegistry()
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: "doozer_test_total", Help: "."})
	r.MustRegister(c)
	s, err := New(Config{Name: "<a>", Ready: ready, Live: live, Metrics: r})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s.Handler()
}

func succeed(context.Context) error { return nil }

func get(t *testing.T, h http.Handler, path string) (int, string) { return ask(t, h, "GET", path) }

func ask(t *testing.T, h http.Handler, method, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, nil))
	return w.Code, w.Body.String()
}

func TestPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := start(t, succeed, succeed)
		for path, want := range map[string]string{
			"/":                    "/readyz",
			"/metrics":             "doozer_test_total 0",
			"/livez":               "ok",
			"/readyz":              "ok",
			"/debug/pprof/":        "goroutine",
			"/debug/pprof/cmdline": "test",
		} {
			if code, body := get(t, h, path); code != 200 || !strings.Contains(body, want) {
				t.Errorf("%s: %d, %.200s", path, code, body)
			}
		}
		if code, _ := get(t, h, "/other"); code != 404 {
			t.Errorf("an unknown page: %d", code)
		}
		if _, body := get(t, h, "/"); strings.Contains(body, "<a>") {
			t.Error("the name is not escaped")
		}
		for _, link := range strings.Split(indexHTML, `href="`)[1:] {
			path, _, _ := strings.Cut(link, `"`)
			if code, _ := get(t, h, path); code != 200 {
				t.Errorf("the index lists %s: %d", path, code)
			}
		}
		if code, _ := ask(t, h, "POST", "/readyz"); code != 405 {
			t.Errorf("POST: %d", code)
		}
	})
}

func TestProbesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := start(t, func(context.Context) error { return errors.New("no majority") }, succeed)
		if code, body := get(t, h, "/readyz"); code != 503 || !strings.Contains(body, "no majority") {
			t.Errorf("%d, %s", code, body)
		}
		if code, _ := get(t, h, "/livez"); code != 200 {
			t.Errorf("livez: %d", code)
		}
	})
}

// A probe that hangs fails after its timeout.
func TestProbeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := start(t, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, succeed)
		begun := time.Now()
		if code, body := get(t, h, "/readyz"); code != 503 || body == "" || time.Since(begun) != readyTimeout {
			t.Errorf("%d, %s, after %v", code, body, time.Since(begun))
		}
	})
}

// Probes above the limit fail immediately.
func TestTooManyProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, release := make(chan struct{}), make(chan struct{})
		r := prometheus.NewRegistry()
		s, err := New(Config{Live: succeed, Metrics: r, Ready: func(context.Context) error {
			begun <- struct{}{}
			<-release
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		probe := func(ctx context.Context) int {
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/readyz", nil))
			return w.Code
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range maxProbes {
			go probe(ctx)
			<-begun
		}
		if code := probe(ctx); code != 503 {
			t.Errorf("above the limit: %d", code)
		}
		cancel()
		close(release)
		s.wg.Wait() // for the probes
		go func() { <-begun }()
		if code := probe(t.Context()); code != 200 {
			t.Errorf("afterwards: %d", code)
		}
	})
}

// TestRequestAfterClose checks that a request that begins while Close closes its
// connection doesn't run after Close.
func TestRequestAfterClose(t *testing.T) {
	ran := false
	s, err := New(Config{
		Ready:   succeed,
		Live:    succeed,
		Metrics: prometheus.NewRegistry(),
		API:     http.HandlerFunc(func(http.ResponseWriter, *http.Request) { ran = true }),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if code, _ := get(t, s.Handler(), "/v1/get/a"); code != 503 || ran {
		t.Errorf("a request after Close: status %d, ran: %v", code, ran)
	}
}

func TestServeAndClose(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("New accepted an empty Config")
	}
	s, addr := serve(t)
	r, err := http.Get("http://" + addr + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if b, err := io.ReadAll(r.Body); err != nil || r.StatusCode != 200 || !strings.Contains(string(b), "/livez") {
		t.Errorf("index: %s, %s, %v", r.Status, b, err)
	}
	if err := errors.Join(s.Close(), s.Close()); err != nil {
		t.Error(err)
	}
	for name, d := range map[string]int64{
		"header": int64(s.http.ReadHeaderTimeout), "read": int64(s.http.ReadTimeout),
		"write": int64(s.http.WriteTimeout), "idle": int64(s.http.IdleTimeout), "bytes": int64(s.http.MaxHeaderBytes),
	} {
		if d == 0 {
			t.Errorf("no limit for %s", name)
		}
	}
}

// client is a connection to a server under test.
type client struct {
	net.Conn
	in *bufio.Reader
}

func open(t *testing.T, addr string) *client {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &client{c, bufio.NewReader(c)}
}

func (c *client) get(path string) error {
	io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n") // ReadResponse returns the error
	r, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	_, err = io.Copy(io.Discard, r.Body)
	return err
}

// TestTooManyConns: at the limit, a new connection replaces the longest idle one. It
// is closed if all others have requests in progress.
func TestTooManyConns(t *testing.T) {
	const conns = 3
	surplus := make(chan int, 10)
	started := make(chan bool)
	release := make(chan bool)
	_, addr := serve(t, func(c *Config) {
		c.Conns = conns
		c.Surplus = func(n int) { surplus <- n }
		c.API = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			started <- true
			<-release
		})
	})
	defer close(release)
	var all []*client
	busy := make(chan error, conns)
	for range conns {
		c := open(t, addr)
		if err := c.get("/livez"); err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}
	go func() { busy <- all[0].get("/v1/watch") }()
	<-started
	probe := open(t, addr)
	if err := probe.get("/livez"); err != nil {
		t.Errorf("a probe above the limit: %v", err)
	}
	if n := <-surplus; n != conns {
		t.Errorf("Surplus received %d connections", n)
	}
	if err := all[1].get("/livez"); err == nil {
		t.Error("the longest idle connection is still open")
	}
	for _, c := range []*client{all[2], probe} {
		go func() { busy <- c.get("/v1/watch") }()
		<-started
	}
	if err := open(t, addr).get("/livez"); err == nil {
		t.Errorf("%d connections are served", conns+1)
	}
	for range conns {
		release <- true
		if err := <-busy; err != nil {
			t.Errorf("a request in progress: %v", err)
		}
	}
	if err := open(t, addr).get("/livez"); err != nil {
		t.Errorf("after the requests: %v", err)
	}
}
