package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/internal/man"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestFlagGroups checks that every flag of a node has a group, and that --help and the
// manual page show all flags in the same order, below the titles of their groups.
func TestFlagGroups(t *testing.T) {
	root := (&program{}).rootCommand()
	var want []string // titles and flags
	root.Flags().VisitAll(func(f *pflag.Flag) {
		group := f.Annotations[groupKey]
		if len(group) != 1 {
			t.Fatalf("--%s has no group: define it in addNodeFlags", f.Name)
		}
		if !strings.Contains(strings.Join(want, " "), group[0]) {
			want = append(want, group[0])
		}
		want = append(want, "--"+f.Name)
	})
	var help, stderr output.Buffer
	if status := run([]string{"--help"}, nil, &help, &stderr, nil); status != 0 {
		t.Fatalf("--help: status %d, %s", status, stderr.String())
	}
	dir := t.TempDir()
	if err := man.Write(root, dir, "doozerd", time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "doozerd.1"))
	if err != nil {
		t.Fatal(err)
	}
	_, options, _ := strings.Cut(string(page), "OPTIONS")
	_, usage, _ := strings.Cut(help.String(), "\nNetwork:")
	for name, text := range map[string]string{"--help": "Network:" + usage, "the manual page": strings.ReplaceAll(options, `\-`, "-")} {
		for _, word := range want {
			_, rest, found := strings.Cut(text, word)
			if !found {
				t.Errorf("%s lacks %s, or has it in another place", name, word)
				continue
			}
			text = rest
		}
	}
}

// TestHelpWidth checks that the help of every command fits a terminal.
func TestHelpWidth(t *testing.T) {
	root := (&program{}).rootCommand()
	for _, cmd := range append(root.Commands(), root) {
		var help, stderr output.Buffer
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		if status := run(args, nil, &help, &stderr, nil); status != 0 {
			t.Fatalf("%s --help: status %d, %s", cmd.CommandPath(), status, stderr.String())
		}
		for line := range strings.SplitSeq(help.String(), "\n") {
			if len(line) > helpWidth {
				t.Errorf("%s --help has a line of %d columns: %s", cmd.CommandPath(), len(line), line)
			}
		}
	}
}
