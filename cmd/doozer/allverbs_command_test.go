package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// beforeCommand has the arguments of each verb that runs a command.
var beforeCommand = map[string]string{
	"elect":         "backup --value a",
	"exec":          "/app/env",
	"lock":          "backup",
	"once":          "--every 1h backup",
	"queue work":    "backups",
	"registry join": "db 127.0.0.1:5432",
	"render":        "db.tmpl db.conf",
	"run":           "--count 2 backup",
	"watch":         "/db --exec",
}

// eachCommand calls f for the root and all its verbs and subcommands.
func eachCommand(f func(*cobra.Command)) {
	pending := []*cobra.Command{root(cli.New(nil, nil, io.Discard, io.Discard))}
	for len(pending) > 0 {
		f(pending[0])
		pending = append(pending[1:], pending[0].Commands()...)
	}
}

// A verb that gets a command never succeeds without running it.
func TestCommandIsNeverSkipped(t *testing.T) {
	eachCommand(func(cmd *cobra.Command) {
		verb := strings.TrimPrefix(cmd.CommandPath(), "doozer ")
		runsCommand := strings.Contains(cmd.Use, " COMMAND") || strings.Contains(cmd.Annotations["exit"], "127")
		if runsCommand && !cmd.HasSubCommands() && beforeCommand[verb] == "" {
			t.Errorf("%s runs a command, but has no row in beforeCommand", verb)
		}
	})
	for verb, own := range beforeCommand {
		for _, command := range []string{
			"pg_dump shop", "pg_dump -h db1 shop", "df -h", "mysql -hdb1", "backup --help", "backup --version",
			"grep -h -- word", "df -h --", "-h -- df",
		} {
			wantUsageError(t, verb+" "+own+" "+command)
		}
		wantUsageError(t, verb+" -h -- df")
		wantUsageError(t, verb+"x "+own+" df -h")

		text := help(t, strings.Fields(verb+" "+own+" -h")...)
		top, _, found := strings.Cut(text, "\nExamples:\n")
		if line := strings.Count(top, "\n") + 3; !found || line > 24 {
			t.Errorf("%s: the first example is in line %d of the help, beyond the first screen", verb, line)
		}
		_, usage, _ := strings.Cut(top, "Usage:\n")
		before, after, _ := strings.Cut(usage, "-- COMMAND")
		if !strings.Contains(before, "[flags]") || strings.Contains(after, "[flags]") {
			t.Errorf("the flags are not before '--' in %q", usage)
		}
	}
	for _, line := range []string{"-h queue work", "queue -h work mail", "nosuchverb -h"} {
		help(t, strings.Fields(line)...)
	}
}

// A line that asks for work never succeeds by printing the help or the version.
func TestHelpIsNoSuccess(t *testing.T) {
	need.Slow(t)
	eachCommand(func(cmd *cobra.Command) {
		verb := strings.TrimPrefix(cmd.CommandPath(), "doozer")
		for _, line := range []string{verb + " -h node1", "-h node1" + verb} {
			if said := wantUsageError(t, line); !strings.Contains(said, "use -a") && !strings.Contains(said, "unknown") {
				t.Errorf("doozer %s does not name -a: %s", line, said)
			}
		}
		for _, rest := range []string{"-h node1 x", "x -h node1", "-h -a node1 x", "-hadmin1 x"} {
			wantUsageError(t, verb+" "+rest)
		}
		if cmd.Flags().ShorthandLookup("v") == nil || !cmd.HasParent() {
			wantUsageError(t, "-v"+verb+" x")
			wantUsageError(t, "--version"+verb+" x")
		}
		for _, rest := range []string{"-h", "--help", "-a node1 -h", "--help -a node1"} {
			if text := help(t, strings.Fields(verb+" "+rest)...); !strings.Contains(text, "Usage:") {
				t.Errorf("doozer %s %s: %.40q", verb, rest, text)
			}
		}
	})
	wantUsageError(t, "ls -lh /")
	for _, line := range []string{"-v", "--version", "-a node1 --version"} {
		if got := help(t, strings.Fields(line)...); got != cli.ThisVersion().String()+"\n" {
			t.Errorf("doozer %s: %q", line, got)
		}
	}
}

// wantUsageError returns the message of the error.
func wantUsageError(t *testing.T, line string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	status := run(t.Context(), strings.Fields(line), nil, strings.NewReader(""), &stdout, &stderr)
	if status != cli.StatusUsage || stdout.Len() > 0 || stderr.Len() == 0 {
		t.Errorf("doozer %s: status %d, stdout %.40q, stderr %q", line, status, &stdout, &stderr)
	}
	return stderr.String()
}
