package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestRealTooManySessions lets one team fill /session, and types the remedy of the manual.
func TestRealTooManySessions(t *testing.T) {
	need.Program(t, "jq")
	t.Parallel()
	c, admin := clitest.StartKeyed(t, 1)
	dir := t.TempDir()
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "DOOZER_URI="+admin, "PATH="+filepath.Dir(programs.Doozer(t))+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	ctx, db := t.Context(), c.Client()
	running, err := session.Open(ctx, db)
	if err != nil {
		t.Fatal(err)
	}
	defer running.Close()
	shell(`printf '/session 5KiB\n' | doozer set /ctl/cluster/limits
		doozer access add web --session --out web.key
		for name in a "b 'c" d; do doozer -a ./web.key add "/session/$name" x; done
		doozer set /session/e x -m 'for web'`)

	if _, err := session.Open(ctx, db); !errors.Is(err, client.ErrTooLarge) {
		t.Fatalf("a session beyond the limit: %v", err)
	}
	held, err := lock.Acquire(ctx, running, "db")
	if err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile("../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Too many sessions")
	commands := regexp.MustCompile("(?s)```\n\\$ (.*?)```").FindAllStringSubmatch(section, 2)
	if counts := shell(commands[0][1]); !strings.HasPrefix(strings.TrimSpace(counts), `3 ["web"`) {
		t.Errorf("the counts don't begin with web:\n%s", counts)
	}
	shell(commands[1][1])
	if left, want := shell("doozer find /session"), fmt.Sprintln(session.PathOf(running.ID())); left != want {
		t.Errorf("the remaining sessions are %q, want %q", left, want)
	}
	if _, err := held.Set(ctx, "/team/b", nil); err != nil {
		t.Error(err)
	}
}
