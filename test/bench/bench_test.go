package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// example returns the results of two rounds with a few works on two systems.
func example() *results {
	r := &results{
		Machine:  "a machine",
		Load:     "the load",
		Settings: map[string]string{},
		Systems:  []string{"doozer", "etcd"},
		Cells:    map[string]map[string]*cell{},
	}
	c := &choice{pairs: [][2]int{{1, 1}, {1000, 100}, {1000, 16}}, quick: true}
	works, err := c.works("set,kill,grow-files")
	if err != nil {
		panic(err)
	}
	for _, w := range works {
		for k, s := range r.Systems {
			for round := range 2 {
				r.add(w, s, figures{"ops/s": float64(1000*w.x + k + round + 1), "p50 ms": 1, "p99 ms": 2, "set server µs": 10}, nil)
			}
		}
	}
	r.add(works[0], "etcd", nil, errors.New("out of order"))
	return r
}

// unpadded removes the spaces that align tables.
func unpadded(text string) string { return regexp.MustCompile(" +").ReplaceAllString(text, " ") }

func TestResultsAreWritten(t *testing.T) {
	o := &options{out: t.TempDir()}
	if err := example().show(o); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join(o.out, "results.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"| doozer, files | 1,000 |", "| set server µs | 10.0 |", "etcd, set, 1 callers on 1: out of order"} {
		if !strings.Contains(unpadded(string(got)), want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

func TestTheCommandSaysNothingOfTheMachine(t *testing.T) {
	r := &results{Args: []string{"-out", "/a/b", "-work", "set", "--dir=/c", "-quick", "-profile", "/d"}}
	if got, want := r.commandLine(), "go run . -work set -quick"; got != want {
		t.Errorf("command %q, want %q", got, want)
	}
}

func TestWorkThatIsNoneIsRefused(t *testing.T) {
	for _, args := range [][]string{
		{"-work", "sets"}, {"-systems", "consul"}, {"-systems", "doozer@"}, {"-systems", "doozer="},
		{"-callers", "16:64"}, {"-rates", "0"}, {"-rounds", "0"},
	} {
		if _, err := parse(args); err == nil {
			t.Errorf("%v was accepted", args)
		}
	}
	o, err := parse([]string{"-work", "all", "-systems", "doozer,doozer@HEAD~1"})
	if err != nil {
		t.Fatal(err)
	}
	if groups := groupWorks(o.works, false); len(groups) < 10 || len(groupWorks(o.works, true)) != 1 {
		t.Errorf("%d groups", len(groups))
	}
}

// The summary shows the headline figures of all works except growth works.
func TestSummary(t *testing.T) {
	got := unpadded(example().summary())
	for _, want := range []string{
		"| | | doozer | etcd | against etcd |",
		"| set, 1 callers on 1 | ops/s |",
		"| set, 1000 callers on 100 | p99 ms | 2.00 | 2.00 | 1.00x |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing:\n%s", want, got)
		}
	}
	if strings.Contains(got, "grow-") || strings.Contains(got, "p50 ms | 1.00") {
		t.Errorf("the summary has more than the headlines:\n%s", got)
	}
}
