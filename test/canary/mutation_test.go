package canary

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// mutation is a bug, and the test that must notice it.
type mutation struct {
	name string // unique
	// bug describes the behavior that the edits cause.
	bug   string
	edits []edit
	// pkg and run name the package and the tests, separated by |, that must fail.
	// caught is a regular expression for the output of one of them.
	pkg, run, caught string
	// short means that the mutation runs by default.
	short bool
	// tries is the maximum number of runs until the test notices the bug, if that
	// depends on chance. Zero means 1.
	tries int
	// drill names a drill that must notice the bug, instead of pkg and run. caught
	// then matches a failed check.
	drill string
	// needs names a drill that has the same requirements as the test.
	needs string
	// program is an external program that the test needs.
	program string
	// simulated is a regular expression for the report of test/sim about the same
	// bug. If it is empty, the simulation does not run.
	simulated string
	args      []string // of the test
}

// edit replaces from, which must occur exactly once, with to.
type edit struct{ file, from, to string }

// diff returns an edit of whole lines. As in the output of diff, lines that begin
// with a minus sign are removed, lines with a plus sign are added, and lines with a
// space stay. Use it for edits of several lines.
func diff(file, lines string) edit {
	e := edit{file: file}
	for line := range strings.Lines(strings.TrimPrefix(lines, "\n")) {
		switch kind, text := line[0], line[1:]; kind {
		case '-':
			e.from += text
		case '+':
			e.to += text
		case ' ':
			e.from += text
			e.to += text
		default:
			panic(fmt.Sprintf("an edit of %s has the line %q, which begins with neither -, + nor a space", file, line))
		}
	}
	return e
}

// testTimeout limits one run of a test. It is longer than any test waits for an
// expected state, so only a hanging test exceeds it, and a hang doesn't show that
// the test noticed the bug.
const testTimeout = 10 * time.Minute

// root returns the top of the tree. Go runs the tests of this package in its
// directory.
func root() (string, error) { return filepath.Abs(filepath.Join("..", "..")) }

// all returns every mutation. Each file has the mutations of one part of the tree.
func all() []mutation {
	ms := slices.Concat(consensusMutations(), peerMutations(), clockMutations(), logMutations(), stateMutations(), storeMutations(),
		bootMutations(), backupMutations(), watchMutations(), serverMutations(), accessMutations(), clientMutations(), lockMutations(), failoverMutations())
	drills(ms)
	return append(ms, simulations(ms)...)
}

// simSeeds is the maximum number of simulations, of 20 simulated seconds each,
// until one of them finds the bug.
const simSeeds = "100"

// simulations returns the mutations that the simulation must notice too.
func simulations(ms []mutation) (sims []mutation) {
	for _, m := range ms {
		if m.simulated == "" {
			continue
		}
		sims = append(sims, mutation{
			name: m.name + inSim, bug: m.bug, edits: m.edits, short: m.name == simInShort,
			pkg: "./test/sim", run: "TestSeeds", caught: `(?m)seed \d+: .*(` + m.simulated + `)`,
			args: []string{"-seeds", simSeeds, "-seed", "1", "-for", "20s", "-first"},
		})
	}
	return sims
}

const (
	// inSim is the suffix of the names of simulated mutations.
	inSim = "-simulated"
	// simInShort names the simulated mutation that runs by default.
	simInShort = "ack-before-fsync"
)

// drillTries is the number of attempts for a drill. Its faults are random and may
// miss the bug once.
const drillTries = 3

// drills fills in the test for mutations that a drill must notice. A drill runs
// real processes under faults and judges what clients and watchers saw.
//
// Drills can't reveal an acknowledgement before the fsync, because the kernel keeps
// what a killed process has written. The mutations ack-before-fsync,
// log-without-fsync and real-log-without-fsync cover this bug with tests that cut
// the power.
func drills(ms []mutation) {
	for i := range ms {
		if ms[i].drill != "" {
			ms[i].pkg, ms[i].run, ms[i].tries = "./test/canary", "TestDrill", max(ms[i].tries, drillTries)
		}
	}
}

// raft is the path of the Raft module. Mutations can edit its files too. Go accepts
// no overlay for downloaded modules, so the module is copied.
const raft = "go.etcd.io/raft/v3"

