package main

import (
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

func TestNodeWithBlockedLog(t *testing.T) {
	web := loopback.Addr(t)
	signals := make(chan os.Signal, 1)
	p := &program{stdout: io.Discard, stderr: output.Blocked(t), signals: signals}
	status := make(chan int, 1)
	args := []string{"--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--web", web}
	go func() { status <- p.run(args) }()
	poll.Until(t, "a leader that counts dropped lines", func() bool {
		resp, err := http.Get("http://" + web + "/metrics")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		page, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(page), "\ndoozer_is_leader 1\n") && strings.Contains(string(page), "\ndoozer_stderr_dropped_lines_total 0\n")
	})
	signals <- syscall.SIGTERM
	poll.Until(t, "the exit", func() bool { return len(status) > 0 })
	if got := <-status; got != 0 {
		t.Errorf("status %d", got)
	}
}
