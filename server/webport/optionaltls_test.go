package webport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// serveEither runs a server with AllowPlain, whose API reports whether a request has TLS.
func serveEither(t *testing.T) (addr string, clients *tls.Config) {
	t.Helper()
	return serveTLS(t, func(c *Config) {
		c.AllowPlain = true
		c.API = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.TLS != nil) })
	})
}

func TestAllowPlain(t *testing.T) {
	t.Parallel()
	addr, cfg := serveEither(t)
	silent, err := net.Dial("tcp", addr) // must not delay the others
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	browser := &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true}
	defer browser.CloseIdleConnections()
	for scheme, want := range map[string]string{"http": "false", "https": "true"} {
		r, err := roundTrip(t, browser, scheme+"://"+addr+"/v1/status")
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || string(got) != want {
			t.Errorf("%s: the request has TLS: %s, %v, want %s", scheme, got, err, want)
		}
	}
}

// Clients with only a token continue with plain HTTP after this error, but not after an
// alert or an unknown certificate.
func TestAllowPlainWithoutALPN(t *testing.T) {
	t.Parallel()
	addr, cfg := serveEither(t)
	cfg.NextProtos = nil
	c, err := tls.Dial("tcp", addr, cfg)
	if err == nil {
		c.Close()
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); !ok {
		t.Errorf("Dial = %v, want the error for a port without TLS", err)
	}
}

// A reset instead of the end of the stream could discard the response.
func TestAllowPlainEndsResponseToUnreadRequest(t *testing.T) {
	t.Parallel()
	addr, _ := serveEither(t)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nLong: %s", strings.Repeat("x", maxHeader+16<<10))
	if got, err := io.ReadAll(c); err != nil || !strings.Contains(string(got), "431") {
		t.Errorf("response %q, %v, want status 431", got, err)
	}
}
