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
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// The help of every verb has a description, examples and exit statuses. Only the
// lines of flags may be wider than a terminal.
func TestHelp(t *testing.T) {
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		var out bytes.Buffer
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		status := run(t.Context(), args, nil, strings.NewReader(""), &out, io.Discard)
		if status != cli.StatusDone {
			t.Errorf("%s --help: status %d", cmd.CommandPath(), status)
		}
		for _, want := range []string{"Usage:\n", "Flags:\n", "Exit status:\n  0   "} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s --help: no %q", cmd.CommandPath(), want)
			}
		}
		if cmd.HasParent() && !strings.Contains(out.String(), "Examples:\n  ") {
			t.Errorf("%s --help: no examples", cmd.CommandPath())
		}
		about, _, _ := strings.Cut(out.String(), "Usage:")
		for line := range strings.Lines(about) {
			if len(line) > 90 {
				t.Errorf("%s --help: wide: %s", cmd.CommandPath(), line)
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root(cli.New(nil, nil, io.Discard, io.Discard)))
}

// doozer without arguments is a usage error, and prints the help to stderr.
func TestNoVerb(t *testing.T) {
	var stdout, stderr bytes.Buffer
	status := run(t.Context(), nil, nil, strings.NewReader(""), &stdout, &stderr)
	if status != cli.StatusUsage || stdout.Len() > 0 || !strings.Contains(stderr.String(), "Common verbs:") {
		t.Errorf("status %d, stdout %q, stderr %q", status, &stdout, &stderr)
	}
}

func TestVersionNeedsNoStore(t *testing.T) {
	for _, arg := range []string{"version", "--version"} {
		var stdout, stderr bytes.Buffer
		status := run(t.Context(), []string{arg}, []string{"DOOZER_URI=127.0.0.1:1"}, strings.NewReader(""), &stdout, &stderr)
		if status != cli.StatusDone || !strings.HasPrefix(stdout.String(), "doozer ") || strings.Count(stdout.String(), "\n") != 1 {
			t.Errorf("%s: status %d, stdout %q, stderr %q", arg, status, &stdout, &stderr)
		}
	}
}

func TestServerVersions(t *testing.T) {
	program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
		down := n.Cluster.Nodes()[1]
		down.Stop()
		inv := n.Do("", "version", "--server")
		if inv.Status != cli.StatusDone || !strings.Contains(inv.Stdout.String(), "node  1  a  "+n.Addr+"  v1.2.3\n") ||
			!strings.Contains(inv.Stdout.String(), "node  2  b  "+down.Addr()+"  unreachable\n") {
			t.Errorf("status %d, stdout\n%sstderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
		inv = n.Do("", "version", "--server", "-o", "json")
		if inv.Status != cli.StatusDone || !strings.Contains(inv.Stdout.String(), `"reachable":true,"version":"v1.2.3"`) {
			t.Errorf("status %d, stdout\n%sstderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
	})
}

// If only one of three nodes runs, status prints the state of the cluster, but also
// exits with an error.
func TestStatusNoMajority(t *testing.T) {
	program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
		n.LoseMajority()
		inv := n.Do("", "status")
		if want := "doozer: status: no majority of the nodes is reachable\n"; inv.Status != cli.StatusError || inv.Stderr.String() != want {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
		for _, want := range []string{"1 of 3 reachable", " 2  b     -", " 3  c     -", "connection refused"} {
			if !strings.Contains(inv.Stdout.String(), want) {
				t.Errorf("no %q in\n%s", want, &inv.Stdout)
			}
		}
	})
}

// age matches the age of a node after LoseMajority.
const age = `5\.\ds`

func matches(pattern string, text fmt.Stringer) bool {
	return regexp.MustCompile(pattern).MatchString(text.String())
}

// The age of a local read is printed to stderr, and included in JSON.
func TestLocal(t *testing.T) {
	program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
		rev := n.Write(t, "/d/a", "x")
		n.LoseMajority()
		for _, verb := range [][]string{
			{"get", "/d/a"}, {"stat", "/d/a"}, {"ls", "/d"}, {"find", "/**"}, {"log", "/**"}, {"rev"},
			{"get", "/d/a", "-o", "json"}, {"stat", "/d", "-o", "json"},
		} {
			inv := n.Do("", append(verb, "--local")...)
			if want := fmt.Sprintf(`^local read: node 1, rev %d, age %s\n$`, rev, age); inv.Status != cli.StatusDone || !matches(want, &inv.Stderr) {
				t.Errorf("%v: status %d, stderr %q", verb, inv.Status, &inv.Stderr)
			}
			if want := fmt.Sprintf(`"local":{"node":1,"rev":%d,"age_ms":5\d{3}}`, rev); verb[len(verb)-1] == "json" && !matches(want, &inv.Stdout) {
				t.Errorf("%v: %s", verb, &inv.Stdout)
			}
		}
	})
}

