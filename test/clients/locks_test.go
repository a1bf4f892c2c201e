package clients_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// These tests run the examples that hold a lock through 'doozer lock'.

// lockCode returns the first block of code on a page that is in the given language.
func lockCode(t *testing.T, page, language string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, code, _ := strings.Cut(string(text), "\n```"+language+"\n")
	code, _, ok := strings.Cut(code, "\n```\n")
	if !ok {
		t.Fatalf("%s has no %s code", page, language)
	}
	return code + "\n"
}

// python is a directory with the Python code of the page, in which scripts run.
type python struct {
	t   *testing.T
	dir string
}

func newPython(t *testing.T) *python {
	t.Helper()
	need.NoRace(t, "its programs run in other processes")
	need.Program(t, "python3")
	p := &python{t, t.TempDir()}
	if err := os.WriteFile(filepath.Join(p.dir, "locks.py"), []byte(lockCode(t, "examples/lock-helper/README.md", "python")), 0o644); err != nil {
		t.Fatal(err)
	}
	return p
}

// start starts a script. It writes the events of the test to the file "events", one
// on each line.
func (p *python) start(script string) *testbed.Process {
	p.t.Helper()
	script = `import os, subprocess, time
from pathlib import Path
from locks import lock

def event(word):
    with open("events", "a") as f: f.write(f"{word}\n")

def await_event(word):
    while word not in Path("events").read_text().split(): time.sleep(0.01)

` + script
	proc, err := testbed.StartProcess(filepath.Join(p.dir, "log"), "sh", "-c", `cd "$1" && exec python3 -c "$2"`, "sh", p.dir, script)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(proc.Kill)
	return proc
}

// events returns the events so far.
func (p *python) events() []string {
	text, _ := os.ReadFile(filepath.Join(p.dir, "events")) // missing before the first event
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// await waits until the events begin with want.
func (p *python) await(want ...string) {
	p.t.Helper()
	p.awaitThat(strings.Join(want, ", "), func(events []string) bool {
		return len(events) >= len(want) && slices.Equal(events[:len(want)], want)
	})
}

// awaitThat waits until the events match a condition, and returns them.
func (p *python) awaitThat(what string, match func(events []string) bool) (events []string) {
	p.t.Helper()
	testbed.Eventually(p.t, testbed.RecoverLimit, what, func() (bool, string) {
		events = p.events()
		return match(events), strings.Join(events, ", ") + "\n" + testbed.Tail(filepath.Join(p.dir, "log"), 20)
	})
	return events
}

// TestPythonCounts checks that the lock excludes other programs, and that its tokens
// rise: two programs increment a number in a file, and no increment is lost.
func TestPythonCounts(t *testing.T) {
	start(t, testbed.Options{Nodes: 1})
	p := newPython(t)
	const programs, times = 2, 15
	for range programs {
		p.start(`
for _ in range(` + strconv.Itoa(times) + `):
    with lock("count") as count:
        assert count.held()
        n = int(Path("n").read_text()) if Path("n").exists() else 0
        event(count.token)
        Path("n").write_text(str(n + 1))
event("done")
`)
	}
	events := p.awaitThat("the programs are done", func(events []string) bool { return len(events) == programs*(times+1) })
	events = slices.DeleteFunc(events, func(e string) bool { return e == "done" })
	if n, err := os.ReadFile(filepath.Join(p.dir, "n")); string(n) != strconv.Itoa(programs*times) {
		t.Errorf("the programs counted to %s, %v; want %d", n, err, programs*times)
	}
	last := 0
	for _, e := range events {
		token, err := strconv.Atoi(e)
		if err != nil || token <= last {
			t.Errorf("token %q after %d, %v", e, last, err)
		}
		last = token
	}
}

// TestPythonKilled checks that the next program gets the lock as soon as the holder
// is killed, and not after the TTL.
func TestPythonKilled(t *testing.T) {
	start(t, testbed.Options{Nodes: 1})
	p := newPython(t)
	script := func(name string) string {
		return `
with lock("x", "--ttl", "5m"):
    event("` + name + `")
    time.sleep(600)
`
	}
	first := p.start(script("first"))
	p.await("first")
	p.start(script("second"))
	awaitWaiters(t, 1)
	killed := time.Now()
	if err := first.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await("first", "second")
	t.Logf("the second program held the lock %v after the first was killed", time.Since(killed))
}

// TestPythonLosesLock checks that a holder that can't reach the store is notified
// before another program holds the lock, even if it does not react, and that its with
// block then fails.
func TestPythonLosesLock(t *testing.T) {
	c := start(t, testbed.Options{Nodes: 1})
	p := newPython(t)
	p.start(`
try:
    with lock("x", "--ttl", "3s", "--timeout", "1s") as x:
        event("held")
        while x.held(): time.sleep(0.01)
        event("lost")
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        event("expired")
        await_event("next")
except subprocess.CalledProcessError as e:
    event(e.returncode)
`)
	p.await("held")
	p.start(`
with lock("x", "--ttl", "3s"):
    event("next")
    await_event("76")
`)
	awaitWaiters(t, 1)
	n := c.Nodes()[0]
	n.Pause()
	p.await("held", "lost", "expired")
	n.Resume()
	p.await("held", "lost", "expired", "next", "76")
}

// TestPythonGivesUp checks the errors of a lock that was not acquired, and that an
// interrupted program leaves the queue.
func TestPythonGivesUp(t *testing.T) {
	start(t, testbed.Options{Nodes: 1})
	p := newPython(t)
	p.start(`
with lock("x"):
    try:
        with lock("x", "--wait", "0"): event("two holders")
    except subprocess.CalledProcessError as e:
        event(e.returncode)
    await_event("interrupted")
event("released")
`)
	p.await("75")
	waiting := p.start(`
try:
    with lock("x"): event("two holders")
except KeyboardInterrupt:
    event("interrupted")
`)
	awaitWaiters(t, 1)
	if err := waiting.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	p.await("75", "interrupted", "released")
	awaitWaiters(t, 0)
}

// awaitWaiters waits until n programs wait for locks.
func awaitWaiters(t *testing.T, n int) {
	t.Helper()
	testbed.Eventually(t, testbed.RecoverLimit, strconv.Itoa(n)+" waiting programs", func() (bool, string) {
		out, _ := exec.Command("doozer", "locks").CombinedOutput()
		return strings.Count(string(out), " waiting ") == n, string(out)
	})
}

// TestShellScript checks the first line of a script that runs under a lock.
func TestShellScript(t *testing.T) {
	need.NoRace(t, "its programs run in other processes")
	start(t, testbed.Options{Nodes: 1})
	script := filepath.Join(t.TempDir(), "script")
	code := lockCode(t, "docs/locks.md", "sh") + `doozer lock --wait 0 nightly -- true 2>/dev/null; echo "$? $# $2"` + "\n"
	if err := os.WriteFile(script, []byte(code), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("sh", script, "a", "b c").Output(); string(out) != "75 2 b c\n" || err != nil {
		t.Errorf("the script printed %q, %v; want that it holds the lock and has its arguments", out, err)
	}
}
