package main

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestDemoPortInUse checks that a demo works while other processes use its ports, also
// with the data of an earlier demo, and that it prints the addresses that it uses.
func TestDemoPortInUse(t *testing.T) {
	dir := t.TempDir()
	for run := range 2 {
		for _, port := range []int{webPort, clientPort + run, peerPort} {
			if lis, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil { // otherwise another process uses it
				defer lis.Close()
			}
		}
		p := startProcess(t, "", "demo", "--data-dir", dir)
		poll.Until(t, "the demo has started", func() bool { return strings.Contains(p.stdout.String(), "watch --snapshot") })
		out := p.stdout.String()
		uri := regexp.MustCompile(`export DOOZER_URI='(.*)'`).FindStringSubmatch(out)
		pages := regexp.MustCompile(`http://\S+/`).FindAllString(out, -1)
		if uri == nil || len(pages) != 3 || slices.Contains(pages, fmt.Sprintf("http://127.0.0.1:%d/", webPort)) {
			t.Fatalf("the demo prints %s", out)
		}
		for _, page := range pages {
			waitReady(t, page+"readyz", &p.stderr)
		}
		c, err := client.Open(t.Context(), uri[1])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Set(t.Context(), "/hello", fmt.Append(nil, run)); err != nil {
			t.Error(err)
		}
		_ = c.Close()
		p.signal(t, syscall.SIGINT)
		if status := p.status(t); status != 0 {
			t.Errorf("status %d after SIGINT, want 0", status)
		}
	}
}
