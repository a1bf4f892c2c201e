package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// doozerd runs a command of doozerd that exits, and returns its output.
func doozerd(t *testing.T, status int, args ...string) string {
	t.Helper()
	bin := buildServer(t)
	cmd := exec.Command(bin, args...)
	out, _ := cmd.CombinedOutput() // the exit status is checked below
	if got := cmd.ProcessState.ExitCode(); got != status {
		t.Fatalf("doozerd %q: status %d, want %d:\n%s", args, got, status, out)
	}
	return string(out)
}

// written returns the files of a glob with their values, without revs.
func written(t *testing.T, target, glob string) string {
	t.Helper()
	inv := doozerAt(target, "", "find", glob, "--values")
	if inv.Status != 0 {
		t.Fatalf("find %s: %s", glob, &inv.Stderr)
	}
	return regexp.MustCompile(`(?m)^(/\S+) \d+`).ReplaceAllString(inv.Stdout.String(), "$1")
}

// TestRealRecover checks that a cluster can continue from the remaining nodes after
// it has permanently lost its majority.
func TestRealRecover(t *testing.T) {
	t.Parallel()
	c := startReal(t, 3)
	for i := range 20 {
		step{line: fmt.Sprintf("set /f/%d v%d", i, i), stdout: `\d+\n`}.check(t, c.URI())
	}
	want := written(t, c.URI(), "/f/*")
	a := c.Leader() // the leader has all acknowledged writes
	var lost []string
	for _, n := range c.Others(a) {
		lost = append(lost, n.Name)
	}
	dir := a.DataDir()
	into := filepath.Join(t.TempDir(), "new")
	recover := []string{"recover", "--data-dir", dir, "--into", into, "--lost", strings.Join(lost, ",")}
	if out := doozerd(t, 2, recover...); !strings.Contains(out, "is in use") {
		t.Errorf("for a running node: %s", out)
	}
	a.Kill()
	if out := doozerd(t, 2, recover...); !strings.Contains(out, "it is not lost") {
		t.Errorf("for running nodes: %s", out)
	}
	killAll(c)
	if out := doozerd(t, 0, "recover", "--data-dir", dir); !regexp.MustCompile(`log +ends at term \d+, index \d+\nrev +\d+ of 20`).MatchString(out) {
		t.Errorf("remaining nodes: %s", out)
	}
	if out := doozerd(t, 2, "recover", "--data-dir", dir, "--into", into, "--lost", lost[0]); !strings.Contains(out, "are a majority of a, b, c: start them") {
		t.Errorf("with a remaining majority: %s", out)
	}
	if out := doozerd(t, 0, recover...); !strings.Contains(out, "Destroy the disks of "+strings.Join(lost, " and ")) {
		t.Errorf("recovered: %s", out)
	}
	startOn(t, a, into)
	if got := written(t, a.Addr(), "/f/*"); got != want {
		t.Errorf("recovered: %s\nwant %s", got, want)
	}
}
