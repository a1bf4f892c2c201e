package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// quitter is a program that exits with 0 at SIGTERM, although its work is not done. Its child
// writes the file, because a new child has the shell's handler for a moment, and would lose the signal.
const quitter = "trap 'exit 0' TERM; (echo >began; exec sleep 1000) & wait"

// stoppedVerbs lists how each verb shows that its command has not finished. NAME stands for a
// name that no other row uses. The command is ./quitter.
var stoppedVerbs = []struct {
	verb, args string
	before     string // a line of doozer that prepares the store
	status     int
	stderr     string
	// query is a line of doozer, whose output must contain shows.
	query, shows string
}{
	{verb: "lock", args: "NAME -- ./quitter", status: 143},
	{verb: "lock", args: "NAME --grace 1m -- ./quitter", status: 143},
	{verb: "lock", args: "NAME --keep -- ./quitter", status: 143},
	{verb: "elect", args: "NAME -- ./quitter", status: 143},
	{verb: "exec", args: "/NAME -- ./quitter", before: "set /NAME/A 1", status: 143},
	{verb: "exec", args: "/NAME --once -- ./quitter", before: "set /NAME/A 1", status: 143},
	{verb: "registry join", args: "NAME h:1 -- ./quitter", status: 143},
	{verb: "run", args: "NAME --count 1 -- ./quitter", query: "run --list NAME -o json", shows: `"last_exit":143`},
	{verb: "once", args: "NAME --every 1d -- ./quitter", query: "once --list NAME", shows: "interrupted"},
	{verb: "queue work", args: "NAME --grace 1ms -- ./quitter", before: "queue put NAME job", query: "queue ls NAME", shows: "ready"},
	{verb: "render", args: "--once quitter out -- ./quitter", status: cli.StatusError},
	{verb: "render", args: "--once --check 'exec ./quitter' quitter out", status: cli.StatusError},
	{verb: "watch", args: "/NAME --snapshot --exec -- ./quitter", before: "set /NAME 1", stderr: "stopped before it had finished"},
}

// No verb takes a command that it has stopped for a success.
func TestStoppedCommandIsNoSuccess(t *testing.T) {
	t.Parallel()
	need.Signals()
	c := clitest.StartReal(t, 1)
	covered := map[string]bool{}
	for i, row := range stoppedVerbs {
		covered[row.verb] = true
		words := func(line string) []string {
			line = strings.ReplaceAll(line, "NAME", "job"+string(rune('a'+i)))
			return append([]string{"-a", c.URI()}, clitest.Words(t, line)...)
		}
		output := func(t *testing.T, line string) string {
			out, err := clitest.Command(t, words(line)...).CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v: %s", line, err, out)
			}
			return string(out)
		}
		t.Run(row.verb, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "quitter"), []byte("#!/bin/sh\n"+quitter+"\n"), 0o777); err != nil {
				t.Fatal(err)
			}
			if row.before != "" {
				output(t, row.before)
			}
			cmd := clitest.Command(t, words(row.verb+" "+row.args)...)
			cmd.Dir = dir
			_, stderr := clitest.StartCommand(t, cmd)
			defer cmd.Process.Kill()
			clitest.Until(c, "the command runs", func() (bool, string) {
				_, err := os.Stat(filepath.Join(dir, "began"))
				return err == nil, ""
			})
			cmd.Process.Signal(syscall.SIGTERM)
			cmd.Wait()
			if status := cmd.ProcessState.ExitCode(); status != row.status || !strings.Contains(stderr.String(), row.stderr) {
				t.Errorf("%s: status %d, stderr %q; want %d, %q", row.args, status, stderr, row.status, row.stderr)
			}
			if row.query == "" {
				return
			}
			if out := output(t, row.query); !strings.Contains(out, row.shows) {
				t.Errorf("%s: %q lacks %q", row.query, out, row.shows)
			}
		})
	}
	for verb := range beforeCommand {
		if !covered[verb] {
			t.Errorf("%s runs a command, but has no row in stoppedVerbs", verb)
		}
	}
}
