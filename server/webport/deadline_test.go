package webport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// serve runs a server on a free port until the test ends.
func serve(t *testing.T, change ...func(*Config)) (s *Server, addr string) {
	t.Helper()
	cfg := Config{Ready: succeed, Live: succeed, Metrics: prometheus.NewRegistry()}
	for _, fn := range change {
		fn(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(lis) }()
	t.Cleanup(func() {
		if err := errors.Join(s.Close(), <-served); err != nil {
			t.Error(err)
		}
	})
	return s, lis.Addr().String()
}

// TestHalfAHeader: a connection whose request is never completed is closed.
// Otherwise it would use a goroutine and buffers forever.
func TestHalfAHeader(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	_, addr := serve(t)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("GET /livez HTTP/1.1\r\nHost: x\r\nX-Slow: ")); err != nil {
		t.Fatal(err)
	}
	if err := c.SetReadDeadline(time.Now().Add(headerTimeout + time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("half a request keeps its connection open")
	}
}

// TestCloseAnswers: Close lets a pending request complete.
func TestCloseAnswers(t *testing.T) { synctest.Test(t, testCloseAnswers) }

func testCloseAnswers(t *testing.T) {
	begun, release := make(chan struct{}), make(chan struct{})
	s, err := New(Config{Ready: succeed, Live: succeed, Metrics: prometheus.NewRegistry(), API: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(begun)
		<-release
		io.WriteString(w, "done")
	})})
	if err != nil {
		t.Fatal(err)
	}
	network := new(memnet.Net)
	lis := network.Listen()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) }
	browser := &http.Client{Transport: &http.Transport{DialContext: dial}}
	defer browser.CloseIdleConnections()
	served := make(chan error, 1)
	answer := make(chan string, 1)
	go func() { served <- s.Serve(lis) }()
	go func() {
		r, err := browser.Get("http://" + lis.Addr().String() + "/v1/x")
		if err != nil {
			answer <- err.Error()
			return
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		answer <- string(body)
	}()
	<-begun
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	if err := <-served; err != nil { // no more connections are accepted
		t.Error(err)
	}
	close(release)
	if got := <-answer; got != "done" {
		t.Errorf("the response is %q", got)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
