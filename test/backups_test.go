package test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/redis/redistest"
)

// The faults of a source, as testdata/pod/faulty causes them.
const (
	noFault  = "none"
	fails    = "fail"      // it prints nothing, and fails
	breaks   = "break"     // it prints half of its output, and fails
	isCut    = "cut"       // it prints half of its output, and succeeds, as kubectl can
	inputCut = "cut-input" // a pod gets half of its input
)

// operator types the manual's steps in a copy of packaging/kubernetes. The programs are real, but
// kubectl is a script that can cause faults. test/kubernetes types the same steps in Kubernetes.
type operator struct {
	t     *testing.T
	shell string
	home  string
	env   []string
}

func newOperator(t *testing.T, shell string) *operator {
	need.Program(t, shell)
	o := &operator{t: t, shell: shell, home: t.TempDir()}
	if err := os.CopyFS(o.home, os.DirFS("../packaging/kubernetes")); err != nil {
		t.Fatal(err)
	}
	standIns, err := filepath.Abs("testdata/pod")
	if err != nil {
		t.Fatal(err)
	}
	c := doozertest.Start(t, doozertest.Options{Keys: true})
	o.env = []string{"HOME=" + o.home, "DOOZER_URI=" + c.KeyFile(), "PATH=" + standIns + ":" + programs.Dir(t) + ":" + os.Getenv("PATH")}
	return o
}

func (o *operator) command(fault, script string) *exec.Cmd {
	cmd := exec.CommandContext(o.t.Context(), o.shell, "-c", script)
	cmd.Dir = o.home
	cmd.Env = append(slices.Clone(o.env), "FAULT="+fault)
	return cmd
}

// must runs a script that must succeed, and returns its output.
func (o *operator) must(script string) string {
	o.t.Helper()
	out, err := o.command(noFault, script).CombinedOutput()
	if err != nil {
		o.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// mustFail checks that a script fails under each fault, and that the output of state stays the same.
func (o *operator) mustFail(script, state string, faults ...string) {
	o.t.Helper()
	before := o.must(state)
	for _, fault := range faults {
		if out, err := o.command(fault, script).CombinedOutput(); err == nil {
			o.t.Errorf("%s\nsucceeds with the fault %q:\n%s", script, fault, out)
		}
		if after := o.must(state); after != before {
			o.t.Fatalf("%s\nwith the fault %q changes\n%s\nto\n%s", script, fault, before, after)
		}
	}
}

// printed returns the only command of a page that contains a text.
func printed(t *testing.T, page, text string) string {
	t.Helper()
	commands := slices.DeleteFunc(typedCommands(readPage(t, page)), func(c string) bool { return !strings.Contains(c, text) })
	if len(commands) != 1 {
		t.Fatalf("%s has %d commands with %q, want 1", page, len(commands), text)
	}
	return commands[0]
}

// TestStepsWithFailingSource checks that the manual's commands fail with their source, and keep
// the result of their last good run.
func TestStepsWithFailingSource(t *testing.T) {
	need.Program(t, "jq")
	adapt := strings.NewReplacer(
		"-a /tmp/doozerd-look-1899967417/key ", "",
		"doozer dump --plain", "faulty doozer dump --plain",
		"doozer access ls", "faulty doozer access ls",
		"mkdir rules", "mkdir -p rules",
	)
	for _, shell := range []string{"bash", "zsh"} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, shell)
			o.must("doozer set /app/color teal")
			for _, s := range []struct {
				page, text string
				state      string
				faults     []string
			}{
				{"kubernetes.md", "doozer backup - ", "cksum store.backup", []string{fails, breaks, isCut}},
				{"kubernetes.md", "doozer backup --local", "cksum last.backup", []string{fails, breaks, isCut}},
				{"kubernetes.md", "doozer load -", "doozer dump /app", []string{fails, breaks, isCut, inputCut}},
				{"kubernetes.md", "~/ann.key", "cksum ann.key", []string{fails, breaks}},
				{"kubernetes.md", "doozer-archive key=-", "cksum secret", []string{fails, breaks}},
				{"kubernetes.md", "doozer-web key=-", "cksum secret", []string{fails, breaks}},
				{"redis-kubernetes.md", "doozer-redis-agent key=-", "cksum secret", []string{fails, breaks}},
				{"config.md", ">app.", "cksum app.jsonl", []string{fails, breaks}},
				{"reference/security.md", "mkdir rules", "doozer dump /ctl/access", []string{fails, breaks}},
			} {
				command := adapt.Replace(printed(t, "docs/"+s.page, s.text))
				o.must(command)
				o.mustFail(command, s.state, s.faults...)
			}
		})
	}
}

