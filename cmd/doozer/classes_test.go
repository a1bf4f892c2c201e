package main

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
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

// flagsWhere returns the flags of all verbs for which applies returns true, with names
// such as "access add --read".
func flagsWhere(applies func(*pflag.Flag) bool) (names []string) {
	for verb, cmd := range allVerbs() {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if applies(f) {
				names = append(names, verb+" --"+f.Name)
			}
		})
	}
	return names
}

// withKeys calls f with a node that has keys, in an empty working directory. Command
// lines use the administrator's key.
func withKeys(t *testing.T, configure func(*boot.Config), f func(t *testing.T, n *clitest.Node)) {
	t.Chdir(t.TempDir())
	program.OnCluster(t, doozertest.Options{Keys: true, Configure: configure}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.KeyFile()
		f(t, n)
	})
}

// saveAs writes a file, and creates its directory.
func saveAs(t *testing.T, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}
