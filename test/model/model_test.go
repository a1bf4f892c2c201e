package model

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/timing"
)

//go:embed locks.pml
var model string

// A search that exceeds one of these limits fails. The largest needs a fraction of each.
const (
	maxTime      = 5 * time.Minute
	maxMemoryMiB = 2048
)

// A search has the parameters that the top of locks.pml explains.
type search struct{ limit, ticks, punctual, frozen int }

var searches = map[string]search{
	"mutex":              {limit: 1, ticks: 3},
	"semaphore":          {limit: 2, ticks: 3},
	"frozen mutex":       {limit: 1, ticks: 3, frozen: 1},
	"frozen semaphore":   {limit: 2, ticks: 3, frozen: 1},
	"punctual mutex":     {limit: 1, ticks: 6, punctual: 1},
	"punctual semaphore": {limit: 2, ticks: 6, punctual: 1},
}

func TestRules(t *testing.T) {
	for name, s := range searches {
		t.Run(name, func(t *testing.T) {
			if violated := s.run(t, model); violated != "" {
				t.Errorf("the model violates %q", violated)
			}
		})
	}
}

func TestCanaries(t *testing.T) {
	for _, c := range canaries {
		t.Run(c.name, func(t *testing.T) {
			if n := strings.Count(model, c.rule); n != 1 {
				t.Fatalf("locks.pml has %q %d times, want once", c.rule, n)
			}
			broken := strings.Replace(model, c.rule, c.mistake, 1)
			if violated := searches[c.search].run(t, broken); violated != c.violates {
				t.Errorf("the model violates %q, want %q", violated, c.violates)
			}
		})
	}
}

// definitions returns the parameters as Promela. The times are those that the code uses.
func (s search) definitions() string {
	times := timing.Of(session.DefaultTTL)
	takeover := session.DefaultTTL*12/10 + time.Second
	var text strings.Builder
	for name, value := range map[string]any{
		"LIMIT":    s.limit,
		"TICKS":    s.ticks,
		"PUNCTUAL": s.punctual,
		"FROZEN":   s.frozen,
		"TTL":      session.DefaultTTL.Milliseconds(),
		"LASTS":    times.Lasts.Milliseconds(),
		"EXPIRY":   times.Expiry.Milliseconds(),
		"INTERVAL": times.Interval.Milliseconds(),
		"GAP":      times.Gap.Milliseconds(),
		"TAKEOVER": takeover.Milliseconds(),
	} {
		fmt.Fprintf(&text, "#define %s %d\n", name, value)
	}
	return text.String() + "#line 1\n"
}

// These match the output of pan, the program that spin generates.
var (
	violation = regexp.MustCompile(`(?m)^violated: (.*)$`)
	truncated = regexp.MustCompile(`not completed|too small|out of memory|MEMLIM`)
	passed    = regexp.MustCompile(`errors: 0\n *(\S+ states), stored`)
	step      = regexp.MustCompile(`proc +(\d+ \(\w+\)).*\[D_STEP(\d+)\]`)
)

// run searches all states of a model, breadth first. It returns the first property that is
// violated, and logs the steps that lead there. It returns "" only after a complete search.
func (s search) run(t *testing.T, source string) string {
	need.Tier(t, need.Long)
	need.Program(t, "spin")
	need.Program(t, "gcc")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "locks.pml"), []byte(s.definitions()+source), 0o600); err != nil {
		t.Fatal(err)
	}
	execute(t, dir, "spin", "-a", "locks.pml")
	execute(t, dir, "gcc", "-O1", "-w", "-DBFS", "-DSAFETY", "-DNOREDUCE", "-DPRINTF",
		fmt.Sprint("-DMEMLIM=", maxMemoryMiB), "-o", "pan", "pan.c")
	out := execute(t, dir, "./pan", "-n")

	if m := violation.FindStringSubmatch(out); m != nil {
		for _, taken := range step.FindAllStringSubmatch(execute(t, dir, "./pan", "-r"), -1) {
			t.Logf("process %s takes the step at locks.pml:%s", taken[1], taken[2])
		}
		return m[1]
	}
	m := passed.FindStringSubmatch(out)
	if m == nil || truncated.MatchString(out) {
		t.Fatalf("the search is incomplete:\n%s", out)
	}
	t.Log(m[1])
	return ""
}

// execute runs a program in dir, and returns its output.
func execute(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), maxTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
