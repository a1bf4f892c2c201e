package lock

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/runslot"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/testbed"
)

// runs returns the output of 'run --list' for a name.
func runs(t *testing.T, c *testbed.Cluster, name string) (rows []inspect.RunRow) {
	t.Helper()
	inv := program.Do(c.URI(), "", "run", "--list", name, "-o", "json")
	for l := range strings.Lines(inv.Stdout.String()) {
		var r inspect.RunRow
		if err := json.Unmarshal([]byte(l), &r); err != nil {
			t.Fatalf("%s: %v", l, err)
		}
		rows = append(rows, r)
	}
	return rows
}

// untilRuns waits until --list shows slots 1 and up in these states, and the given
// number of standby machines.
func untilRuns(t *testing.T, c *testbed.Cluster, name string, standby int, states ...string) (slots []inspect.RunRow) {
	t.Helper()
	clitest.Until(c, fmt.Sprintf("%s: %v and %d stand by", name, states, standby), func() (bool, string) {
		rows := runs(t, c, name)
		var got []string
		waiting := 0
		slots = nil
		for _, r := range rows {
			if r.Slot > 0 {
				got = append(got, r.State)
				slots = append(slots, r)
			} else if r.State == "standby" {
				waiting++
			}
		}
		return fmt.Sprint(got) == fmt.Sprint(states) && waiting == standby, fmt.Sprintf("%+v", rows)
	})
	return slots
}

// lastToken returns the token that the most recently started command has logged.
func lastToken(t *testing.T, file string, n int) string {
	t.Helper()
	token := ""
	for _, l := range clitest.AwaitLog(t, file, "begin", n) {
		if rest, ok := strings.CutPrefix(l, "begin "); ok {
			token = rest
		}
	}
	return token
}

// TestRealRun runs three supervisors for two instances. The commands themselves
// detect if two of them run in the same slot. The TTL is so long that a supervisor
// can only take over a slot because the previous processes have exited.
func TestRealRun(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	byPid := map[int]*clitest.Holder{}
	join := func() *clitest.Holder {
		h := clitest.StartHolder(t, c.URI(), file, "", "run", "--count", "2", "--ttl", "10m", "--backoff", "10ms", "--max-backoff", "20ms", "x")
		byPid[h.Cmd.Process.Pid] = h
		return h
	}
	for range 3 {
		join()
	}
	one, two := file+"-1", file+"-2"
	clitest.AwaitLog(t, one, "begin", 1)
	clitest.AwaitLog(t, two, "begin", 1)
	slots := untilRuns(t, c, "x", 1, runslot.Running, runslot.Running)

	// A machine dies. The standby takes over its slot, with a larger token.
	before := lastToken(t, one, 1)
	victim := byPid[slots[0].Supervisor]
	victim.Signal(syscall.SIGKILL)
	after := lastToken(t, one, 2)
	if len(before) > len(after) || len(before) == len(after) && before >= after {
		t.Errorf("token %s after %s", after, before)
	}
	slots = untilRuns(t, c, "x", 0, runslot.Running, runslot.Running)

	// A command exits. It is restarted in the same slot, with the same token.
	before = lastToken(t, two, 1)
	if err := syscall.Kill(slots[1].Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if after := lastToken(t, two, 2); after != before {
		t.Errorf("restarted: token %s, before %s", after, before)
	}
	clitest.Until(c, "slot 2 was started again", func() (bool, string) {
		slots = untilRuns(t, c, "x", 0, runslot.Running, runslot.Running)
		r := slots[1]
		return r.Restarts == 1 && r.LastExit != nil && *r.LastExit == 137, fmt.Sprintf("%+v", r)
	})

	// A guard dies, and the command with it. The supervisor starts both again.
	guard := childOf(t, slots[1].Supervisor)
	syscall.Kill(guard, syscall.SIGKILL)
	clitest.AwaitLog(t, two, "begin", 3)
	slots = untilRuns(t, c, "x", 0, runslot.Running, runslot.Running)

	// A supervisor is stopped. Its command exits on SIGTERM, and the slot is free
	// immediately.
	leaver := byPid[slots[0].Supervisor]
	leaver.Signal(syscall.SIGTERM)
	if status := leaver.Status(t); status != 0 {
		t.Errorf("stopped: status %d, stderr %s", status, &leaver.Stderr)
	}
	clitest.AwaitLog(t, one, "term", 1)
	slots = untilRuns(t, c, "x", 0, runslot.Free, runslot.Running)
	if r := slots[0]; r.LastExit == nil || *r.LastExit != 7 {
		t.Errorf("stopped: last exit %v", r.LastExit)
	}
	join()
	clitest.AwaitLog(t, one, "begin", 3)
	untilRuns(t, c, "x", 0, runslot.Running, runslot.Running)
	recounted(t, c, file, byPid)
}

// recounted changes the number of instances from two to three, one supervisor at a
// time.
func recounted(t *testing.T, c *testbed.Cluster, file string, byPid map[int]*clitest.Holder) {
	t.Helper()
	other := func(args ...string) *clitest.Holder {
		return clitest.StartHolder(t, c.URI(), file, "", append([]string{"run", "--count", "3", "--ttl", "10m"}, args...)...)
	}
	refused := other("x")
	if status := refused.Status(t); status != cli.StatusUsage || !strings.Contains(refused.Stderr.String(), "already running with --count 2") {
		t.Errorf("different count: status %d, stderr %s", status, &refused.Stderr)
	}
	if inv := program.Do(c.URI(), "", "run", "--recount", "--count", "3", "x"); inv.Status != 0 {
		t.Fatalf("recount: %s", &inv.Stderr)
	}
	all := []*clitest.Holder{other("x")}
	clitest.AwaitLog(t, file+"-3", "begin", 1)
	for _, r := range untilRuns(t, c, "x", 0, runslot.Running, runslot.Running, runslot.Running)[:2] {
		h := byPid[r.Supervisor]
		h.Signal(syscall.SIGINT)
		if status := h.Status(t); status != 0 {
			t.Errorf("interrupted: status %d, stderr %s", status, &h.Stderr)
		}
		all = append(all, other("x"))
		untilRuns(t, c, "x", 0, runslot.Running, runslot.Running, runslot.Running)
	}
	for _, h := range all {
		h.Signal(syscall.SIGTERM)
	}
	for _, h := range all {
		if status := h.Status(t); status != 0 {
			t.Errorf("stopped: status %d, stderr %s", status, &h.Stderr)
		}
	}
	untilRuns(t, c, "x", 0, runslot.Free, runslot.Free, runslot.Free)
}

// TestRealRunCut partitions a supervisor. It must stop its command before another
// supervisor starts one, stand by during the partition, and then rejoin. The
// commands ignore SIGTERM.
func TestRealRunCut(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	c := clitest.StartReal(t, 1, "--advertise", r.lis.Addr().String())
	r.mu.Lock()
	r.target = c.Node("a").Addr()
	r.mu.Unlock()
	file := filepath.Join(t.TempDir(), "file")
	args := []string{"run", "--count", "1", "--ttl", lockTTL.String(), "--grace", "1s", "--timeout", "5s", "x"}
	first := clitest.StartHolder(t, r.lis.Addr().String(), file, "deaf", args...)
	clitest.AwaitLog(t, file+"-1", "begin", 1, first)
	second := clitest.StartHolder(t, c.URI(), file, "deaf", args...)
	untilRuns(t, c, "x", 1, runslot.Running)
	r.set(false)
	clitest.AwaitLog(t, file+"-1", "begin", 2, first, second)
	r.set(true)
	untilRuns(t, c, "x", 1, runslot.Running)
	second.Signal(syscall.SIGTERM)
	if status := second.Status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &second.Stderr)
	}
	clitest.AwaitLog(t, file+"-1", "begin", 3, first)
	first.Signal(syscall.SIGTERM)
	if status := first.Status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &first.Stderr)
	}
}

