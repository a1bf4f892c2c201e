package canary

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestPatchesFit checks, without building anything, that every patch applies and that its tests or
// its drill exist. It runs in the first tier, so a change that makes a patch stale fails at once.
func TestPatchesFit(t *testing.T) {
	for _, c := range load(t) {
		t.Run(c.name, func(t *testing.T) {
			buildFlags(t, c.files)
			if c.drill != "" && !slices.ContainsFunc(drill.Drills(), func(d drill.Drill) bool { return d.Name == c.drill }) {
				t.Errorf("there is no drill %s", c.drill)
			}
			paths, err := filepath.Glob(filepath.Join(top, c.pkg, "*_test.go"))
			check(t, err)
			for _, name := range c.tests {
				if !slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(read(t, path), "\nfunc "+name+"(") }) {
					t.Errorf("there is no %s in %s", name, c.pkg)
				}
			}
		})
	}
}

// TestCanaries applies one patch after another. They don't run in parallel, because
// the tests have deadlines.
func TestCanaries(t *testing.T) {
	need.Tier(t, need.Long)
	programs.DependOn(t, top)
	canaries := load(t)
	caught := 0
	for _, c := range canaries {
		t.Run(c.name, func(t *testing.T) {
			flags := buildFlags(t, c.files)
			for try := 1; ; try++ {
				out, err := c.run(flags)
				line, err := c.judge(out, err)
				if err == nil {
					t.Logf("%.300s", line)
					caught++
					return
				}
				if try >= c.tries {
					t.Fatalf("%s\n%s in %s: %v\n%s", c.bug, c.tests, c.pkg, err, tail(out))
				}
			}
		})
	}
	t.Logf("%d of %d canaries caught", caught, len(canaries))
}

// TestControls checks that the same tests and drills pass without a patch.
func TestControls(t *testing.T) {
	need.Tier(t, need.Long)
	programs.DependOn(t, top)
	controls := map[string]canary{} // by drill or package
	for _, c := range load(t) {
		name := cmp.Or(c.drill, c.pkg)
		c.tests = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.tests, controls[name].tests))))
		controls[name] = c
	}
	for _, name := range slices.Sorted(maps.Keys(controls)) {
		t.Run(name, func(t *testing.T) {
			c := controls[name]
			if out, err := c.run(""); err != nil || notRun.MatchString(out) {
				t.Errorf("%s without a patch: %v\n%s", c.tests, err, tail(out))
			}
		})
	}
}

// run runs the tests of c with the given build flags, and returns their output.
func (c *canary) run(flags string) (string, error) {
	// Only a hanging test exceeds the timeout, and a hang doesn't count as detection.
	args := []string{"test", "-vet=off", "-count=1", "-timeout=20m", "-run=^(" + strings.Join(c.tests, "|") + ")$", "./" + c.pkg, "-args"}
	cmd := exec.Command("go", append(args, c.args...)...)
	cmd.Dir = top
	// The long tier selects the canaries, not longer tests. In GOFLAGS, the flags also
	// apply to programs that the test builds.
	cmd.Env = append(os.Environ(), fmt.Sprint("DOOZER_TEST_TIER=", cmp.Or(c.tier, 2)), drillEnv+"="+c.drill,
		"GOFLAGS="+strings.TrimSpace(os.Getenv("GOFLAGS")+" "+flags), "DOOZER_TEST_BIN=", "DOOZER_TEST_CLIENT=")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// notRun matches the output of tests that could not run.
var notRun = regexp.MustCompile(`\[(build|setup) failed\]|no tests to run|the test can't run here|panic: test timed out`)

// judge takes the results of run, and returns the line that shows that the tests
// detected the bug.
func (c *canary) judge(out string, err error) (string, error) {
	at := c.fails.FindStringIndex(out)
	switch {
	case notRun.MatchString(out):
		return "", errors.New("could not run")
	case err == nil:
		return "", errors.New("passed in spite of the bug")
	case at == nil:
		return "", fmt.Errorf("failed for another reason than %q", c.fails)
	}
	line, _, _ := strings.Cut(out[strings.LastIndexByte(out[:at[0]], '\n')+1:], "\n")
	return strings.TrimSpace(line), nil
}

// tail returns the end of a test's output.
func tail(out string) string { return out[max(0, len(out)-4000):] }
