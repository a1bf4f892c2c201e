package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/store"
)

// TestRealFullStore runs commands in a full store: a worker that starts there, and a
// periodic job that was running before.
func TestRealFullStore(t *testing.T) {
	t.Parallel()
	c, dir := startReal(t, 1), t.TempDir()
	start := func(args ...string) {
		cmd := self(append([]string{"-a", c.URI()}, args...)...)
		cmd.Dir = dir
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	}
	lines := func(file string, n int) (list []string) {
		poll.Until(t, file+" is written", func() bool {
			text, _ := os.ReadFile(filepath.Join(dir, file))
			list = strings.Fields(string(text))
			return len(list) >= n
		})
		return list
	}
	start("once", "--every", "24h", "x", "--", "sh", "-c", "echo $DOOZER_LOCK_TOKEN >>tokens")
	lines("tokens", 1)
	for _, line := range []string{
		"queue put mail " + large, "queue put mail " + large, "set " + store.LimitsFile + " '/ 1KiB'", "once --now x", "once --now x",
	} {
		step{line: line}.check(t, c.URI())
	}
	last := int64(0)
	for _, text := range lines("tokens", 3) {
		token, _ := strconv.ParseInt(text, 10, 64)
		if token <= last {
			t.Errorf("token %s follows %d", text, last)
		}
		last = token
	}
	start("queue", "work", "mail", "--", "sh", "-c", "echo $DOOZER_JOB_ID >>jobs")
	lines("jobs", 2)
}