// Values are fetched only if they are printed.
func TestValuesStay(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "x")
		var valued atomic.Bool
		n.Intercept(func(message any) {
			if req, ok := message.(*doozerpb.Request); ok {
				message = req.GetList()
			}
			switch req := message.(type) {
			case *doozerpb.ListRequest:
				if req.GetValues() && !strings.HasPrefix(req.Glob, "/ctl/") { // package client itself lists files below /ctl
					valued.Store(true)
				}
			case *doozerpb.LogRequest:
				valued.Store(!req.NoValues)
			}
		})
		for _, tt := range []struct {
			line string
			want bool
		}{
			{"log /a", false}, {"log /a -o json", false}, {"find /a", false}, {"find -l /a", false}, {"find -l /a -o json", false},
			{"ls -l /", false}, {"find --values /a", true},
		} {
			inv := n.Do("", strings.Fields(tt.line)...)
			got := valued.Swap(false)
			if inv.Status != cli.StatusDone || got != tt.want {
				t.Errorf("%s: status %d, values %v", tt.line, inv.Status, got)
			}
		}
	})
}

func TestTxnFile(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		file := filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(file, []byte("set /a x\n"), 0o666); err != nil {
			t.Fatal(err)
		}
		for i, inv := range []*clitest.Invocation{n.Do("", "txn", file), n.Do("set /b y", "txn", "-")} {
			if want := strconv.Itoa(i+11) + "\n"; inv.Status != cli.StatusDone || inv.Stdout.String() != want {
				t.Errorf("%d: status %d, stdout %q, stderr %q", i, inv.Status, &inv.Stdout, &inv.Stderr)
			}
		}
	})
}

// 'doozer help VERB' prints the same as 'doozer VERB --help'.
func TestHelpVerb(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, verb := range []string{"get", "watch", "help"} {
			a, b := n.Do("", "help", verb), n.Do("", verb, "--help")
			if a.Status != cli.StatusDone || a.Stdout.Len() == 0 || a.Stdout.String() != b.Stdout.String() {
				t.Errorf("%s: status %d, %q and %q", verb, a.Status, &a.Stdout, &b.Stdout)
			}
		}
	})
}

func TestCompletionScripts(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		var stdout, stderr bytes.Buffer
		status := run(t.Context(), []string{"completion", shell}, nil, strings.NewReader(""), &stdout, &stderr)
		if status != cli.StatusDone || !strings.Contains(stdout.String(), "__complete") {
			t.Errorf("%s: status %d, stderr %q", shell, status, &stderr)
		}
	}
}

// Completion offers the entries of the directory that is being typed.
func TestCompletePath(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, path := range []string{"/app/config", "/app/core/x", "/app/other", "/b"} {
			if inv := n.Do("", "set", path, "x"); inv.Status != 0 {
				t.Fatal(inv.Stderr.String())
			}
		}
		tests := []struct{ typed, want string }{
			{"", "/\n:6\n"},
			{"/", "/app/\n/b\n/ctl/\n:4\n"},
			{"/a", "/app/\n:6\n"},
			{"/app/co", "/app/config\n/app/core/\n:4\n"},
			{"/app/config", "/app/config\n:4\n"},
			{"/none/", ":4\n"},
		}
		for _, tt := range tests {
			if got := n.Do("", "__complete", "get", tt.typed); got.Stdout.String() != tt.want {
				t.Errorf("%q completes to %q, want %q", tt.typed, got.Stdout.String(), tt.want)
			}
		}
	})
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

// status works even if no node responds.
func TestStatusUnreachable(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Cluster.Nodes()[0].Crash()
		if inv := n.Do("", "status"); inv.Status != cli.StatusError || !strings.Contains(inv.Stdout.String(), "0 of 1 reachable, NO LEADER") {
			t.Errorf("status %d, stdout %q, stderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
	})
}

// If a node rejects a request, doozer prints one line to stderr and nothing to
// stdout.
func TestRefusals(t *testing.T) {
	tests := []struct {
		err    *doozerpb.Error
		status int
		want   string
	}{
		{&doozerpb.Error{Code: doozerpb.Code_INTERNAL, Message: "a bug"}, cli.StatusError, "; check the result before you retry"},
		{&doozerpb.Error{Code: doozerpb.Code_TOO_LARGE, Message: "over 1 MiB"}, cli.StatusError, "over 1 MiB"},
		{&doozerpb.Error{Code: doozerpb.Code_REV_MISMATCH, Path: "/a"}, cli.StatusCondition, "the condition failed: there is no file"},
	}
	for _, tt := range tests {
		program.OnNode(t, func(t *testing.T, n *clitest.Node) {
			n.Intercept(func(message any) {
				if res, ok := message.(*doozerpb.Response); ok && res.GetSet() != nil {
					res.Result = &doozerpb.Response_Error{Error: tt.err}
				}
			})
			inv := n.Do("", "set", "/a", "x")
			text := inv.Stderr.String()
			if inv.Status != tt.status || !strings.HasPrefix(text, "doozer: set /a: ") || !strings.Contains(text, tt.want) ||
				strings.Count(text, "\n") != 1 || inv.Stdout.Len() > 0 {
				t.Errorf("%v: status %d, stderr %q", tt.err.Code, inv.Status, text)
			}
		})
	}
}

