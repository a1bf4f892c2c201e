package recipes

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// environApp reads a variable at its start, and fails unless that is a number.
const environApp = `import os

workers = int(os.environ["WORKERS"])

def app(environ, start_response):
    start_response("200 OK", [])
    return [b"workers=%d" % workers]
`

// openExec prepares the section about exec, up to the key. It returns the two remaining commands,
// which start an instance and wait for all turns.
func openExec(t *testing.T) (s *stage, r recipe, instance, wait string) {
	need.Tier(t, need.Long)
	s = newStageFor(t, "config.md", testbed.Options{Nodes: 1, Keys: true})
	s.setup += fmt.Sprintf("export DOOZER_URI=%q\n", s.cluster.KeyFile())
	s.write("app.py", environApp)
	s.write("bin/gunicorn", "#!/bin/sh\nexec /usr/bin/python3 -m gunicorn \"$@\"\n")
	r = s.open("Settings as environment variables")
	s.run(r.commands[0])
	s.run(r.commands[1])
	return s, r, r.commands[2], r.commands[3]
}

// Of three servers, two always serve: through a good value, a bad one, an outage and the undo.
func TestExecFleet(t *testing.T) {
	s, _, instance, wait := openExec(t)
	var urls []string
	for range 3 {
		addr := loopback.Addr(t)
		urls = append(urls, "http://"+addr)
		s.start(instance + " --bind " + addr)
	}
	answers := func() (text string) {
		for _, url := range urls {
			_, value, _ := strings.Cut(strings.TrimSuffix(get(url), "<nil>"), "200 OK workers=")
			text += "[" + value + "]"
		}
		return text
	}
	s.until("[4][4][4]", answers)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	done := make(chan struct{})
	defer close(done)
	watcher.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
			}
			if got := answers(); strings.Count(got, "[]") > 1 {
				t.Errorf("fewer than two instances serve: %s", got)
			}
		}
	})
	starts := func() int {
		return strings.Count(s.run("cat log1 log2 log3"), "Starting gunicorn")
	}
	expect := func(when, want string, wantStarts int) {
		t.Helper()
		if got, n := answers(), starts(); got != want || n != wantStarts {
			t.Fatalf("%s: %s after %d starts, want %s after %d", when, got, n, want, wantStarts)
		}
	}

	s.run("doozer set /app/env/WORKERS 5; " + wait)
	expect("after a good value", "[5][5][5]", 6)

	bad := strings.TrimSpace(s.run("doozer set /app/env/WORKERS five"))
	locks := func() string { return s.run("doozer locks") }
	s.until("stopped here: gunicorn has failed after changes of WORKERS", locks)
	s.until("[5][5][5]", answers)
	impatient := strings.Replace(wait, "10m", "1s", 1)
	s.run(impatient + "; test $? = 75")

	s.node.Kill()
	time.Sleep(session.DefaultTTL) // the length of the outage, in which an ordinary lock is lost
	s.node.Restart()
	s.run(strings.Replace(wait, "10m", "20s", 1) + "; test $? = 75")
	expect("after a bad value and an outage", "[5][5][5]", 8)

	s.run("doozer undo " + bad + "; " + wait)
	expect("after the undo", "[5][5][5]", 8)
}

// The entry point for a container runs as process 1. It collects orphans, and ends at SIGTERM.
func TestExecEntryPoint(t *testing.T) {
	s, r, _, _ := openExec(t)
	need.Program(t, "unshare")
	var words []string
	for line := range strings.Lines(r.files["Containerfile"]) {
		if instruction, list, _ := strings.Cut(line, " "); instruction == "ENTRYPOINT" || instruction == "CMD" {
			var part []string
			if err := json.Unmarshal([]byte(list), &part); err != nil {
				t.Fatal(err)
			}
			words = append(words, part...)
		}
	}
	addr := loopback.Addr(t)
	// The shell leaves a child to process 1, as a health check does.
	s.write("entry", "#!/bin/sh\n(until [ -e leave ]; do sleep 0.1; done) &\nexec "+strings.Join(words, " ")+" --bind "+addr+"\n")
	box := exec.Command("bash", "-c", s.setup+"DOOZER_URI=app.key exec unshare --map-root-user --pid --mount-proc --kill-child ./entry")
	box.Stderr = t.Output()
	if err := box.Start(); err != nil {
		t.Fatal(err)
	}
	defer box.Process.Kill()
	answer := func() string { return get("http://" + addr) }
	s.until("workers=4", answer)
	s.run("doozer set /app/env/WORKERS 5")
	s.until("workers=5", answer)

	first := strings.TrimSpace(s.run(fmt.Sprintf("cat /proc/%d/task/*/children", box.Process.Pid)))
	children := func() string { return s.run("cat /proc/" + first + "/task/*/children 2>&- | wc -w") }
	s.until("2\n", children)
	s.write("leave", "")
	s.until("1\n", children)
	s.run("kill " + first)
	if err := box.Wait(); box.ProcessState.ExitCode() != 143 {
		t.Errorf("after SIGTERM: %v", err)
	}
}
