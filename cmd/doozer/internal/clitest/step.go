package clitest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Step is a command line and its expected result. Empty fields are not checked,
// except that a failure must write nothing to stdout and one line to stderr, or two
// lines for a usage error.
type Step struct {
	Line   string
	Stdin  string
	Status int
	Stdout string // regular expression for the whole output
	Stderr string // also a regular expression
}

// Check runs the step against the nodes of a target.
func (s Step) Check(t *testing.T, p Program, target string) {
	t.Helper()
	s.Compare(t, p.Do(target, s.Stdin, Words(t, s.Line)...))
}

// On runs the step against n.
func (s Step) On(t *testing.T, n *Node) {
	t.Helper()
	s.Compare(t, n.Do(s.Stdin, Words(t, s.Line)...))
}

// Compare checks the result of the step.
func (s Step) Compare(t *testing.T, inv *Invocation) {
	t.Helper()
	out, errs := inv.Stdout.String(), inv.Stderr.String()
	if inv.Status != s.Status {
		t.Errorf("%s: status %d, want %d; stdout %.200q, stderr %q", s.Line, inv.Status, s.Status, out, errs)
	}
	for text, want := range map[string]string{out: s.Stdout, errs: s.Stderr} {
		if want != "" && !regexp.MustCompile(`^(?s:`+want+`)$`).MatchString(text) {
			t.Errorf("%s: %.200q, want %s", s.Line, text, want)
		}
	}
	lines := map[int]int{cli.StatusDone: 0, cli.StatusUsage: 2}
	if want, ok := lines[s.Status]; s.Stderr == "" && (ok && strings.Count(errs, "\n") != want || !ok && strings.Count(errs, "\n") != 1) {
		t.Errorf("%s: stderr %q", s.Line, errs)
	}
	if s.Status != cli.StatusDone && s.Stdout == "" && out != "" {
		t.Errorf("%s: failed, with %.200q on stdout", s.Line, out)
	}
}
