package clients_test

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const rubyExample = "../../examples/ruby"

// rubyRig runs examples/ruby and doozer against a cluster with keys.
type rubyRig struct {
	*testbed.Cluster
	store *client.Client
	stubs string // the directory of the generated code
}

// TestRuby runs examples/ruby on the stubs that its README generates.
func TestRuby(t *testing.T) {
	need.NoRace(t, "its programs run in other processes")
	need.Program(t, "ruby")
	need.Program(t, "grpc_ruby_plugin")
	t.Parallel()
	stubs := generateRubyStubs(t)
	for name, test := range map[string]func(*testing.T, *rubyRig){
		"set if rev":           rubySetsIfRev,
		"watch":                rubyWatches,
		"excludes doozer lock": rubyExcludesCommand,
		"waits for its turn":   rubyWaitsForCommand,
		"killed holders":       rubyIsKilled,
	} {
		t.Run(name, func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1, Keys: true})
			test(t, &rubyRig{Cluster: c, store: c.Client(), stubs: stubs})
		})
	}
}

func generateRubyStubs(t *testing.T) string {
	t.Helper()
	programs.DependOn(t, rubyExample)
	page, err := os.ReadFile(rubyExample + "/README.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	script := regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1]
	cmd := exec.Command("sh", "-ec", strings.ReplaceAll(string(script), "bin/ruby", `"$0"`), dir)
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return dir
}

func rubySetsIfRev(t *testing.T, r *rubyRig) {
	created := r.ruby(t, "set", "/n", "0", "one")
	created.finish(t, 0)
	rev := strings.TrimSpace(created.out.String())
	r.ruby(t, "set", "/n", rev, "two").finish(t, 0)
	late := r.ruby(t, "set", "/n", rev, "three")
	late.finish(t, 1)
	late.await(t, "REV_MISMATCH")
	r.wantFile(t, "/n", "two")
}

func rubyWatches(t *testing.T, r *rubyRig) {
	set := func(path, value string) {
		if _, err := r.store.Set(t.Context(), path, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	set("/app/a", "1")
	watch := r.ruby(t, "watch", "/app/**")
	watch.await(t, "/app/a=1\n")
	set("/app/b", "2")
	watch.await(t, "/app/a=1 /app/b=2\n")

	r.Nodes()[0].Kill()
	r.Nodes()[0].Restart()
	if _, err := r.store.Del(t.Context(), "/app/a"); err != nil {
		t.Fatal(err)
	}
	watch.await(t, "/app/a=1\n/app/a=1 /app/b=2\n/app/b=2\n")
}

func rubyExcludesCommand(t *testing.T, r *rubyRig) {
	holder := r.ruby(t, "lock", "job", "600", "/result")
	holder.await(t, "token ")
	refused := r.doozer(t, "lock", "-w", "0", "job", "--", "true")
	refused.finish(t, 75)

	fmt.Fprintln(holder.in, "done")
	holder.finish(t, 0)
	r.wantFile(t, "/result", "done")
	if left := append(r.files(t, "/lock/**"), r.rubySessions(t)...); len(left) > 0 {
		t.Errorf("the release left %v", left)
	}
	r.doozer(t, "lock", "-w", "0", "job", "--", "true").finish(t, 0)
}

func rubyWaitsForCommand(t *testing.T, r *rubyRig) {
	holder := r.doozer(t, "lock", "--ttl", "10m", "job", "--", "sh", "-c", "echo holding; cat")
	holder.await(t, "holding")
	waiter := r.ruby(t, "lock", "job", "2", "/result")
	poll.Until(t, "a heartbeat of the waiter", func() bool {
		sessions := r.rubySessions(t)
		return len(sessions) > 0 && !strings.Contains(string(sessions[0].Value), `"beat":1,`)
	})
	if got := waiter.out.String(); got != "" {
		t.Fatalf("while doozer holds the lock, Ruby prints %q", got)
	}
	holder.finish(t, 0)
	waiter.await(t, "token ")
}

// Ruby takes over from a Ruby that was killed, and doozer from that one.
func rubyIsKilled(t *testing.T, r *rubyRig) {
	for range 2 {
		holder := r.ruby(t, "lock", "job", "1", "/result")
		holder.await(t, "token ")
		if err := holder.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		holder.finish(t, -1)
	}
	r.doozer(t, "lock", "-w", "2m", "job", "--", "true").finish(t, 0)
}

func (r *rubyRig) ruby(t *testing.T, args ...string) *child {
	t.Helper()
	first := []string{"-I", r.stubs, filepath.Join(rubyExample, "main.rb"), r.Nodes()[0].Addr()}
	return startChild(t, "KEY_FILE="+r.KeyFile(), "ruby", append(first, args...))
}

func (r *rubyRig) doozer(t *testing.T, args ...string) *child {
	t.Helper()
	return startChild(t, "DOOZER_URI="+r.URI(), programs.Doozer(t), args)
}

func (r *rubyRig) files(t *testing.T, glob string) (files []client.File) {
	t.Helper()
	for f, err := range r.store.Walk(t.Context(), glob) {
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

func (r *rubyRig) rubySessions(t *testing.T) []client.File {
	t.Helper()
	return slices.DeleteFunc(r.files(t, "/session/*"), func(f client.File) bool {
		return !strings.Contains(string(f.Value), `"who":"ruby `)
	})
}

func (r *rubyRig) wantFile(t *testing.T, path, want string) {
	t.Helper()
	if f, err := r.store.Get(t.Context(), path); err != nil || string(f.Value) != want {
		t.Errorf("%s is %q, %v; want %q", path, f.Value, err, want)
	}
}

// child is a process that ends with its test.
type child struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out output.Buffer // stdout and stderr
}

func startChild(t *testing.T, env, program string, args []string) *child {
	t.Helper()
	c := &child{cmd: exec.CommandContext(t.Context(), program, args...)}
	c.cmd.Env = append(os.Environ(), env, "DOOZER_TOKEN=", "GRPC_VERBOSITY=NONE")
	c.cmd.Stdout = &c.out
	c.cmd.Stderr = &c.out
	var err error
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.in.Close()
		c.cmd.Wait()
	})
	return c
}

// await waits until the process has printed text.
func (c *child) await(t *testing.T, text string) {
	t.Helper()
	poll.Retry(t, fmt.Sprintf("the output %q", text), func() error {
		if got := c.out.String(); !strings.Contains(got, text) {
			return fmt.Errorf("%s printed %q", c.cmd, got)
		}
		return nil
	})
}

// finish closes the input of the process, and checks its exit status.
func (c *child) finish(t *testing.T, want int) {
	t.Helper()
	c.in.Close()
	c.cmd.Wait()
	if got := c.cmd.ProcessState.ExitCode(); got != want {
		t.Fatalf("%s: status %d, want %d\n%s", c.cmd, got, want, c.out.String())
	}
}