// flags applies the edits to copies of the files in dir, and returns the flags with
// which go builds the broken tree.
func flags(top, dir string, edits []edit) (string, error) {
	if !strings.HasPrefix(edits[0].file, raft+"/") {
		return overlay(top, dir, edits)
	}
	cmd := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", raft)
	cmd.Dir = top
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go list -m %s: %w", raft, err)
	}
	fork := filepath.Join(dir, "raft")
	if err := os.CopyFS(fork, os.DirFS(strings.TrimSpace(string(out)))); err != nil {
		return "", err
	}
	own := slices.Clone(edits)
	for i := range own {
		own[i].file = strings.TrimPrefix(own[i].file, raft+"/")
	}
	files, err := apply(fork, own)
	if err != nil {
		return "", err
	}
	for name, text := range files {
		if err := errors.Join(os.Remove(name), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			return "", err
		}
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		b, err := os.ReadFile(filepath.Join(top, name))
		if err != nil {
			return "", err
		}
		if name == "go.mod" {
			b = fmt.Appendf(b, "\nreplace %s => %s\n", raft, fork)
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			return "", err
		}
	}
	return "-modfile=" + filepath.Join(dir, "go.mod"), nil
}

// apply returns the edited files by name.
func apply(top string, edits []edit) (map[string]string, error) {
	broken := map[string]string{}
	for _, e := range edits {
		name := filepath.Join(top, filepath.FromSlash(e.file))
		text, ok := broken[name]
		if !ok {
			b, err := os.ReadFile(name)
			if err != nil {
				return nil, fmt.Errorf("the mutation is outdated: %w", err)
			}
			text = string(b)
		}
		if n := strings.Count(text, e.from); n != 1 {
			return nil, fmt.Errorf("the mutation is outdated: %s contains these lines %d times instead of once:\n%s", e.file, n, e.from)
		}
		broken[name] = strings.Replace(text, e.from, e.to, 1)
	}
	return broken, nil
}

// overlay returns the -overlay flag for the edits.
func overlay(top, dir string, edits []edit) (string, error) {
	broken, err := apply(top, edits)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range broken {
		file := filepath.Join(dir, fmt.Sprintf("%d-%s", len(replace), filepath.Base(name)))
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[name] = file
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return "-overlay=" + file, os.WriteFile(file, b, 0o644)
}

// goTest runs the tests of m with the given build flags, and returns their output.
func goTest(top, flags string, m mutation) (output string, err error) {
	args := []string{"test", "-vet=off", "-timeout", testTimeout.String(), "-run", "^(" + m.run + ")$"}
	if flags != "" || m.drill != "" {
		args = append(args, "-count=1")
	}
	args = append(args, m.pkg)
	if len(m.args) > 0 {
		args = append(append(args, "-args"), m.args...)
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = top
	// The long tier selects the mutations, not longer tests.
	cmd.Env = append(os.Environ(), drillEnv+"="+m.drill, "DOOZER_TEST_TIER=2")
	if flags != "" {
		// As a variable, the flags also apply to programs that the test builds.
		cmd.Env = append(cmd.Env, "GOFLAGS="+strings.TrimSpace(os.Getenv("GOFLAGS")+" "+flags), "DOOZER_TEST_BIN=")
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	return out.String(), err
}

// broken matches the output of tests that could not run.
var broken = regexp.MustCompile(`(?m)\[(build|setup) failed\]|no tests to run|panic: test timed out`)

// judge returns nil if the output shows that the tests noticed m.
func (m *mutation) judge(output string, err error) error {
	switch {
	case broken.MatchString(output):
		return fmt.Errorf("the test could not run: %v", err)
	case err == nil:
		return fmt.Errorf("%s passes: it does not notice the bug", m.run)
	case !regexp.MustCompile(m.caught).MatchString(output):
		return fmt.Errorf("%s fails for another reason than %q", m.run, m.caught)
	}
	return nil
}

// words returns the line of the output that matches caught.
func (m *mutation) words(output string) string {
	const most = 300
	at := regexp.MustCompile(m.caught).FindStringIndex(output)
	from := strings.LastIndexByte(output[:at[0]], '\n') + 1
	line, _, _ := strings.Cut(output[from:], "\n")
	return strings.TrimSpace(line[:min(len(line), most)])
}
