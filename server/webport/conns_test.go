package webport

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// serveTLS runs a server with TLS, and returns a configuration for its clients.
func serveTLS(t *testing.T, change func(*Config)) (addr string, clients *tls.Config) {
	t.Helper()
	example := httptest.NewTLSServer(nil) // for its certificate
	defer example.Close()
	_, addr = serve(t, change, func(c *Config) { c.TLS = &tls.Config{Certificates: example.TLS.Certificates} })
	clients = example.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	return addr, clients
}

// dialTLS connects to addr and sends a probe. It returns the major version of HTTP
// that the server has chosen.
func dialTLS(t *testing.T, addr string, cfg *tls.Config) (c *http.ClientConn, version int) {
	t.Helper()
	browser := &http.Transport{TLSClientConfig: cfg.Clone(), ForceAttemptHTTP2: true}
	c, err := browser.NewClientConn(t.Context(), "https", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	r, err := roundTrip(t, c, "https://"+addr+"/livez")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("the probe: %v, %v", r, err)
	}
	defer r.Body.Close()
	if _, err := io.ReadAll(r.Body); err != nil {
		t.Fatal(err)
	}
	return c, r.ProtoMajor
}

func roundTrip(t *testing.T, c http.RoundTripper, url string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c.RoundTrip(r)
}

// endless responds with a header, and then waits for the client to leave.
func endless(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	control.SetWriteDeadline(time.Time{})
	control.Flush()
	<-r.Context().Done()
}

// TestHTTP2Streams: a connection carries maxStreams requests, and no more. They keep
// it from being closed for a new connection. They don't count against maxPages.
func TestHTTP2Streams(t *testing.T) {
	t.Parallel()
	addr, cfg := serveTLS(t, func(c *Config) {
		c.Conns = 2
		c.API = http.HandlerFunc(endless)
		c.Page = http.HandlerFunc(endless)
	})
	busy, _ := dialTLS(t, addr, cfg)
	for i := range maxStreams {
		path := "/v1/watch"
		if i <= maxPages {
			path = "/page/a.js"
		}
		if r, err := roundTrip(t, busy, "https://"+addr+path); err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("request %d: %v, %v", i, r, err)
		}
	}
	if n := busy.Available(); n != 0 {
		t.Errorf("the server allows %d more streams", n)
	}
	idle, _ := dialTLS(t, addr, cfg)
	dialTLS(t, addr, cfg) // above the limit of connections
	poll.Until(t, "the idle connection is closed", func() bool { return idle.Err() != nil })
	if err := busy.Err(); err != nil {
		t.Errorf("the connection with requests: %v", err)
	}
}

// TestHTTP2Conns: above maxHTTP2Conns, clients are served with HTTP/1.1 until a
// connection is closed.
func TestHTTP2Conns(t *testing.T) {
	t.Parallel()
	addr, cfg := serveTLS(t, func(*Config) {})
	var first *http.ClientConn
	for i := range maxHTTP2Conns + 1 {
		c, version := dialTLS(t, addr, cfg)
		if (version == 2) != (i < maxHTTP2Conns) {
			t.Fatalf("connection %d has HTTP/%d", i, version)
		}
		if i == 0 {
			first = c
		}
	}
	first.Close()
	poll.Until(t, "a closed connection no longer counts", func() bool {
		_, version := dialTLS(t, addr, cfg)
		return version == 2
	})
}
