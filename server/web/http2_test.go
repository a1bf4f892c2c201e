package web

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// serveTLS runs a server with TLS, and returns a configuration for its clients.
func serveTLS(t *testing.T, change func(*Config)) (addr string, clients *tls.Config) {
	t.Helper()
	example := httptest.NewTLSServer(nil) // for its certificate
	defer example.Close()
	_, addr = serve(t, change, func(c *Config) { c.TLS = &tls.Config{Certificates: example.TLS.Certificates} })
	clients = example.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	clients.NextProtos = []string{"h2", "http/1.1"}
	return addr, clients
}

// dialTLS connects to addr, and returns a client if the server has chosen HTTP/2.
func dialTLS(t *testing.T, addr string, cfg *tls.Config) *http2.ClientConn {
	t.Helper()
	conn, err := tls.Dial("tcp", addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if conn.ConnectionState().NegotiatedProtocol != "h2" {
		return nil
	}
	c, err := new(http2.Transport).NewClientConn(conn)
	if err == nil {
		err = c.Ping(t.Context()) // the settings have arrived
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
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
	http.NewResponseController(w).Flush()
	<-r.Context().Done()
}

// TestHTTP2Streams: a connection carries maxStreams requests, and no more. They keep
// it from being closed for a new connection. They don't count against maxPages.
func TestHTTP2Streams(t *testing.T) {
	t.Parallel()
	addr, cfg := serveTLS(t, func(c *Config) {
		c.Conns, c.API, c.Page = 2, http.HandlerFunc(endless), http.HandlerFunc(endless)
	})
	busy := dialTLS(t, addr, cfg)
	for i := range maxStreams {
		path := "/v1/watch"
		if i <= maxPages {
			path = "/page/a.js"
		}
		if r, err := roundTrip(t, busy, "https://"+addr+path); err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("request %d: %v, %v", i, r, err)
		}
	}
	if got := busy.State().MaxConcurrentStreams; got != maxStreams {
		t.Errorf("the server allows %d streams", got)
	}
	idle := dialTLS(t, addr, cfg)
	if r, err := roundTrip(t, dialTLS(t, addr, cfg), "https://"+addr+"/livez"); err != nil || r.StatusCode != http.StatusOK {
		t.Errorf("a probe above the limit of connections: %v, %v", r, err)
	}
	if idle.Ping(t.Context()) == nil {
		t.Error("the idle connection is still open")
	}
	if err := busy.Ping(t.Context()); err != nil {
		t.Errorf("the connection with requests: %v", err)
	}
}

// TestHTTP2Conns: above maxHTTP2Conns, clients are served with HTTP/1.1 until a
// connection is closed.
func TestHTTP2Conns(t *testing.T) {
	t.Parallel()
	addr, cfg := serveTLS(t, func(*Config) {})
	var last *http2.ClientConn
	for i := range maxHTTP2Conns {
		if last = dialTLS(t, addr, cfg); last == nil {
			t.Fatalf("connection %d has no HTTP/2", i)
		}
	}
	browser := &http.Transport{TLSClientConfig: cfg.Clone(), ForceAttemptHTTP2: true}
	defer browser.CloseIdleConnections()
	r, err := roundTrip(t, browser, "https://"+addr+"/livez")
	if err != nil || r.StatusCode != http.StatusOK || r.ProtoMajor != 1 {
		t.Fatalf("above the limit: %v, %v", r, err)
	}
	r.Body.Close()
	last.Close()
	for deadline := time.Now().Add(time.Minute); dialTLS(t, addr, cfg) == nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("a closed connection still counts")
		}
	}
}
