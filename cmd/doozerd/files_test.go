package main

import (
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestConnectionsLeaveFilesToTheNode checks that the node closes connections to any
// of its ports that would use up its file descriptors. Meanwhile, it makes
// checkpoints and serves its clients and probes. It accepts new clients when
// descriptors are free again.
func TestConnectionsLeaveFilesToTheNode(t *testing.T) {
	addr, peers, web := loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)
	// The runtime raises the soft limit to the hard limit.
	p := startProcess(t, "ulimit -n 64; ulimit -Sn 32;", "--name", "a", "--data-dir", t.TempDir(), "--listen", addr,
		"--cluster", "a="+peers, "--web", web, "--checkpoint-bytes", "4096")
	waitReady(t, "http://"+web+"/readyz", &p.stderr)
	// open retries until the node accepts a client.
	open := func() (cl *client.Client) {
		poll.Retry(t, "a client connects", func() (err error) {
			cl, err = client.Open(t.Context(), addr)
			return err
		})
		t.Cleanup(func() { _ = cl.Close() })
		return cl
	}
	cl := open()
	set := func(cl *client.Client) {
		t.Helper()
		if _, err := cl.Set(t.Context(), "/a", make([]byte, 2000)); err != nil {
			t.Fatalf("set: %v", err)
		}
	}
	set(cl)

	var held []net.Conn
	for range 64 {
		for _, to := range []string{addr, web, peers} {
			if c, err := net.DialTimeout("tcp", to, patience); err == nil {
				held = append(held, c)
			}
		}
	}
	for range 50 {
		set(cl) // every other write causes a checkpoint
	}
	p.logs(t, "port=client")
	p.logs(t, "port=web")
	p.logs(t, "port=peer")
	if strings.Contains(p.stderr.String(), "limit=32") {
		t.Error("the soft limit was not raised to the hard one")
	}
	for _, c := range held {
		_ = c.Close()
	}

	set(open())
	metrics := ""
	for deadline := time.Now().Add(patience); metrics == "" && time.Now().Before(deadline); {
		if r, err := http.Get("http://" + web + "/metrics"); err == nil { // it may still close connections
			body, _ := io.ReadAll(r.Body)
			_ = r.Body.Close()
			metrics = string(body)
		}
	}
	for _, port := range []string{"client", "peer", "web"} {
		if !regexp.MustCompile(`doozer_connections_refused_total{port="` + port + `"} [1-9]`).MatchString(metrics) {
			t.Errorf("no connection was refused at the %s port", port)
		}
	}
}