// TestRealRunErrors checks that run exits on errors in the command line, but not if
// the store is unreachable.
func TestRealRunErrors(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	leader := clitest.StartHolder(t, c.URI(), file, "", "elect", "y")
	clitest.AwaitLog(t, file, "begin", 1)
	taken := clitest.StartHolder(t, c.URI(), file, "", "run", "-n", "1", "y")
	if status := taken.Status(t); status != cli.StatusUsage || !strings.Contains(taken.Stderr.String(), "name is taken") {
		t.Errorf("name of an election: status %d, stderr %s", status, &taken.Stderr)
	}
	leader.Signal(syscall.SIGTERM)
	leader.Status(t)

	// stderr goes to a file, so that it can be read while the process runs.
	text, err := os.Create(file + ".stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer text.Close()
	clitest.Pause(c)
	cmd := clitest.Command(t, "-a", c.URI(), "--timeout", "2s", "run", "-n", "1", "z", "--", "sleep", "1000")
	cmd.Stderr = text
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	saying := func(what string) {
		clitest.Until(c, "stderr contains "+what, func() (bool, string) {
			said, _ := os.ReadFile(text.Name())
			return strings.Contains(string(said), what), string(said)
		})
	}
	saying("retrying in")
	c.Node("a").Resume()
	saying("slot 1: started")
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	saying("stopped")
}

// TestRealRunLeftBehind checks that processes that a command left behind are dead
// when the command restarts, even if they are in a separate session.
func TestRealRunLeftBehind(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	h := clitest.StartHolder(t, c.URI(), file, "fork", "run", "-n", "1", "--ttl", "10m", "--backoff", "10ms", "--max-backoff", "20ms", "x")
	for i := range 3 {
		clitest.AwaitLog(t, file+"-1", "begin", i+1)
		clitest.Until(c, "it runs again", func() (bool, string) {
			r := untilRuns(t, c, "x", 0, runslot.Running)[0]
			if r.Restarts != i {
				return false, fmt.Sprintf("%+v", r)
			}
			return syscall.Kill(r.Pid, syscall.SIGKILL) == nil, ""
		})
	}
	clitest.AwaitLog(t, file+"-1", "begin", 4)
	h.Signal(syscall.SIGTERM)
	if status := h.Status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &h.Stderr)
	}
}
