package main

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/cli"
)

// Some mistakes can be made in many verbs. Each such class has a test with a table.
// The test finds its subjects among allVerbs, and checkCovered fails if the table
// lacks one. So the author of a new verb has to add a row, or to say why the class
// does not apply.

// allVerbs returns the verbs by their full names, such as "get" and "access add". It
// omits those that only group other verbs.
func allVerbs() map[string]*cobra.Command {
	verbs := map[string]*cobra.Command{}
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			if !strings.HasSuffix(cmd.Use, " VERB") {
				verbs[strings.TrimPrefix(cmd.CommandPath(), "doozer ")] = cmd
			}
			visit(cmd)
		}
	}
	visit(root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard)))
	return verbs
}

// verbsWhere returns the names of the verbs for which applies returns true.
func verbsWhere(applies func(*cobra.Command) bool) []string {
	verbs := allVerbs()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(verbs)), func(name string) bool { return !applies(verbs[name]) })
}

// writes reports whether a verb changes files.
func writes(cmd *cobra.Command) bool { return cmd.Annotations["writes"] != "" }

// checkCovered fails unless each subject is tested or exempt. It also fails for names
// that are not subjects, so that the lists stay current. exempt maps a reason to the
// subjects that it applies to, separated by commas.
func checkCovered(t *testing.T, subjects, tested []string, exempt map[string]string) {
	t.Helper()
	known := slices.Clone(tested)
	for _, list := range exempt {
		for name := range strings.SplitSeq(list, ",") {
			known = append(known, strings.TrimSpace(name))
		}
	}
	for _, name := range subjects {
		if !slices.Contains(known, name) {
			t.Errorf("%q is not tested: add a row for it, or a reason why it is exempt", name)
		}
	}
	for _, name := range known {
		if !slices.Contains(subjects, name) {
			t.Errorf("%q is not a subject of this test: remove it", name)
		}
	}
}
