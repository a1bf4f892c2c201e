package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/hold"
)

// runs returns the output of 'run --list' for a name.
func runs(t *testing.T, c *cluster.Cluster, name string) (rows []hold.RunJSON) {
	t.Helper()
	inv := doozerAt(c.URI(), "", "run", "--list", name, "-o", "json")
	for l := range strings.Lines(inv.Stdout.String()) {
		var r hold.RunJSON
		if err := json.Unmarshal([]byte(l), &r); err != nil {
			t.Fatalf("%s: %v", l, err)
		}
		rows = append(rows, r)
	}
	return rows
}

// untilRuns waits until --list shows slots 1 and up in these states, and the given
// number of standby machines.
func untilRuns(t *testing.T, c *cluster.Cluster, name string, standby int, states ...string) (slots []hold.RunJSON) {
	t.Helper()
	until(c, fmt.Sprintf("%s: %v and %d stand by", name, states, standby), func() (bool, string) {
		rows := runs(t, c, name)
		var got []string
		waiting := 0
		slots = nil
		for _, r := range rows {
			if r.Slot > 0 {
				got, slots = append(got, r.State), append(slots, r)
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
	for _, l := range awaitLog(t, file, "begin", n) {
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
	c := startReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	byPid := map[int]*holder{}
	join := func() *holder {
		h := startHolder(t, c.URI(), file, "", "run", "--count", "2", "--ttl", "10m", "--backoff", "10ms", "--max-backoff", "20ms", "x")
		byPid[h.cmd.Process.Pid] = h
		return h
	}
	for range 3 {
		join()
	}
	one, two := file+"-1", file+"-2"
	awaitLog(t, one, "begin", 1)
	awaitLog(t, two, "begin", 1)
	slots := untilRuns(t, c, "x", 1, hold.SlotRunning, hold.SlotRunning)

	// A machine dies. The standby takes over its slot, with a larger token.
	before := lastToken(t, one, 1)
	victim := byPid[slots[0].Supervisor]
	victim.signal(syscall.SIGKILL)
	after := lastToken(t, one, 2)
	if len(before) > len(after) || len(before) == len(after) && before >= after {
		t.Errorf("token %s after %s", after, before)
	}
	slots = untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning)

	// A command exits. It is restarted in the same slot, with the same token.
	before = lastToken(t, two, 1)
	if err := syscall.Kill(slots[1].Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if after := lastToken(t, two, 2); after != before {
		t.Errorf("restarted: token %s, before %s", after, before)
	}
	until(c, "slot 2 was started again", func() (bool, string) {
		slots = untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning)
		r := slots[1]
		return r.Restarts == 1 && r.LastExit != nil && *r.LastExit == 137, fmt.Sprintf("%+v", r)
	})

	// A guard dies, and the command with it. The supervisor starts both again.
	guard := childOf(t, slots[1].Supervisor)
	syscall.Kill(guard, syscall.SIGKILL)
	awaitLog(t, two, "begin", 3)
	slots = untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning)

	// A supervisor is stopped. Its command exits on SIGTERM, and the slot is free
	// immediately.
	leaver := byPid[slots[0].Supervisor]
	leaver.signal(syscall.SIGTERM)
	if status := leaver.status(t); status != 0 {
		t.Errorf("stopped: status %d, stderr %s", status, &leaver.stderr)
	}
	awaitLog(t, one, "term", 1)
	slots = untilRuns(t, c, "x", 0, hold.SlotFree, hold.SlotRunning)
	if r := slots[0]; r.LastExit == nil || *r.LastExit != 7 {
		t.Errorf("stopped: last exit %v", r.LastExit)
	}
	join()
	awaitLog(t, one, "begin", 3)
	untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning)
	recounted(t, c, file, byPid)
}

// recounted changes the number of instances from two to three, one supervisor at a
// time.
func recounted(t *testing.T, c *cluster.Cluster, file string, byPid map[int]*holder) {
	t.Helper()
	other := func(args ...string) *holder {
		return startHolder(t, c.URI(), file, "", append([]string{"run", "--count", "3", "--ttl", "10m"}, args...)...)
	}
	refused := other("x")
	if status := refused.status(t); status != cli.StatusUsage || !strings.Contains(refused.stderr.String(), "already running with --count 2") {
		t.Errorf("different count: status %d, stderr %s", status, &refused.stderr)
	}
	if inv := doozerAt(c.URI(), "", "run", "--recount", "--count", "3", "x"); inv.Status != 0 {
		t.Fatalf("recount: %s", &inv.Stderr)
	}
	all := []*holder{other("x")}
	awaitLog(t, file+"-3", "begin", 1)
	for _, r := range untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning, hold.SlotRunning)[:2] {
		h := byPid[r.Supervisor]
		h.signal(syscall.SIGINT)
		if status := h.status(t); status != 0 {
			t.Errorf("interrupted: status %d, stderr %s", status, &h.stderr)
		}
		all = append(all, other("x"))
		untilRuns(t, c, "x", 0, hold.SlotRunning, hold.SlotRunning, hold.SlotRunning)
	}
	for _, h := range all {
		h.signal(syscall.SIGTERM)
	}
	for _, h := range all {
		if status := h.status(t); status != 0 {
			t.Errorf("stopped: status %d, stderr %s", status, &h.stderr)
		}
	}
	untilRuns(t, c, "x", 0, hold.SlotFree, hold.SlotFree, hold.SlotFree)
}

// TestRealRunCut partitions a supervisor. It must stop its command before another
// supervisor starts one, stand by during the partition, and then rejoin. The
// commands ignore SIGTERM.
func TestRealRunCut(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	c := startReal(t, 1, "--advertise", r.lis.Addr().String())
	r.mu.Lock()
	r.target = c.Node("a").Addr()
	r.mu.Unlock()
	file := filepath.Join(t.TempDir(), "file")
	args := []string{"run", "--count", "1", "--ttl", lockTTL.String(), "--grace", "1s", "--timeout", "5s", "x"}
	first := startHolder(t, r.lis.Addr().String(), file, "deaf", args...)
	awaitLog(t, file+"-1", "begin", 1, first)
	second := startHolder(t, c.URI(), file, "deaf", args...)
	untilRuns(t, c, "x", 1, hold.SlotRunning)
	r.set(false)
	awaitLog(t, file+"-1", "begin", 2, first, second)
	r.set(true)
	untilRuns(t, c, "x", 1, hold.SlotRunning)
	second.signal(syscall.SIGTERM)
	if status := second.status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &second.stderr)
	}
	awaitLog(t, file+"-1", "begin", 3, first)
	first.signal(syscall.SIGTERM)
	if status := first.status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &first.stderr)
	}
}

