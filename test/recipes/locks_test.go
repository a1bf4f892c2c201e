package recipes

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// lockTTL replaces the TTL of 60 s in the examples.
const lockTTL = 8 * time.Second

// lockExamples complete the code blocks of docs/http.md to programs. A job is a
// line of the input, and running it prints the token.
var lockExamples = []lockExample{{
	language: "php", library: "lock.php", file: "main.php", run: "php main.php",
	program: `<?php
		function jobs() { while ($line = fgets(STDIN)) yield $line; }
		function run($job, $token) { echo "$token\n"; }
		%s`,
}, {
	language: "java", library: "DoozerLock.java", file: "Main.java", run: "java Main",
	build: "javac --release 11 -Xlint:all -Werror Main.java DoozerLock.java",
	program: `import java.time.Duration; import java.util.*;
		class Main {
			static Iterable<String> jobs() { return () -> new Scanner(System.in); }
			static void run(String job, long token) { System.out.println(token); }
			public static void main(String[] args) throws Exception { %s }
		}`,
}}

type lockExample struct{ language, library, file, program, build, run string }

// worker is a running example.
type worker struct {
	cmd    *exec.Cmd
	jobs   io.WriteCloser
	tokens *bufio.Reader
}

// start starts the example as a client of c.
func (e lockExample) start(t *testing.T, c *doozertest.Cluster) *worker {
	t.Helper()
	var urls []string
	for _, n := range c.Nodes() {
		urls = append(urls, `"`+n.URL()+`"`)
	}
	nodes := strings.Join(urls, ",")
	page, err := os.ReadFile("../../docs/http.md")
	must(t, err)
	_, code, _ := strings.Cut(string(page), "```"+e.language+"\n")
	code, _, _ = strings.Cut(code, "```")
	code = strings.NewReplacer(`"http://127.0.0.1:8000"`, nodes, `'http://127.0.0.1:8000'`, nodes, "60", fmt.Sprint(lockTTL.Seconds())).Replace(code)
	library, err := os.ReadFile(filepath.Join("../../examples", e.language, e.library))
	must(t, err)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, e.library), library, 0o644))
	must(t, os.WriteFile(filepath.Join(dir, e.file), fmt.Appendf(nil, e.program, code), 0o644))

	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	build := exec.CommandContext(ctx, "sh", "-c", e.build)
	build.Dir = dir
	build.Stderr = t.Output()
	must(t, build.Run())
	w := &worker{cmd: exec.CommandContext(ctx, "sh", "-c", "exec "+e.run)}
	w.cmd.Dir = dir
	w.cmd.Stderr = t.Output()
	w.jobs, err = w.cmd.StdinPipe()
	must(t, err)
	out, err := w.cmd.StdoutPipe()
	must(t, err)
	w.tokens = bufio.NewReader(out)
	must(t, w.cmd.Start())
	t.Cleanup(func() { w.cmd.Wait() }) // the end of the test kills it
	return w
}

// job sends a line to w. It returns the token with which the job ran, or 0 if w has failed.
func (w *worker) job() (token int64) {
	fmt.Fprintln(w.jobs, "job")
	fmt.Fscanln(w.tokens, &token)
	return token
}

// work gives w jobs for the time d, and reports whether all ran with the token.
func (w *worker) work(token int64, d time.Duration) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(lockTTL / 20) {
		if w.job() != token {
			return false
		}
	}
	return true
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// queue returns the entries of the examples' lock.
func queue(t *testing.T, c *doozertest.Cluster) []lockqueue.Entry {
	t.Helper()
	db := c.Client()
	defer db.Close()
	state, _, err := lockqueue.Read(t.Context(), db, "nightly")
	must(t, err)
	return state.Entries
}

func TestLockExamples(t *testing.T) {
	need.Tier(t, need.Long)
	for _, e := range lockExamples {
		for name, test := range map[string]func(*testing.T, lockExample, *doozertest.Cluster){
			"waits for Go": testWaitsForGo, "a node dies": testNodeDies, "session deleted": testSessionDeleted, "outage": testOutage,
		} {
			t.Run(e.language+"/"+name, func(t *testing.T) {
				need.Program(t, e.language)
				test(t, e, doozertest.Start(t, doozertest.Options{Nodes: 3}))
			})
		}
	}
}

// An example gets the lock after a Go program, and leaves nothing behind.
func testWaitsForGo(t *testing.T, e lockExample, c *doozertest.Cluster) {
	s, err := session.Open(t.Context(), c.Client())
	must(t, err)
	defer s.Close()
	first, err := lock.Acquire(t.Context(), s, "nightly")
	must(t, err)
	w := e.start(t, c)
	ran := make(chan int64, 1)
	go func() { ran <- w.job() }()
	poll.Until(t, "the example waits", func() bool { return len(queue(t, c)) == 2 })
	select {
	case token := <-ran:
		t.Fatalf("the example did not wait; its token is %d", token)
	case <-time.After(lockTTL / 4):
	}
	must(t, first.Release(t.Context()))
	if token := <-ran; token <= first.Token() {
		t.Errorf("token %d follows %d", token, first.Token())
	}
	w.jobs.Close()
	if err := w.cmd.Wait(); err != nil || len(queue(t, c)) > 0 {
		t.Errorf("exit: %v; %v remain", err, queue(t, c))
	}
}

// An example keeps its lock for longer than a session lasts without heartbeats.
func testNodeDies(t *testing.T, e lockExample, c *doozertest.Cluster) {
	w := e.start(t, c)
	token := w.job()
	c.Nodes()[0].Crash()
	if token == 0 || !w.work(token, 2*lockTTL) || len(queue(t, c)) != 1 {
		t.Errorf("the lock with token %d was lost", token)
	}
}

func testSessionDeleted(t *testing.T, e lockExample, c *doozertest.Cluster) {
	w := e.start(t, c)
	token := w.job()
	if token == 0 {
		t.Fatal("no job ran")
	}
	_, err := c.Client().Del(t.Context(), session.PathOf(queue(t, c)[0].Session))
	must(t, err)
	if w.work(token, lockTTL) {
		t.Fatal("jobs run without the lock")
	}
	if w.cmd.Wait() == nil {
		t.Error("the loss was not reported")
	}
}

// An example runs no job once another program could have its lock.
func testOutage(t *testing.T, e lockExample, c *doozertest.Cluster) {
	w := e.start(t, c)
	if w.job() == 0 {
		t.Fatal("no job ran")
	}
	for _, n := range c.Nodes() {
		n.Freeze()
	}
	defer c.Heal()
	time.Sleep(lockTTL)
	if w.job() != 0 {
		t.Fatal("a job ran after the TTL")
	}
	if w.cmd.Wait() == nil {
		t.Error("the loss was not reported")
	}
}
