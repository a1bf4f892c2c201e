package test

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/session"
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

// TestElectionOnGoPage runs the election in docs/go.md with the page's own test.
func TestElectionOnGoPage(t *testing.T) {
	need.Tier(t, need.Long)
	programs.DependOn(t, "..")
	dir := t.TempDir()
	args := []string{"test", "-v"}
	for i, name := range []string{"main.go", "main_test.go"} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(goCode(t, "docs/go.md", 1+i)), 0o644); err != nil {
			t.Fatal(err)
		}
		args = append(args, file)
	}
	out, err := exec.Command("go", args...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("go test = %v, want a test that passes:\n%s", err, out)
	}
}

// TestGoInReadme checks that the README's example waits while another program leads, and
// then takes over.
func TestGoInReadme(t *testing.T) {
	need.Tier(t, need.All)
	c := doozertest.Start(t, doozertest.Options{})
	cmd := compile(t, goCode(t, "README.md", 0), c)

	store := c.Client()
	s, err := session.Open(t.Context(), store, session.TTL(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	first, err := election.Campaign(t.Context(), s, "worker", "h1")
	if err != nil {
		t.Fatal(err)
	}

	var out output.Buffer
	cmd.Stdout = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
	poll.Until(t, "the example's place in the election", func() bool {
		for f, err := range store.Walk(t.Context(), path.Dir(first.Path())+"/*") {
			if err == nil && f.Path != first.Path() {
				return true
			}
		}
		return false
	})
	if got := out.String(); got != "" {
		t.Fatalf("while h1 leads, the example prints %q, want nothing", got)
	}

	if err := first.Resign(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the example's takeover", func() bool { return strings.HasPrefix(out.String(), "leading\n") })
}
