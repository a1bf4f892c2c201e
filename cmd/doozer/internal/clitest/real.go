package clitest

import (
	"bytes"
	"flag"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/runner"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// Main runs the tests of a package whose verbs start commands, or that starts real
// programs. It lets the test binary act as the guard of a command, and as the command
// of a Holder.
func Main(m *testing.M) {
	if runner.IsGuard(os.Args) {
		os.Exit(runner.RunGuard(os.Args))
	}
	if path := os.Getenv("DOOZER_TEST_CHILD"); path != "" {
		os.Exit(lockChild(path, os.Getenv("DOOZER_TEST_HOW")))
	}
	// Tests with real processes mostly wait for TTLs, so two processors can run four.
	// -parallel overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	status := m.Run()
	programs.Remove()
	os.Exit(status)
}

// Command returns a command that runs the real doozer, and puts the test into the
// second tier.
func Command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	return exec.Command(programs.Doozer(t), args...)
}

// StartCommand starts cmd. Read stderr only after the process has exited.
func StartCommand(t *testing.T, cmd *exec.Cmd) (stdout io.ReadCloser, stderr *bytes.Buffer) {
	t.Helper()
	stderr = &bytes.Buffer{}
	cmd.Stderr = stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return stdout, stderr
}

// TimeoutSlack is the maximum delay of a verb after its --timeout on a busy machine.
const TimeoutSlack = 30 * time.Second

// Server returns the path of doozerd, and puts the test into the second tier.
func Server(t *testing.T) string {
	t.Helper()
	need.NoRace(t, "most of its code runs in other processes")
	return programs.Doozerd(t)
}

// StartReal starts n nodes with additional flags, and waits until they are ready.
func StartReal(t *testing.T, n int, flags ...string) *testbed.Cluster {
	t.Helper()
	return testbed.Start(t, testbed.Options{Binary: Server(t), Nodes: n, Args: flags})
}

// StartKeyed starts n nodes with keys. It returns the cluster and the admin's key.
func StartKeyed(t *testing.T, n int) (*testbed.Cluster, string) {
	t.Helper()
	c := testbed.Start(t, testbed.Options{Binary: Server(t), Nodes: n, Keys: true})
	return c, c.KeyFile()
}

// Until is testbed.Eventually with a limit that only a hang exceeds.
func Until(c *testbed.Cluster, what string, ok func() (bool, string)) {
	c.TB().Helper()
	testbed.Eventually(c.TB(), Patience, what, ok)
}

// Pause suspends the only node, and waits until it no longer responds.
func Pause(c *testbed.Cluster) {
	c.Node("a").Pause()
	Until(c, "the node is silent", func() (bool, string) {
		code, body := c.Node("a").Web("/healthz")
		return code == 0, body
	})
}

// KillAll kills all nodes.
func KillAll(c *testbed.Cluster) {
	for _, n := range c.Nodes() {
		n.Kill()
	}
}

// StartOn moves dir to the place of a stopped node's data, and starts the node.
func StartOn(t *testing.T, n *testbed.Node, dir string) {
	t.Helper()
	n.Wipe()
	if err := os.Rename(dir, n.DataDir()); err != nil {
		t.Fatal(err)
	}
	n.Restart()
}

// Doozerd runs a command of doozerd that exits, and returns its output.
func Doozerd(t *testing.T, status int, args ...string) string {
	t.Helper()
	bin := Server(t)
	cmd := exec.Command(bin, args...)
	out, _ := cmd.CombinedOutput() // the exit status is checked below
	if got := cmd.ProcessState.ExitCode(); got != status {
		t.Fatalf("doozerd %q: status %d, want %d:\n%s", args, got, status, out)
	}
	return string(out)
}

// AwaitMembers waits until the output of 'doozer cluster' matches want.
func (p Program) AwaitMembers(c *testbed.Cluster, want string) {
	c.TB().Helper()
	re := regexp.MustCompile(`(?s:` + want + `)`)
	Until(c, "the members are "+want, func() (bool, string) {
		inv := p.Do(c.URI(), "", "cluster")
		return inv.Status == cli.StatusDone && re.MatchString(inv.Stdout.String()), inv.Stdout.String() + inv.Stderr.String()
	})
}
