package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/cli"
	"github.com/doozer-store/doozer/cmd/doozer/clitest"
	"github.com/doozer-store/doozer/test/loopback"
	"github.com/doozer-store/doozer/test/need"
)

// The tests in real_*_test.go run the verbs against real doozerd processes, and use
// only what users can see. They are never skipped: if doozerd can't be built, they
// fail.

const (
	// readyLimit is the time within which a cluster must accept writes.
	readyLimit = clitest.Patience
	// late is the maximum delay of a verb after its --timeout on a busy machine.
	// TestNoMajority checks the exact time.
	late = 30 * time.Second
)

// buildServer builds doozerd for the tests of real programs, and returns its path.
// It builds the program only once.
func buildServer(t *testing.T) string {
	t.Helper()
	need.Tier(t, need.All)
	need.NoRace(t, "most of its code runs in other processes")
	bin, err := serverBinary()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// serverBinary is the doozerd that DOOZER_TEST_BIN names or, if that is not set, a
// new build.
var serverBinary = sync.OnceValues(func() (string, error) {
	if bin := os.Getenv("DOOZER_TEST_BIN"); bin != "" {
		return bin, nil
	}
	if err := os.MkdirAll(serverDir(), 0o755); err != nil {
		return "", err
	}
	bin := filepath.Join(serverDir(), "doozerd")
	out, err := exec.Command("go", "build", "-o", bin, "github.com/doozer-store/doozer/cmd/doozerd").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("go build doozerd: %w\n%s", err, out)
	}
	return bin, nil
})

func serverDir() string {
	return filepath.Join(os.TempDir(), "doozer-cli-"+strconv.Itoa(os.Getpid()))
}

// removeServer deletes the files of serverBinary.
func removeServer() { os.RemoveAll(serverDir()) }

// realNode is a doozerd process with the settings that are needed to restart it.
type realNode struct {
	name, addr, peer string
	log              string
	args             []string
	cmd              *exec.Cmd
}

// realCluster is a cluster of realNodes.
type realCluster struct {
	t     *testing.T
	nodes []*realNode
}

// startReal starts n nodes with additional flags. It waits until they accept writes
// and all of them are ready.
func startReal(t *testing.T, n int, flags ...string) *realCluster {
	t.Helper()
	bin := buildServer(t)
	c := &realCluster{t: t}
	var members []string
	for i := range n {
		node := &realNode{name: string(rune('a' + i)), addr: loopback.Addr(t), peer: loopback.Addr(t)}
		c.nodes = append(c.nodes, node)
		members = append(members, node.name+"="+node.peer)
	}
	dir := t.TempDir()
	t.Cleanup(c.close)
	for _, node := range c.nodes {
		node.log = filepath.Join(dir, node.name+".log")
		node.args = append([]string{bin, "--name", node.name, "--data-dir", filepath.Join(dir, node.name),
			"--listen", node.addr, "--web", "false", "--cluster", strings.Join(members, ",")}, flags...)
		node.start(t)
	}
	c.waitReady()
	return c
}

func (n *realNode) start(t *testing.T) {
	t.Helper()
	out, err := os.OpenFile(n.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n.cmd = exec.Command(n.args[0], n.args[1:]...)
	n.cmd.Stdout, n.cmd.Stderr = out, out
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
}

// signal sends a signal. After SIGKILL it waits until the process has exited, and
// after SIGSTOP until the process is suspended. Until then, the process still
// responds.
func (n *realNode) signal(s syscall.Signal) {
	n.cmd.Process.Signal(s)
	switch s {
	case syscall.SIGKILL:
		n.cmd.Wait()
	case syscall.SIGSTOP:
		var status syscall.WaitStatus
		for {
			if _, err := syscall.Wait4(n.cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != syscall.EINTR {
				return
			}
		}
	}
}

// target returns the addresses of all nodes.
func (c *realCluster) target() string {
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.addr)
	}
	return strings.Join(addrs, ",")
}

// waitReady waits until every node is ready.
func (c *realCluster) waitReady() {
	c.t.Helper()
	c.until("the cluster is ready", func() (bool, string) {
		inv := doozerAt(c.target(), "", "status")
		text := inv.Stdout.String()
		all := fmt.Sprintf("%d of %[1]d reachable, leader", len(c.nodes))
		return inv.Status == cli.StatusDone && strings.Contains(text, all) && !strings.Contains(text, "not ready"), text
	})
}

// until calls ok repeatedly until it returns true. On a timeout, it fails with the
// last text that ok returned.
func (c *realCluster) until(what string, ok func() (bool, string)) {
	c.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(readyLimit)
	for {
		done, saw := ok()
		if done {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			c.t.Fatalf("%s: not within %v: %s", what, readyLimit, saw)
		}
	}
}

// leader returns the current leader.
func (c *realCluster) leader() *realNode {
	c.t.Helper()
	var found *realNode
	c.until("there is a leader", func() (bool, string) {
		inv := doozerAt(c.target(), "", "status")
		for _, n := range c.nodes {
			if strings.Contains(inv.Stdout.String(), "leader "+n.name+" (") {
				found = n
			}
		}
		return found != nil, inv.Stdout.String()
	})
	return found
}

func (c *realCluster) others(than *realNode) (list []*realNode) {
	for _, n := range c.nodes {
		if n != than {
			list = append(list, n)
		}
	}
	return list
}

// close stops the processes. If the test has failed, it logs their output.
func (c *realCluster) close() {
	for _, n := range c.nodes {
		if n.cmd == nil {
			continue
		}
		n.signal(syscall.SIGKILL)
		if text, err := os.ReadFile(n.log); c.t.Failed() && err == nil {
			c.t.Logf("node %s:\n%s", n.name, text[max(0, len(text)-4000):])
		}
	}
}