// TestRealRunErrors checks that run exits on errors in the command line, but not if
// the store is unreachable.
func TestRealRunErrors(t *testing.T) {
	t.Parallel()
	c := startReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	leader := startHolder(t, c.URI(), file, "", "elect", "y")
	awaitLog(t, file, "begin", 1)
	taken := startHolder(t, c.URI(), file, "", "run", "-n", "1", "y")
	if status := taken.status(t); status != cli.StatusUsage || !strings.Contains(taken.stderr.String(), "name is taken") {
		t.Errorf("name of an election: status %d, stderr %s", status, &taken.stderr)
	}
	leader.signal(syscall.SIGTERM)
	leader.status(t)

	// stderr goes to a file, so that it can be read while the process runs.
	text, err := os.Create(file + ".stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer text.Close()
	pause(c)
	cmd := self("-a", c.URI(), "--timeout", "2s", "run", "-n", "1", "z", "--", "sleep", "1000")
	cmd.Stderr = text
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	saying := func(what string) {
		until(c, "stderr contains "+what, func() (bool, string) {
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
	c := startReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	h := startHolder(t, c.URI(), file, "fork", "run", "-n", "1", "--ttl", "10m", "--backoff", "10ms", "--max-backoff", "20ms", "x")
	for i := range 3 {
		awaitLog(t, file+"-1", "begin", i+1)
		until(c, "it runs again", func() (bool, string) {
			r := untilRuns(t, c, "x", 0, hold.SlotRunning)[0]
			if r.Restarts != i {
				return false, fmt.Sprintf("%+v", r)
			}
			return syscall.Kill(r.Pid, syscall.SIGKILL) == nil, ""
		})
	}
	awaitLog(t, file+"-1", "begin", 4)
	h.signal(syscall.SIGTERM)
	if status := h.status(t); status != 0 {
		t.Errorf("status %d, stderr %s", status, &h.stderr)
	}
}