// A read waits for a rev in the future until --timeout expires.
func TestDeadline(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		inv := n.Do("", "get", "/a", "--rev", "1000", "--timeout", "100ms")
		if inv.Status != cli.StatusError || !strings.HasSuffix(inv.Stderr.String(), "; --timeout is 100ms\n") {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// If other clients keep changing the file, touch reports a failed condition.
func TestTouchRaces(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Intercept(func(message any) {
			if req, ok := message.(*doozerpb.Request); ok && (req.GetSet() != nil || req.GetTxn() != nil) {
				if _, err := n.DB.Set(t.Context(), "/a", nil); err != nil {
					t.Error(err)
				}
			}
		})
		inv := n.Do("", "touch", "/a")
		if want := "doozer: touch /a: gave up after 16 attempts, because other clients keep changing the file: revision mismatch\n"; inv.Status != cli.StatusCondition || inv.Stderr.String() != want {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// set does not wait for a value from a terminal.
func TestSetFromTerminal(t *testing.T) {
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, err.Error())
	}
	defer tty.Close()
	var stdout, stderr bytes.Buffer
	status := run(t.Context(), []string{"set", "/a"}, nil, tty, &stdout, &stderr)
	if status != cli.StatusUsage || !strings.HasPrefix(stderr.String(), "doozer: set /a: missing VALUE") {
		t.Errorf("status %d, stderr %q", status, &stderr)
	}
}

func TestIsTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	for name, r := range map[string]io.Reader{"null": null, "buffer": &bytes.Buffer{}} {
		if cli.IsTerminal(r) {
			t.Errorf("%s is a terminal", name)
		}
	}
}

// Input that is too large for the store is rejected before it is sent.
func TestInputBound(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		inv := n.Do(strings.Repeat("x", cli.MaxInput+1), "set", "/a")
		if inv.Status != cli.StatusError || !strings.Contains(inv.Stderr.String(), "8.0 MiB") {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
		if got := n.Do("", "rev"); got.Stdout.String() != "10\n" {
			t.Errorf("rev %q", &got.Stdout)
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
				status := n.Run(t.Context(), append([]string{"-a", n.Addr}, verb...), nil, strings.NewReader(""), clitest.Failing{Err: tt.err}, &stderr)
				if status != tt.status || (stderr.Len() == 0) != (status == cli.StatusDone) {
					t.Errorf("%v, %v: status %d, stderr %q", verb, tt.err, status, &stderr)
				}
			}
		}
		// If diff can't print the differences, its status is not 1.
		n.Do("", "set", "/a", "y")
		var stderr bytes.Buffer
		status := n.Run(t.Context(), []string{"-a", n.Addr, "diff", "/a", "--rev", "11"}, nil, strings.NewReader(""), clitest.Failing{Err: syscall.ENOSPC}, &stderr)
		if status != cli.StatusError || !strings.Contains(stderr.String(), "no space left") {
			t.Errorf("diff: status %d, stderr %q", status, &stderr)
		}
	})
}

// If a write succeeds but its rev can't be printed, the error reports the write.
func TestMadeButNotPrinted(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for i, verb := range [][]string{{"add", "/a", "x"}, {"set", "/a", "y", "-o", "json"}, {"touch", "/a"}, {"del", "/a"}} {
			var stderr bytes.Buffer
			status := n.Run(t.Context(), append([]string{"-a", n.Addr}, verb...), nil, nil, clitest.Failing{Err: syscall.ENOSPC}, &stderr)
			want := fmt.Sprintf("doozer: %s /a: the change was made, at rev %d, but the result can't be printed: no space left on device\n", verb[0], i+11)
			if status != cli.StatusError || stderr.String() != want {
				t.Errorf("%v: status %d, stderr %q, want %q", verb, status, &stderr, want)
			}
		}
	})
}

// TestMain lets the test binary act as doozer, for tests that need a separate
// process.
func TestMain(m *testing.M) {
	if os.Getenv("DOOZER_TEST_MAIN") != "" {
		main()
	}
	status := m.Run()
	programs.Remove()
	os.Exit(status)
}

// self returns a command that runs this program in a separate process.
func self(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), "DOOZER_TEST_MAIN=1")
	return cmd
}

// startSelf starts this program. Read stderr only after the process has exited.
func startSelf(t *testing.T, args ...string) (cmd *exec.Cmd, stdout io.ReadCloser, stderr *bytes.Buffer) {
	t.Helper()
	cmd, stderr = self(args...), &bytes.Buffer{}
	cmd.Stderr = stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd, stdout, stderr
}

// A real process exits silently when the reader of stdout is gone. On an interrupt,
// it exits with status 0.
func TestProcess(t *testing.T) {
	n := program.StartNode(t)
	n.Do("", "set", "/a", "x")
	for _, end := range []string{"close", "interrupt"} {
		cmd, stdout, stderr := startSelf(t, "-a", n.Addr, "watch", "/**", "--from", "11")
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
