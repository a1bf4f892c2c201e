package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/version"
)

var program = clitest.Program(root)

// TestMain lets the test binary act as doozer, for tests that need a separate
// process.
func TestMain(m *testing.M) {
	if os.Getenv("DOOZER_TEST_MAIN") != "" {
		main()
	}
	clitest.Main(m)
}

// self returns a command that runs this program in a separate process.
func self(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), "DOOZER_TEST_MAIN=1")
	return cmd
}

func TestVersionNeedsNoStore(t *testing.T) {
	for _, arg := range []string{"version", "--version"} {
		var stdout, stderr bytes.Buffer
		status := run(t.Context(), []string{arg}, []string{"DOOZER_URI=127.0.0.1:1"}, strings.NewReader(""), &stdout, &stderr)
		if status != cli.StatusDone || !strings.HasPrefix(stdout.String(), "doozer v"+version.Number) || strings.Count(stdout.String(), "\n") != 1 {
			t.Errorf("%s: status %d, stdout %q, stderr %q", arg, status, &stdout, &stderr)
		}
	}
}

// For an unreachable store, a single line names the address and the remedy.
func TestUnreachable(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Cluster.Nodes()[0].Crash()
		for _, verb := range [][]string{
			{"get", "/a"}, {"set", "/a", "x"}, {"add", "/a", "x"}, {"del", "/a"}, {"touch", "/a"}, {"txn"}, {"stat", "/a"},
			{"ls"}, {"find", "/**"}, {"log", "/a"}, {"rev"}, {"nop"}, {"self"}, {"watch", "/**"}, {"wait", "/**"},
		} {
			var stdout, stderr bytes.Buffer
			args := append([]string{"-a", n.Addr, "--timeout", "300ms"}, verb...)
			status := n.Run(t.Context(), args, nil, strings.NewReader("set /a x\n"), &stdout, &stderr)
			text := stderr.String()
			if status != cli.StatusError || stdout.Len() > 0 || strings.Count(text, "\n") != 1 ||
				!strings.Contains(text, n.Addr) || !strings.Contains(text, "DOOZER_URI") {
				t.Errorf("%v: status %d, stdout %q, stderr %q", verb, status, &stdout, text)
			}
		}
	})
}

// If the reader of stdout is gone, the program exits silently. A full disk is an
// error.
func TestStdoutFails(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Do("", "set", "/a", "x")
		tests := []struct {
			err    error
			status int
		}{{syscall.EPIPE, cli.StatusDone}, {syscall.ENOSPC, cli.StatusError}}
		for _, tt := range tests {
			for _, verb := range [][]string{{"get", "/a"}, {"watch", "/**", "--from", "11"}, {"find", "/**"}} {
				var stderr bytes.Buffer
				status := n.Run(t.Context(), append([]string{"-a", n.Addr}, verb...), nil, strings.NewReader(""), clitest.FailingWriter{Err: tt.err}, &stderr)
				if status != tt.status || (stderr.Len() == 0) != (status == cli.StatusDone) {
					t.Errorf("%v, %v: status %d, stderr %q", verb, tt.err, status, &stderr)
				}
			}
		}
		// If diff can't print the differences, its status is not 1.
		n.Do("", "set", "/a", "y")
		var stderr bytes.Buffer
		status := n.Run(t.Context(), []string{"-a", n.Addr, "diff", "/a", "--rev", "11"},
			nil, strings.NewReader(""), clitest.FailingWriter{Err: syscall.ENOSPC}, &stderr)
		if status != cli.StatusError || !strings.Contains(stderr.String(), "no space left") {
			t.Errorf("diff: status %d, stderr %q", status, &stderr)
		}
	})
}

// A real process exits silently when the reader of stdout is gone. On an interrupt,
// it exits with status 0.
func TestProcess(t *testing.T) {
	n := program.StartNode(t)
	n.Do("", "set", "/a", "x")
	for _, end := range []string{"close", "interrupt"} {
		cmd := self("-a", n.Addr, "watch", "/**", "--from", "11")
		stdout, stderr := clitest.StartCommand(t, cmd)
		record := make([]byte, len("/a 11 set 1\nx\n"))
		if _, err := io.ReadFull(stdout, record); err != nil || string(record) != "/a 11 set 1\nx\n" {
			t.Errorf("%s: read %q, %v", end, record, err)
		}
		if end == "close" {
			stdout.Close()
			n.Do("", "set", "/a", "y")
		} else {
			cmd.Process.Signal(os.Interrupt)
		}
		if err := cmd.Wait(); err != nil || stderr.Len() > 0 {
			t.Errorf("%s: %v, stderr %q", end, err, stderr)
		}
	}
}

// localAge returns the age that a local read of one node reports.
func localAge(t *testing.T, n *clitest.Node, at *doozertest.Node, line string) float64 {
	t.Helper()
	inv := n.Do("", clitest.Words(t, line+" -a "+at.Addr())...)
	told := regexp.MustCompile(`^local read: node (\d), rev \d+, age ([0-9.]+)s\n$`).FindStringSubmatch(inv.Stderr.String())
	if inv.Status != cli.StatusDone || told == nil || told[1] != fmt.Sprint(at.Name()[0]-'a'+1) {
		t.Fatalf("%s at %s: status %d, stderr %q", line, at.Name(), inv.Status, &inv.Stderr)
	}
	age, err := strconv.ParseFloat(told[2], 64)
	if err != nil {
		t.Fatal(err)
	}
	return age
}

