package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/version"
)

// patience limits the wait for an event that must happen.
const patience = 2 * time.Minute

// run executes a command line in this process, without a terminal.
func run(args, env []string, stdout, stderr *output.Buffer, signals <-chan os.Signal) int {
	return (&program{env: env, stdout: stdout, stderr: stderr, signals: signals}).run(args)
}

// TestRefusals checks that every mistake causes one line on standard error that
// names it, and exit status 2.
func TestRefusals(t *testing.T) {
	used, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer used.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, env []string
		want      string
	}{
		{nil, nil, "--data-dir is missing"},
		{[]string{"--no-such-flag"}, nil, "unknown flag: --no-such-flag"},
		{[]string{"serve"}, nil, `unknown command or argument "serve"`},
		{[]string{"status"}, nil, "for clients 'doozer --help'"},
		{[]string{"--data-dir", "DIR", "extra"}, nil, `"extra"`},
		{[]string{"--history", "many", "--data-dir", "DIR"}, nil, "--history"},
		{[]string{"--history", "0x0", "--data-dir", "DIR", "--history=-5"}, nil, "--history"},
		{[]string{"--data-dir", "DIR", "--log-format", "xml"}, nil, `--log-format "xml"`},
		{[]string{"--data-dir", "DIR", "--log-level", "loud"}, nil, `--log-level "loud"`},
		{[]string{"--data-dir", "DIR", "--listen", "nowhere"}, nil, "--listen"},
		{[]string{"--data-dir", "DIR", "--listen", used.Addr().String()}, nil, "is in use by another process"},
		{[]string{"--data-dir", "DIR", "--web", used.Addr().String(), "--listen", "127.0.0.1:0"}, nil, "--web"},
		{[]string{"--data-dir", file}, nil, "--data-dir"},
		{[]string{"--data-dir", "DIR", "--cluster", "a=h:1,b=h:2"}, nil, "1, 3 or 5"},
		{[]string{"--data-dir", "DIR", "--cluster", "a=h:1,b=h:2,c=h:3"}, nil, "--name is missing"},
		{[]string{"--data-dir", "DIR", "--name", "x", "--cluster", "a=h:1,b=h:2,c=h:3"}, nil, "lacks this node's own name"},
		{nil, []string{"DOOZERD_NO_SUCH=1"}, "DOOZERD_NO_SUCH names no flag"},
		{nil, []string{"DOOZERD_HISTORY=x", "DOOZERD_DATA_DIR=DIR"}, "DOOZERD_HISTORY"},
		{[]string{"demo", "--nodes", "4"}, nil, "1, 3 or 5"},
		{[]string{"demo", "now"}, nil, `"now"`},
		{[]string{"demo", "--listen", "127.0.0.1:1"}, nil, "unknown flag: --listen"},
	} {
		dir := t.TempDir()
		for _, list := range [][]string{c.args, c.env} {
			for i := range list {
				list[i] = strings.Replace(list[i], "DIR", dir, 1)
			}
		}
		var stdout, stderr output.Buffer
		status := run(c.args, c.env, &stdout, &stderr, nil)
		got := stderr.String()
		if status != 2 || !strings.Contains(got, c.want) || strings.Count(got, "\n") != 1 || !strings.HasPrefix(got, "doozerd: ") {
			t.Errorf("doozerd %q with %q: status %d, %q; want 2 and one line with %q", c.args, c.env, status, got, c.want)
		}
		if stdout.String() != "" {
			t.Errorf("doozerd %q: %q on standard output", c.args, stdout.String())
		}
	}
}

