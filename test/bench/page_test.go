package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// withPage returns a comparison whose page has the given text, and the page's path.
func withPage(t *testing.T, text string) (*comparison, string) {
	t.Helper()
	c := mustCompare(t, "-docs", t.TempDir(), "-revs", "12345678,1234567")
	path := filepath.Join(c.docs, pageName)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return c, path
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestABadPageIsLeftAlone(t *testing.T) {
	for text, want := range map[string]string{
		"<!-- bench run -->\nProse\n<!-- bench main -->\nold\n<!-- /bench -->\n": "has no end",
		"<!-- bench other -->\nold\n<!-- /bench -->\n":                           "no block",
	} {
		c, path := withPage(t, text)
		if err := c.writePage(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if got := readFile(t, path); got != text {
			t.Errorf("the page was changed to %q", got)
		}
	}
}

func TestAPartIsReplacedAlone(t *testing.T) {
	const main = "<!-- bench main -->\nold\n<!-- /bench -->\n"
	c, path := withPage(t, main+"<!-- bench million -->\n<!-- /bench -->\n")
	c = mustCompare(t, "-docs", c.docs, "-rows", "^million-")
	if err := c.writePage(); err != nil {
		t.Fatal(err)
	}
	page := readFile(t, path)
	if !strings.HasPrefix(page, main) || !strings.Contains(page, "a million files") {
		t.Errorf("want the old main table and the new one of the large store:\n%s", page)
	}
	if !strings.Contains(page, "Commit abc") {
		t.Errorf("the table of the large store doesn't name its run:\n%s", page)
	}
}

// The real page has a place for every figure, except for three parts that are only printed.
func TestThePageHasAllRows(t *testing.T) {
	c, path := withPage(t, readFile(t, filepath.Join("../../docs", pageName)))
	c.trials = 3 // as with -redis
	for _, r := range allRows {
		for _, system := range append([]string{r.doozer, atRev(r.doozer, c.revs[0]), atRev(r.doozer, c.revs[1])}, r.etcd...) {
			cell := c.cell(r.workload.name, system)
			cell.Rounds = append(cell.Rounds, figures{r.figure: 1234567})
		}
	}
	long := [2]time.Duration{11 * time.Second, 12 * time.Second}
	for _, r := range redisRows {
		for _, system := range []string{agents, sentinels, laggedSentinels} {
			c.failovers = append(c.failovers, failoverResult{r.fault, system, c.trials, 0, 0, long, long, long, 5000, 4000, 5000, 4000, long[0], long[0]})
		}
	}
	for range 2 { // the second time replaces the first
		if err := c.writePage(); err != nil {
			t.Fatal(err)
		}
	}
	page := readFile(t, path)
	for _, r := range allRows {
		onlyPrinted := r.part == latencyPart || r.part == portPart || r.part == firstPart
		if !onlyPrinted && !strings.Contains(page, c.expand(r.title)) {
			t.Errorf("row %s is missing", r.name)
		}
	}
	if !strings.Contains(page, "11,000 / 12,000") || strings.Contains(page, "| failed") {
		t.Error("figures are missing")
	}
	if n := strings.Count(page, "Commit abc "); n != 1 {
		t.Errorf("the page names the run %d times, want once", n)
	}
}

func TestLongPartsAreKeptUnlessMeasured(t *testing.T) {
	var kept string
	for _, name := range []string{"memory", "million", "backup", "redis"} {
		kept += "<!-- bench " + name + " -->\nold\n<!-- /bench -->\n"
	}
	c, path := withPage(t, kept+"<!-- bench alone -->\n<!-- /bench -->\n")
	if err := c.writePage(); err != nil {
		t.Fatal(err)
	}
	if page := readFile(t, path); !strings.HasPrefix(page, kept) || !strings.Contains(page, "set at a follower") {
		t.Errorf("want the old tables of the long parts, and the new one of one caller:\n%s", page)
	}
}

func TestTheMachineIsNamedOnce(t *testing.T) {
	first, path := withPage(t, "<!-- bench run -->\n<!-- /bench -->\n<!-- bench million -->\n<!-- /bench -->\n")
	for _, run := range []struct{ rows, processor, want string }{
		{"", "Xeon", "Xeon"},
		{"^million-", "Xeon", "Xeon, as at the top"},
		{"^million-", "EPYC", "Xeon, EPYC"},
		{"", "EPYC", "EPYC, as at the top"},
	} {
		c := mustCompare(t, "-docs", first.docs, "-rows", run.rows)
		c.Machine = run.processor + ", data on ext4, a sync takes 2ms"
		if err := c.writePage(); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, text := range strings.Split(unwrap(readFile(t, path)), "Machine: ")[1:] {
			name, _, _ := strings.Cut(text, ",")
			names = append(names, name)
		}
		if got := strings.Join(names, ", "); got != run.want {
			t.Errorf("after the rows %q on %s, the machines are %q, want %q", run.rows, run.processor, got, run.want)
		}
	}
}
