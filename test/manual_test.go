package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// readPage returns the text of a page. Its path is relative to the top of the tree.
func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", page))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// goCode returns block n of the Go code on a page, counted from 0.
func goCode(t *testing.T, page string, n int) string {
	t.Helper()
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(readPage(t, page), -1)
	if len(blocks) <= n {
		t.Fatalf("%s has %d blocks of Go code, want at least %d", page, len(blocks), n+1)
	}
	return blocks[n][1]
}

// compile builds a program that uses this module, and returns a command that runs it
// against a cluster.
func compile(t *testing.T, code string, c *doozertest.Cluster) *exec.Cmd {
	t.Helper()
	programs.DependOn(t, "..")
	program := filepath.Join(t.TempDir(), "main")
	if err := os.WriteFile(program+".go", []byte(code), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Env = []string{"DOOZER_URI=" + c.URI()}
	cmd.Stderr = t.Output()
	return cmd
}

// TestGoPage runs the program in docs/go.md, and compares its output with the page.
func TestGoPage(t *testing.T) {
	need.Tier(t, need.All)
	out, err := compile(t, goCode(t, "docs/go.md", 0), doozertest.Start(t, doozertest.Options{})).Output()
	if err != nil || !strings.Contains(readPage(t, "docs/go.md"), "$ go run .\n"+string(out)+"```") {
		t.Errorf("%v; the page does not show this output:\n%s", err, out)
	}
}

// electionImports begins the file with the functions that docs/go.md adds to its election.
const electionImports = `package main

import (
	"context"
	"database/sql"
	"log"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/session"
)
`

// TestElectionOnGoPage runs the election in docs/go.md with the page's own test, and the functions
// that follow it with the test in testdata.
func TestElectionOnGoPage(t *testing.T) {
	need.Tier(t, need.All)
	programs.DependOn(t, "..")
	additions := electionImports
	for n := 2; n <= 6; n++ {
		additions += goCode(t, "docs/go.md", n)
	}
	dir := t.TempDir()
	args := []string{"test", "-v"}
	for name, code := range map[string]string{
		"main.go": goCode(t, "docs/go.md", 1), "main_test.go": goCode(t, "docs/go.md", 7),
		"additions.go": additions, "additions_test.go": readPage(t, "test/testdata/election/additions_test.go"),
	} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(code), 0o644); err != nil {
			t.Fatal(err)
		}
		args = append(args, file)
	}
	out, err := exec.Command("go", args...).CombinedOutput()
	if err != nil || strings.Count(string(out), "--- PASS") != 2 {
		t.Errorf("go test = %v, want two tests that pass:\n%s", err, out)
	}
}

// TestGoInReadme runs two copies of the README's example, each in its own pid namespace, as in
// containers. Neither can see the other exit, so the second would wait for the TTL unless the first
// resigns.
func TestGoInReadme(t *testing.T) {
	need.Linux(t, "pid namespaces")
	need.Program(t, "unshare")
	c := doozertest.Start(t, doozertest.Options{})
	example := compile(t, goCode(t, "README.md", 0), c)
	store := c.Client()
	candidates := func() (n int) {
		for _, err := range store.Walk(t.Context(), "/lock/worker/e/*") {
			if err != nil {
				t.Fatal(err)
			}
			n++
		}
		return n
	}
	start := func() (*exec.Cmd, *output.Buffer) {
		out := new(output.Buffer)
		cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--pid", "--mount-proc", "--kill-child", example.Path)
		cmd.Env = example.Env
		cmd.Stdout = out
		cmd.Stderr = t.Output()
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
		return cmd, out
	}

	first, firstOut := start()
	poll.Until(t, "the first copy leads", func() bool { return firstOut.String() == "leading\n" })
	_, secondOut := start()
	poll.Until(t, "the second copy waits", func() bool { return candidates() == 2 })
	if got := secondOut.String(); got != "" {
		t.Fatalf("while the first copy leads, the second prints %q, want nothing", got)
	}

	// unshare ignores the signal, and doesn't pass it on.
	if err := syscall.Kill(-first.Process.Pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := first.Wait(); err != nil {
		t.Error("the first copy has failed:", err)
	}
	if n := candidates(); n != 1 {
		t.Errorf("%d candidates after the first copy has exited, want 1", n)
	}
	poll.Until(t, "the second copy leads", func() bool { return secondOut.String() == "leading\n" })
}
