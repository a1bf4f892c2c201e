package recipes

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// limit bounds every wait. Only a hang exceeds it.
const limit = 2 * time.Minute

// TestMain runs the tests. Under the name server, the program is the service of the
// recipes: it responds with its address.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "server" {
		fmt.Println(http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "instance{addr=%q} 1\n", os.Args[1]) // Prometheus can read it too
		})))
		os.Exit(1)
	}
	os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin") // for nginx and HAProxy; not every user has it
	os.Setenv("PATH", os.Getenv("PATH")+":"+installed())
	flag.Parse()
	flag.Set("test.parallel", "16") // the tests mostly wait
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

// installed returns the directory of the programs that ./install has installed.
func installed() string {
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	return filepath.Join(cache, "doozer-test/recipes/bin")
}

// stage is a cluster and a directory in which a test runs the commands of a page.
type stage struct {
	t       *testing.T
	dir     string
	page    string // its name in docs
	cluster *testbed.Cluster
	node    *testbed.Node // the first one
	setup   string        // shell commands before each command: the directory and the environment
	started int           // number of calls of start
}

// newStage starts a node. Commands of the test find doozer and ./server, and connect
// to this node. Tests with a stage run in parallel, since they mostly wait.
func newStage(t *testing.T) *stage {
	t.Helper()
	return newStageFor(t, "integrations.md", testbed.Options{Nodes: 1})
}

// newStageFor is like newStage, for any page and cluster.
func newStageFor(t *testing.T, page string, o testbed.Options) *stage {
	t.Helper()
	t.Parallel()
	bin := programs.Dir(t)
	o.Binary = filepath.Join(bin, "doozerd")
	c := testbed.Start(t, o)
	s := &stage{t: t, dir: t.TempDir(), page: page, cluster: c, node: c.Nodes()[0]}
	for _, dir := range replacedDirs {
		if err := os.MkdirAll(s.dir+dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(s.dir, "server"))
	}
	if err != nil {
		t.Fatal(err)
	}
	s.setup = fmt.Sprintf("cd %s; export HOME=%[1]s DOOZER_URI=%[2]q PATH=%[1]s/bin:%[3]s:$PATH\n", s.dir, c.URI(), bin)
	return s
}

// run runs a command until it exits, and returns its output.
func (s *stage) run(line string) string {
	s.t.Helper()
	out, err := exec.Command("bash", "-c", s.setup+line).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// start starts a command that runs until the test ends or calls stop.
func (s *stage) start(line string) (stop func()) {
	s.t.Helper()
	s.started++
	log := filepath.Join(s.dir, fmt.Sprint("log", s.started))
	p, err := testbed.StartProcess(log, "bash", "-c", s.setup+"exec "+line)
	if err != nil {
		s.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		p.Signal(syscall.SIGTERM)
		if _, exited := testbed.Poll(limit, func() (bool, string) { return !p.Running(), "" }); !exited {
			p.Kill()
			s.t.Errorf("%s: still running %v after SIGTERM", line, limit)
		}
	})
	s.t.Cleanup(func() {
		stop()
		if text, err := os.ReadFile(log); s.t.Failed() && err == nil {
			s.t.Logf("%s", text)
		}
	})
	return stop
}

// until waits until fn returns a text that contains want.
func (s *stage) until(want string, fn func() string) {
	s.t.Helper()
	testbed.Eventually(s.t, limit, "contains "+want, func() (bool, string) {
		text := fn()
		return strings.Contains(text, want), text
	})
}

// read returns a function that reads the named file.
func (s *stage) read(name string) func() string {
	return func() string {
		text, err := os.ReadFile(filepath.Join(s.dir, name))
		if err != nil {
			return err.Error()
		}
		return string(text)
	}
}

// get returns the response to a request, or the error.
func get(url string) string {
	c := http.Client{Timeout: limit, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := c.Get(url)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return fmt.Sprint(r.Status, " ", string(body), err)
}

// join registers a new instance of the service web with the command of the page,
// and returns its address.
func (s *stage) join() (addr string, stop func()) {
	s.t.Helper()
	addr = loopback.Addr(s.t)
	return addr, s.start(s.open("Register the instances", "10.0.0.7:8080", addr).commands[0])
}

// registered returns the files of the registered instances.
func (s *stage) registered() string {
	return get("http://" + s.node.WebAddr() + "/v1/list?glob=/service/web/*&values")
}

// manage replaces systemctl by a script. Once serve has started the program of the
// recipe, the script sends it the signal reload, like the ExecReload of its unit in
// Debian. The script first waits until the program handles the signal. HAProxy ignores
// it during its start and during a reload, although it accepts connections then.
func (s *stage) manage(reload syscall.Signal) {
	s.t.Helper()
	s.write("bin/systemctl", fmt.Sprintf(`#!/usr/bin/env bash
until test -e %[1]s/pid; do sleep 0.01; done
pid=$(cat %[1]s/pid) signal=%[2]d
in_mask() { (( 0x$(sed -n "s/^$1:\t//p" /proc/$pid/status) >> (signal - 1) & 1 )); }
while test -e /proc/$pid && { ! in_mask SigCgt || in_mask SigBlk; }; do sleep 0.01; done
kill -$signal $pid
`, s.dir, reload))
}

// serve starts the program of the recipe and waits until it listens at addr.
func (s *stage) serve(line, addr string) {
	s.t.Helper()
	s.start("bash -c 'echo $$ >starting; exec " + line + "'")
	loopback.Await(s.t, addr)
	if err := os.Rename(filepath.Join(s.dir, "starting"), filepath.Join(s.dir, "pid")); err != nil {
		s.t.Fatal(err)
	}
}