// TestRedisBackup types the backup and the restore of docs/redis-kubernetes.md, for a group with
// a module and 32 databases.
func TestRedisBackup(t *testing.T) {
	t.Parallel()
	need.Program(t, "gcc")
	o := newOperator(t, "zsh")
	s := o.startGroup()
	backUp := printed(t, "docs/redis-kubernetes.md", "redis/export-rdb")
	restore := printed(t, "docs/redis-kubernetes.md", "redis/import-rdb")
	const (
		files = "cksum cache-backups/*"
		keys  = "pod/redis-cli TYPE order; pod/redis-cli -n 20 GET far"
	)
	o.must("pod/redis-cli -e BOX.MAKE order && pod/redis-cli -e -n 20 SET far away")
	o.must(backUp)
	good := o.must(files)
	o.mustFail(backUp, files, fails, breaks, isCut)

	o.must("pod/redis-cli -e FLUSHALL")
	o.mustFail(restore, keys, fails, inputCut)
	o.must(restore)
	if got := o.must(keys); got != "box-value\naway\n" {
		t.Errorf("after the restore, %s prints %q", keys, got)
	}

	awaitWrites(t, s)
	s.Do("FLUSHALL")
	o.must(backUp)
	if all := o.must(files); !strings.HasPrefix(all, good) || strings.Count(all, "\n") != 2 {
		t.Errorf("after a backup of the empty group, the files are\n%swant one more than\n%s", all, good)
	}
	s.Kill()
	o.mustFail(backUp, files, noFault)
}

// startGroup starts the group cache with one server, which ~/pod/redis-cli reaches.
func (o *operator) startGroup() *redistest.Server {
	t := o.t
	module := filepath.Join(o.home, "a box.so")
	if out, err := exec.Command("gcc", "-shared", "-fPIC", "-o", module, "testdata/pod/module.c").CombinedOutput(); err != nil {
		t.Fatalf("gcc: %v\n%s", err, out)
	}
	s := redistest.Start(t, redistest.Fence, fmt.Sprintf("loadmodule %q 7", module), "databases 32")
	host, _, _ := net.SplitHostPort(s.Addr)
	_, free, _ := net.SplitHostPort(loopback.Addr(t))
	o.must(fmt.Sprintf(`set -e; mkdir pod; echo repl-diskless-sync-delay 0 >pod/auth.conf
		printf '#!/bin/sh\nexec %%s -h %s -p %s "$@"\n' "$(command -v redis-cli)" >pod/redis-cli
		chmod +x pod/redis-cli
		sed -i.orig 's/127\.0\.0\.1/%[1]s/; s/^port=6380/port=%[3]s/' redis/import-rdb
		doozer redis init --group cache --nodes 1`, host, s.Port, free))
	agent := o.command(noFault, "exec doozer redis agent --group cache --name doozer-redis-0 --dir agent --redis "+s.Addr)
	agent.Stderr = t.Output()
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { agent.Wait() }) // the end of the test's context kills it
	awaitWrites(t, s)
	return s
}

func awaitWrites(t *testing.T, s *redistest.Server) {
	t.Helper()
	poll.Retry(t, "a write to Redis", func() error {
		_, err := s.Try("DEL", "nothing")
		return err
	})
}
