package test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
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

// goCode returns the first block of Go code on a page.
func goCode(t *testing.T, page string) string {
	t.Helper()
	m := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(readPage(t, page))
	if m == nil {
		t.Fatalf("%s has no Go code", page)
	}
	return m[1]
}

// compile builds a program that uses this module, and returns a command that runs it
// against a cluster.
func compile(t *testing.T, code string, c *doozertest.Cluster) *exec.Cmd {
	t.Helper()
	program := filepath.Join(t.TempDir(), "main")
	if err := os.WriteFile(program+".go", []byte(code), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Env, cmd.Stderr = []string{"DOOZER_URI=" + c.URI()}, t.Output()
	return cmd
}

// TestGoPage runs the program in docs/go.md, and compares its output with the page.
func TestGoPage(t *testing.T) {
	need.Tier(t, need.All)
	out, err := compile(t, goCode(t, "docs/go.md"), doozertest.Start(t, doozertest.Options{})).Output()
	if err != nil || !strings.Contains(readPage(t, "docs/go.md"), "$ go run .\n"+string(out)+"```") {
		t.Errorf("%v; the page does not show this output:\n%s", err, out)
	}
}

// TestTestOnGoPage runs the test in docs/go.md.
func TestTestOnGoPage(t *testing.T) {
	need.Tier(t, need.Long)
	code := `package example
		import ("context"; "testing"; "` + module + `/doozertest")
		import ("` + module + `/client/election"; "` + module + `/client/session")
		` + regexp.MustCompile(`(?ms)^func Test.*?^}`).FindString(readPage(t, "docs/go.md"))
	file := filepath.Join(t.TempDir(), "example_test.go")
	if err := os.WriteFile(file, []byte(code), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "test", file).CombinedOutput(); err != nil {
		t.Errorf("go test = %v, want success:\n%s", err, out)
	}
}

// TestGoInReadme checks that the README's example prints each file, and then each change.
func TestGoInReadme(t *testing.T) {
	need.Tier(t, need.All)
	c := doozertest.Start(t, doozertest.Options{})
	set := func(value string) {
		if _, err := c.Client().Set(t.Context(), "/app/limit", []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	set("10")
	cmd := compile(t, `package main
		import ("context"; "fmt"; "log"; "os"; "`+module+`/client")
		func main() { ctx := context.Background(); `+goCode(t, "README.md")+`}`, c)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
	lines := bufio.NewScanner(out)
	for _, want := range []string{"/app/limit 10", "/app/limit 20"} {
		if lines.Scan(); lines.Text() != want {
			t.Fatalf("it prints %q, want %q", lines.Text(), want)
		}
		set("20")
	}
}
