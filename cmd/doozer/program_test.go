package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

var program = clitest.Program(root)

// doozerAt runs one command line against the nodes of a target.
func doozerAt(target, stdin string, args ...string) *clitest.Invocation {
	return program.Do(target, stdin, args...)
}

// startAt runs a command line in the background. The end of the test stops it.
func startAt(t *testing.T, target string, args ...string) *clitest.Running {
	t.Helper()
	return program.Start(t, target, args...)
}

// step is a command line and its expected result. Empty fields are not checked,
// except that a failure must write nothing to stdout and one line to stderr, or two
// lines for a usage error.
type step struct {
	line   string
	stdin  string
	status int
	stdout string // regular expression for the whole output
	stderr string // also a regular expression
}

// check runs the step against the nodes of a target.
func (s step) check(t *testing.T, target string) {
	t.Helper()
	s.compare(t, doozerAt(target, s.stdin, clitest.Words(t, s.line)...))
}

// on runs the step against n.
func (s step) on(t *testing.T, n *clitest.Node) {
	t.Helper()
	s.compare(t, n.Do(s.stdin, clitest.Words(t, s.line)...))
}

func (s step) compare(t *testing.T, inv *clitest.Invocation) {
	t.Helper()
	out, errs := inv.Stdout.String(), inv.Stderr.String()
	if inv.Status != s.status {
		t.Errorf("%s: status %d, want %d; stdout %.200q, stderr %q", s.line, inv.Status, s.status, out, errs)
	}
	for text, want := range map[string]string{out: s.stdout, errs: s.stderr} {
		if want != "" && !regexp.MustCompile(`^(?s:`+want+`)$`).MatchString(text) {
			t.Errorf("%s: %.200q, want %s", s.line, text, want)
		}
	}
	lines := map[int]int{cli.StatusDone: 0, cli.StatusUsage: 2}
	if want, ok := lines[s.status]; s.stderr == "" && (ok && strings.Count(errs, "\n") != want || !ok && strings.Count(errs, "\n") != 1) {
		t.Errorf("%s: stderr %q", s.line, errs)
	}
	if s.status != cli.StatusDone && s.stdout == "" && out != "" {
		t.Errorf("%s: failed, with %.200q on stdout", s.line, out)
	}
}
