package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestRealTranscripts runs the transcripts of TestVerbs against doozerd, to check
// that the fake node behaves like a real store. It skips three of them. status.txt
// consists of values of the fake node; TestRealStatus checks the real ones.
// redis.txt contains epochs and ages of simulated agents; test/failover and
// client/failover/agent test real agents. revert-time.txt contains times of the
// fake clock.
func TestRealTranscripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) < 4 {
		t.Fatalf("transcripts: %v, %v", files, err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		if slices.Contains([]string{"status", "redis", "revert-time"}, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			c := startReal(t, 1)
			m := masker{base: revOf(t, c)}
			want := m.shift(string(text))
			got := m.mask(play(t, c.target(), want))
			if want := m.mask(want); got != want {
				t.Errorf("%s differs at %s", file, firstDifference(got, want))
			}
		})
	}
}

// revOf returns the current rev of a store.
func revOf(t *testing.T, c *realCluster) int {
	t.Helper()
	inv := doozerAt(c.target(), "", "rev")
	rev, err := strconv.Atoi(strings.TrimSpace(inv.Stdout.String()))
	if err != nil {
		t.Fatalf("rev: %v, stderr %q", err, &inv.Stderr)
	}
	return rev
}

// masker makes transcripts of two stores comparable. It hides what always differs:
// time, author, hash, names, and the first rev.
type masker struct{ base int }

// revs matches each rev in command lines, stdin and output. The second group is the
// rev.
var revs = regexp.MustCompile(`(?m)(--(?:if-rev|rev|from|to) |^(?:! .*)?at rev |^! .* at rev |^< if \S+ rev |"rev":|"rev": |^rev: +|rev |^|^ +|^/\S+ )(\d+)(,| |$|\}| set| del)`)

// shift adds base to every rev in a transcript.
func (m masker) shift(text string) string {
	return revs.ReplaceAllStringFunc(text, func(found string) string {
		part := revs.FindStringSubmatch(found)
		rev, err := strconv.Atoi(part[2])
		if err != nil || rev == 0 {
			return found
		}
		return part[1] + strconv.Itoa(rev+m.base) + part[3]
	})
}

var masks = []struct {
	find *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT[0-9:.]+Z`), "TIME"},
	{regexp.MustCompile(`127\.\d+\.\d+\.\d+:\d+|ADDR|tester`), "WHO"},
	{regexp.MustCompile(`"[0-9a-f]{16}"|hash: .*`), "HASH"},
	{regexp.MustCompile(`(?m)^(name|version|identity|cluster|age): .*`), "$1"},
	{regexp.MustCompile(`"age_ms":\d+|, age [0-9.]+s`), "AGE"},
	{regexp.MustCompile(`"(name|version|identity|cluster)":"[^"]*"`), `"$1":""`},
	{regexp.MustCompile(`(?m)^(.*( |":"))?/ctl/.*\n`), ""},
	{regexp.MustCompile(`(?m)^(.* )?ctl/\n`), ""},
	{regexp.MustCompile(`(?m)^(! .*\{"if": \[.*"rev": )\d+`), "${1}N"}, // an example, which shift must not change
	{regexp.MustCompile(`(?m)^ +`), ""},
	{regexp.MustCompile(`  +`), "  "},
}

func (m masker) mask(text string) string {
	// Keep the command lines, and mask only values that come from the store.
	text = strings.ReplaceAll(text, "set /ctl/", "set /CTL/")
	for _, k := range masks {
		text = k.find.ReplaceAllString(text, k.with)
	}
	return text
}
