package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// example describes the effect of an example in a verb's help.
type example struct {
	// prints is a regular expression for the output. runs is the command line that
	// the started program logs. If stays is set, the example runs until the end of
	// the test.
	prints, runs string
	stays        bool
}

// examples has the expected effects for each verb, in the order of its help. An
// example may depend on earlier ones.
var examples = map[string][]example{
	"lock": {
		{runs: "migrate --to 7"}, {runs: "backup.sh"}, {runs: "service app restart"}, {prints: `^\d+\n$`, runs: "reboot"},
	},
	"locks": {
		{prints: "reboot/rack7 +held"}, {}, {prints: `"reboot/rack7"`},
	},
	"elect": {
		{runs: "scheduler", stays: true}, {prints: `^\d+ .+:8080\n`, stays: true}, {prints: `^.+:8080\n$`},
	},
	"run": {
		{runs: "server --port 8080", stays: true}, {runs: "worker --shard 1/4", stays: true},
		{prints: "web +1 +running(.*\n)*web +2 +free"}, {prints: `^.+\n.+\n$`}, {},
	},
	"ring": {
		{}, {}, {}, {prints: `^user:42  owner  n[12]  10`}, {prints: "in all .* of the keys move"}, {}, {prints: "one more moves"}, {prints: `^"10.0.0.1:11211"\n"10`},
	},
}

// exampleDir creates a directory with a program for each name in the examples. Each
// program appends its name and arguments to the file log. scheduler, server and
// worker then keep running.
func exampleDir(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o777); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"migrate", "backup.sh", "service", "reboot", "scheduler", "server", "worker"} {
		text := "#!/bin/sh\necho \"${0##*/}${1:+ }$*\" >>" + dir + "/log\n"
		if name == "scheduler" || name == "server" || name == "worker" {
			text += "exec sleep 1000\n"
		}
		write(name, text)
	}
	write("doozer", "#!/bin/sh\nDOOZER_TEST_MAIN=1 exec "+os.Args[0]+" \"$@\"\n")
	write("words", "apple\nbanana\ncherry\n")
	write("log", "")
	return dir
}

// TestRealExamples runs the examples in a shell, and checks their effects.
func TestRealExamples(t *testing.T) {
	t.Parallel()
	need.Program(t, "jq")
	c := startReal(t, 1)
	dir := exampleDir(t)
	for _, verb := range []string{"lock", "locks", "elect", "run", "ring"} {
		cmd, _, err := root(cli.New(nil, nil, nil, nil)).Find([]string{verb})
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(cmd.Example, "\n")
		if len(lines) != len(examples[verb]) {
			t.Fatalf("%s has %d examples, but the test has %d: %q", verb, len(lines), len(examples[verb]), lines)
		}
		for i, e := range examples[verb] {
			e.run(t, c, dir, strings.ReplaceAll(strings.TrimSpace(lines[i]), "/usr/share/dict/words", "words"))
		}
	}
}

// run runs one line in dir.
func (e example) run(t *testing.T, c *cluster.Cluster, dir, line string) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	var stderr bytes.Buffer
	sh := exec.Command("sh", "-c", line)
	sh.Dir, sh.Stdout, sh.Stderr = dir, out, &stderr
	sh.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "DOOZER_URI="+c.URI())
	sh.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := sh.Start(); err != nil {
		t.Fatal(err)
	}
	if e.stays {
		t.Cleanup(func() {
			syscall.Kill(-sh.Process.Pid, syscall.SIGTERM)
			sh.Wait()
		})
	} else if err := sh.Wait(); err != nil {
		t.Errorf("%s: %v, stderr %q", line, err, &stderr)
		return
	}
	until(c, line, func() (bool, string) {
		text, _ := os.ReadFile(out.Name())
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		return regexp.MustCompile(e.prints).Match(text) && strings.Contains(string(log), e.runs), fmt.Sprintf("it printed %q, and has run %q", text, log)
	})
}
