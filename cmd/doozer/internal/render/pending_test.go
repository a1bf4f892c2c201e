package render

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// A reloadTest runs render as a process. Its command appends the text to the file loads.
type reloadTest struct {
	*testing.T
	node *clitest.Node
	dir  string // the working directory
	file string // FILE
	text string // the file with the value of /limit
}

// forEachTarget calls f for each kind of FILE, which has the text 0.
func forEachTarget(t *testing.T, f func(r *reloadTest)) {
	t.Parallel()
	need.Signals()
	n := program.StartNode(t)
	for _, row := range []struct{ name, file, text, template string }{
		{"file", "conf", "conf", `{{get "/limit"}}`},
		{"link", "link", "real/conf", `{{get "/limit"}}`},
		{"directory", "tls/", "tls/a", `{{get "/limit" | file "a"}}`},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := &reloadTest{T: t, node: n, dir: t.TempDir(), file: row.file, text: row.text}
			must(t, os.Mkdir(r.dir+"/real", 0o700))
			must(t, os.WriteFile(r.dir+"/real/conf", nil, 0o600))
			must(t, os.Symlink("real/conf", r.dir+"/link"))
			must(t, os.WriteFile(r.dir+"/template", []byte(row.template), 0o600))
			n.Write(t, "/limit", "0")
			r.expect(r.run("", "--once"), cli.StatusDone, "0")
			f(r)
		})
	}
}

// start starts a render whose command first runs script. wait returns its exit status.
func (r *reloadTest) start(script string, flags ...string) (p *os.Process, wait func() int) {
	r.Helper()
	args := append([]string{"-a", r.node.Addr, "render", "template", r.file}, flags...)
	cmd := clitest.Command(r.T, append(args, "--", "sh", "-ec", script+"\ncat "+r.text+" >>loads")...)
	cmd.Dir = r.dir
	stderr, err := os.Create(r.dir + "/stderr")
	must(r, err)
	defer stderr.Close()
	cmd.Stderr = stderr
	must(r, cmd.Start())
	r.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd.Process, func() int {
		_ = cmd.Wait() // the status has the result
		return cmd.ProcessState.ExitCode()
	}
}

func (r *reloadTest) run(script string, flags ...string) int {
	r.Helper()
	_, wait := r.start(script, flags...)
	return wait()
}

func (r *reloadTest) await(name string) {
	r.Helper()
	poll.Until(r.T, name+" exists", func() bool { return cli.ExistsLocally(filepath.Join(r.dir, name)) })
}

// awaitText waits until a file contains want.
func (r *reloadTest) awaitText(name, want string) {
	r.Helper()
	poll.Until(r.T, name+" contains "+want, func() bool {
		text, _ := os.ReadFile(filepath.Join(r.dir, name))
		return strings.Contains(string(text), want)
	})
}

// expect checks an exit status, and all texts that the command has loaded so far.
func (r *reloadTest) expect(status, wantStatus int, wantLoads string) {
	r.Helper()
	if loads, _ := os.ReadFile(r.dir + "/loads"); status != wantStatus || string(loads) != wantLoads {
		r.Fatalf("status %d and loads %q, want %d and %q", status, loads, wantStatus, wantLoads)
	}
}

func TestRealFailedReloadIsRepeated(t *testing.T) {
	forEachTarget(t, func(r *reloadTest) {
		r.node.Write(r.T, "/limit", "1")
		r.expect(r.run("false", "--once"), cli.StatusError, "0")
		r.expect(r.run("false", "--once"), cli.StatusError, "0")
		r.expect(r.run("", "--once"), cli.StatusDone, "01")
		r.expect(r.run("", "--once"), cli.StatusDone, "01")

		// A command that has failed may have loaded the text, so its return needs a reload too.
		r.node.Write(r.T, "/limit", "2")
		r.expect(r.run("false", "--once"), cli.StatusError, "01")
		r.node.Write(r.T, "/limit", "1")
		r.expect(r.run("false", "--once"), cli.StatusError, "01")
		r.expect(r.run("", "--once"), cli.StatusDone, "011")

		// A rejected text needs none.
		r.node.Write(r.T, "/limit", "3")
		r.expect(r.run("", "--once", "--check", "false"), cli.StatusError, "011")
		r.node.Write(r.T, "/limit", "1")
		r.expect(r.run("", "--once"), cli.StatusDone, "011")
	})
}

