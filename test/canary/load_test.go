package canary

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// A canary is a bug, and the tests that must detect it. The package comment explains
// the fields.
type canary struct {
	name, bug string
	files     map[string][]hunk
	pkg       string
	tests     []string
	args      []string // of the test program
	drill     string
	fails     *regexp.Regexp
	tries     int
	tier      int // zero means 2
}

// drillTries is the minimum for a drill. Its faults are random and may miss the bug once.
const drillTries = 3

// simSeeds is the maximum number of simulations until one finds the bug. Most bugs need a
// few, the rarest a few hundred.
const simSeeds = "1000"

// load returns the canaries that DOOZER_TEST_CANARY selects.
func load(t *testing.T) (canaries []canary) {
	t.Helper()
	only, err := regexp.Compile(os.Getenv("DOOZER_TEST_CANARY"))
	check(t, err)
	paths, err := filepath.Glob("testdata/*/*.patch")
	check(t, err)
	for _, path := range paths {
		parsed, err := parse(strings.TrimSuffix(strings.TrimPrefix(path, "testdata/"), ".patch"), read(t, path))
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
		for _, c := range parsed {
			if only.MatchString(c.name) {
				canaries = append(canaries, c)
			}
		}
	}
	if len(canaries) == 0 {
		t.Fatalf("no canary has a name like %q", only)
	}
	return canaries
}

// parse returns the canary of a patch, and a second one if the simulation must detect
// the bug too.
func parse(name, patch string) (_ []canary, err error) {
	c := canary{name: name, tries: 1}
	simulation := ""
	header, diff, _ := strings.Cut(patch, "\n\n")
	for line := range strings.Lines(header) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); key {
		case "Bug":
			c.bug = value
		case "Related":
		case "Package":
			c.pkg = value
		case "Tests":
			c.tests = strings.Fields(value)
		case "Drill":
			c.drill = value
		case "Fails":
			c.fails, err = regexp.Compile(value)
		case "Tries":
			c.tries, err = strconv.Atoi(value)
		case "Tier":
			c.tier, err = strconv.Atoi(value)
		case "Simulation":
			simulation = value
		default:
			err = fmt.Errorf("unknown header %q", key)
		}
		if err != nil {
			return nil, err
		}
	}
	if c.drill != "" {
		c.pkg = "test/canary"
		c.tests = []string{"TestDrill"}
		c.tries = max(c.tries, drillTries)
	}
	if c.bug == "" || c.fails == nil || c.pkg == "" || c.tests == nil {
		return nil, errors.New("the header needs Bug, Fails, and either Drill or Package and Tests")
	}
	if c.files, err = parseDiff(diff); err != nil {
		return nil, err
	}
	if simulation == "" {
		return []canary{c}, nil
	}
	sim := canary{
		name: name + "-simulated", bug: c.bug, files: c.files, tries: 1,
		pkg: "test/sim", tests: []string{"TestSeeds"}, args: []string{"-seeds", simSeeds, "-seed", "1", "-for", "20s", "-first"},
	}
	if sim.fails, err = regexp.Compile(`(?m)seed \d+: .*(` + simulation + `)`); err != nil {
		return nil, err
	}
	return []canary{c, sim}, nil
}