// TestEnvironmentOfANode checks that the variables for the node don't affect other
// commands, even if these have a flag with the same name.
func TestEnvironmentOfANode(t *testing.T) {
	var stdout, stderr output.Buffer
	env := []string{"DOOZERD_DATA_DIR=/does/not/exist", "DOOZERD_LOG_LEVEL=loud", "DOOZERD_HISTORY=x"}
	if status := run([]string{"version"}, env, &stdout, &stderr, nil); status != 0 {
		t.Errorf("version: status %d, %s", status, stderr.String())
	}
	run([]string{"demo", "--nodes", "2"}, env, &stdout, &stderr, nil)
	if !strings.Contains(stderr.String(), "--nodes 2") {
		t.Errorf("demo: %s", stderr.String())
	}
}

func TestVersionAndHelp(t *testing.T) {
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"version"}, []string{"doozerd v" + version.Number}},
		{[]string{"--help"}, []string{"--data-dir", "--cluster", "DOOZERD_DATA_DIR", "demo", "Exit status"}},
		{[]string{"demo", "--help"}, []string{"--nodes", "8046"}},
	} {
		var stdout, stderr output.Buffer
		if status := run(c.args, nil, &stdout, &stderr, nil); status != 0 {
			t.Errorf("doozerd %q: status %d, %s", c.args, status, stderr.String())
		}
		for _, w := range c.want {
			if !strings.Contains(stdout.String(), w) {
				t.Errorf("doozerd %q lacks %q:\n%s", c.args, w, stdout.String())
			}
		}
	}
}

// A line that asks for work never succeeds by printing the help or the version.
func TestHelpIsNoSuccess(t *testing.T) {
	want := map[string]int{"-v": 0, "--version": 0, "-h verify": 0, "-v --data-dir d": 2, "--data-dir d -v": 2}
	verbs := []string{""}
	for _, cmd := range new(program).rootCommand().Commands() {
		verbs = append(verbs, cmd.Name())
		want["-v "+cmd.Name()] = 2
	}
	for _, verb := range verbs {
		want[verb+" -h"] = 0
		want[verb+" --help x"] = 0
		want[verb+" -h node1"] = 2
		want[verb+" -h node1 x"] = 2
		want["-h node1 "+verb] = 2
	}
	for line, wanted := range want {
		var stdout, stderr output.Buffer
		status := run(strings.Fields(line), nil, &stdout, &stderr, nil)
		if status != wanted || (stdout.String() == "") != (status != 0) {
			t.Errorf("doozerd %s: status %d, want %d; stdout %.40q, stderr %q", line, status, wanted, stdout.String(), stderr.String())
		}
	}
}

// TestServesUntilSignal runs a node that is configured only by the environment.
func TestServesUntilSignal(t *testing.T) {
	web := loopback.Addr(t)
	dir := t.TempDir()
	env := []string{
		"DOOZERD_DATA_DIR=" + dir,
		"DOOZERD_LISTEN=127.0.0.1:0",
		"DOOZERD_PEER_LISTEN=127.0.0.1:0",
		"DOOZERD_WEB=" + web,
		"DOOZERD_LOG_FORMAT=json",
		"HOME=/",
	}
	for range 2 { // the second start uses the data of the first
		var stdout, stderr output.Buffer
		signals := make(chan os.Signal, 2)
		done := make(chan int, 1)
		go func() { done <- run(nil, env, &stdout, &stderr, signals) }()
		waitReady(t, "http://"+web+"/readyz", &stderr)
		signals <- syscall.SIGTERM
		select {
		case status := <-done:
			if status != 0 {
				t.Fatalf("status %d after SIGTERM: %s", status, stderr.String())
			}
		case <-time.After(patience):
			t.Fatalf("the node did not stop after SIGTERM: %s", stderr.String())
		}
		if !strings.Contains(stderr.String(), `"msg":"serving"`) {
			t.Errorf("no JSON log: %s", stderr.String())
		}
	}
}

func waitReady(t *testing.T, url string, logs fmt.Stringer) {
	t.Helper()
	poll.Retry(t, url+" is ready", func() error {
		r, err := http.Get(url)
		if err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK {
			return nil
		}
		return fmt.Errorf("%v, %v; logs: %s", r, err, logs)
	})
}