func TestRealInterruptedReloadIsRepeated(t *testing.T) {
	forEachTarget(t, func(r *reloadTest) {
		loads := "0"
		for i, row := range []struct {
			signal syscall.Signal
			status int
		}{{syscall.SIGTERM, cli.StatusError}, {syscall.SIGINT, cli.StatusError}, {syscall.SIGKILL, -1}} {
			text := fmt.Sprint(i + 1)
			r.node.Write(r.T, "/limit", text)
			p, wait := r.start("trap 'exit 0' TERM; touch began" + text + "; sleep 600")
			r.await("began" + text)
			must(r, p.Signal(row.signal))
			r.expect(wait(), row.status, loads)
			loads += text
			r.expect(r.run("", "--once"), cli.StatusDone, loads)
		}
	})
}

// A command that restarts render itself is always interrupted, and must not run at every start.
func TestRealReloadThatRestartsRender(t *testing.T) {
	forEachTarget(t, func(r *reloadTest) {
		runs := ""
		stopAt := func(signal syscall.Signal, end string) {
			runs += "x"
			p, wait := r.start("printf x >>runs; " + end)
			r.awaitText("runs", runs)
			if end == "false" {
				r.awaitText("stderr", "failed")
			}
			must(r, p.Signal(signal))
			wait()
			text, _ := os.ReadFile(r.dir + "/runs") // a failure may have been repeated
			runs = string(text)
		}
		for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			r.node.Write(r.T, "/limit", fmt.Sprint(i+1))
			stopAt(signal, "sleep 600")
			stopAt(signal, "false") // a failure doesn't count
			stopAt(signal, "sleep 600")

			p, wait := r.start("")
			r.awaitText("stderr", "interrupted 2 times")
			must(r, p.Signal(syscall.SIGTERM))
			r.expect(wait(), cli.StatusError, "0")
		}
		r.expect(r.run("", "--once"), cli.StatusDone, "02")
	})
}

// A reload that began before another render replaced FILE doesn't count for the new text.
func TestRealOverlappingReloads(t *testing.T) {
	forEachTarget(t, func(r *reloadTest) {
		r.node.Write(r.T, "/limit", "1")
		_, wait := r.start(`cat `+r.text+` >>loads; touch began; until [ -e end ]; do sleep 0.01; done; exit`, "--once")
		r.await("began")
		r.node.Write(r.T, "/limit", "2")
		r.expect(r.run("false", "--once"), cli.StatusError, "01")
		must(r, os.WriteFile(r.dir+"/end", nil, 0o600))
		r.expect(wait(), cli.StatusError, "01")
		r.expect(r.run("", "--once"), cli.StatusDone, "012")
	})
}

// FILE doesn't change before its reload is recorded, so no kill can come between the two.
func TestReloadIsRecordedFirst(t *testing.T) {
	for _, files := range []contents{nil, {"a": nil}} {
		c := &command{file: filepath.Join(t.TempDir(), "conf"), isDir: files != nil, argv: []string{"reload"}}
		mark := pendingMark(filepath.Join(t.TempDir(), "missing", "mark"))
		changed, err := c.write(t.Context(), nil, files, mark)
		if changed || err == nil || !strings.Contains(err.Error(), string(mark)) || cli.ExistsLocally(c.file) {
			t.Errorf("with the files %q: changed %v, %v", files, changed, err)
		}
	}
}
