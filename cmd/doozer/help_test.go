package main

import (
	"io"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// help returns the output of doozer for args.
func help(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	c := cli.New(nil, strings.NewReader(""), &out, io.Discard)
	if status := c.Run(t.Context(), root(c), args); status != 0 {
		t.Fatalf("doozer %s: status %d", strings.Join(args, " "), status)
	}
	return out.String()
}

func TestEveryVerbIsInAGroup(t *testing.T) {
	for _, verb := range root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard)).Commands() {
		if verb.GroupID == "" {
			t.Errorf("%s is in none of the groups in root.go", verb.Name())
		}
	}
}

// The short help fits on a terminal and names every verb. The long help describes
// each verb.
func TestRootHelp(t *testing.T) {
	short, all := help(t, "--help"), help(t, "help", "--all")
	if got := help(t, "help"); got != short {
		t.Errorf("help differs from --help:\n%s", got)
	}
	if n := strings.Count(short, "\n"); n > 50 {
		t.Errorf("--help has %d lines", n)
	}
	for _, verb := range root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard)).Commands() {
		if !strings.Contains(strings.ReplaceAll(short, "\n", " ")+" ", " "+verb.Name()+" ") {
			t.Errorf("--help lacks %s", verb.Name())
		}
		if !strings.Contains(all, "\n  "+verb.Name()+" ") || !strings.Contains(all, verb.Short) {
			t.Errorf("help --all does not describe %s", verb.Name())
		}
	}
}