// TestMinority stops two of three nodes. The third node reports the missing majority
// within the timeout, and continues to serve local reads with the age of its data.
func TestMinority(t *testing.T) {
	for name, stop := range map[string]func(*doozertest.Node){"frozen": (*doozertest.Node).Freeze, "killed": (*doozertest.Node).Crash} {
		for _, leaderStays := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader stays %v", name, leaderStays), func(t *testing.T) {
				if name != "killed" || leaderStays {
					need.Slow(t)
				}
				program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
					c := n.Cluster
					n.Addr = c.URI()
					n.Write(t, "/a", "here")
					third := c.Leader()
					if !leaderStays {
						third = clitest.Others(c, third)[0]
					}
					for _, node := range c.Nodes() {
						node.WaitReady()
						for range 5 { // a client that chose nodes at random could pass once
							clitest.Step{Line: "self -a " + node.Addr(), Stdout: `node: +\d\nname: +` + node.Name() + `\n.*`}.On(t, n)
							localAge(t, n, node, "get --local /a")
						}
					}
					for _, node := range clitest.Others(c, third) {
						stop(node)
					}
					time.Sleep(5 * time.Second) // simulated time
					minority(t, n, third)
					c.Heal()
					for _, node := range clitest.Others(c, third) {
						if name == "killed" {
							node.Restart()
						}
					}
					clitest.Step{Line: "set /a again"}.On(t, n)
					clitest.Step{Line: "get /a -a " + third.Addr(), Stdout: "again"}.On(t, n)
				})
			})
		}
	}
}

// minority runs verbs while third is the only node that responds.
func minority(t *testing.T, n *clitest.Node, third *doozertest.Node) {
	t.Helper()
	who := `no majority: node \d \(` + regexp.QuoteMeta(third.Addr()) + `\) was last in touch with a majority [0-9.m]+s ago; `
	const reads = `see 'doozer status', or read from one node with --local \(get, stat, ls, find, log, rev, dump, backup\)`
	for _, target := range []string{third.Addr(), n.Addr} {
		for _, s := range []clitest.Step{
			{Line: "set /a x", Stderr: `doozer: set /a: ` + who + `nothing was changed; see 'doozer status'\n`},
			{Line: "get /a", Stderr: `doozer: get /a: ` + who + reads + `\n`},
			{Line: "nop", Stderr: `doozer: nop: ` + who + reads + `\n`},
			{Line: "log /a", Stderr: `doozer: log /a: ` + who + reads + `\n`},
			{Line: "log /none", Stderr: `doozer: log /none: ` + who + reads + `\n`},
			{Line: "backup " + filepath.Join(t.TempDir(), "b"), Stderr: `doozer: backup: ` + who + reads + `\n`},
		} {
			s.Status = cli.StatusError
			s.Line = s.Line + " --timeout 2s -a " + target
			begun := time.Now()
			s.On(t, n)
			if d := time.Since(begun); d > 2*time.Second || d < time.Second {
				t.Errorf("%s: took %v", s.Line, d)
			}
		}
	}
	clitest.Step{
		Line:   "revert /none --to 1 --timeout 2s",
		Status: cli.StatusError,
		Stderr: `doozer: revert /none: ` + who + `nothing was changed; see 'doozer status'\n`,
	}.On(t, n)
	last := 2.0
	for _, line := range []string{"get --local /a", "stat --local /a", "ls --local", "find --local /a", "log --local /a", "rev --local"} {
		age := localAge(t, n, third, line)
		if age < last {
			t.Errorf("%s: age %v after %v", line, age, last)
		}
		last = age
	}
	clitest.Step{Line: "self -a " + third.Addr(), Stdout: `node: +\d\nname: +` + third.Name() + `\n.*age: +[0-9.]+s\n`}.On(t, n)
	clitest.Step{
		Line:   "status",
		Status: cli.StatusError,
		Stdout: `.*1 of 3 reachable, NO LEADER.*`,
		Stderr: "doozer: status: no majority of the nodes is reachable\n",
	}.On(t, n)
}

// TestFailover checks that the death of the leader causes only a short delay for
// running verbs and for new ones.
func TestFailover(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.URI()
		n.Write(t, "/f/before", "x")
		w := n.Start(t, "watch", "/f/*", "--snapshot")
		w.Matches(t, `/f/before \d+ set 1\nx\n`)
		n.Cluster.Leader().Crash()
		clitest.Step{Line: "set /f/after y"}.On(t, n)
		clitest.Step{Line: "get /f/after", Stdout: "y"}.On(t, n)
		w.Matches(t, `/f/after \d+ set 1\ny\n`)
		w.End(t)
	})
}

// TestRealGrace stops verbs whose command ignores SIGTERM. The command gets SIGKILL
// after --grace.
func TestRealGrace(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	for _, verb := range []struct {
		args   []string
		status int
	}{
		{[]string{"lock", "a"}, 128 + int(syscall.SIGKILL)}, {[]string{"elect", "b"}, 128 + int(syscall.SIGKILL)},
		{[]string{"run", "--count", "1", "c"}, 0}, {[]string{"once", "--every", "1h", "d"}, 0},
		{[]string{"registry", "join", "e", "h:1"}, 128 + int(syscall.SIGKILL)},
		{[]string{"render", os.DevNull, filepath.Join(t.TempDir(), "f")}, cli.StatusError}, // its reload has not succeeded
	} {
		t.Run(verb.args[0], func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "file")
			log := file
			if verb.args[0] == "run" {
				log += "-1" // the number of its slot
			}
			h := clitest.StartHolder(t, c.URI(), file, "deaf", append(verb.args, "--grace", "1s")...)
			clitest.AwaitLog(t, log, "begin", 1, h)
			h.Signal(syscall.SIGTERM)
			if status := h.Status(t); status != verb.status {
				t.Errorf("status %d, want %d; stderr %q", status, verb.status, &h.Stderr)
			}
			clitest.AwaitLog(t, log, "term", 1)
		})
	}
}
