package bulk

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// copyPipeline is a pipeline of dump --follow and load between two stores.
type copyPipeline struct {
	t          *testing.T
	from, to   *clitest.RealStore
	web        string
	dump, load *exec.Cmd
	stderr     *output.Buffer
}

func newCopying(t *testing.T) *copyPipeline {
	from := clitest.StartRealStore(t, "--history", "100")
	to := clitest.StartRealStore(t)
	p := &copyPipeline{t: t, from: from, to: to, web: loopback.Addr(t), stderr: &output.Buffer{}}
	t.Cleanup(func() {
		for _, cmd := range []*exec.Cmd{p.dump, p.load} {
			if cmd != nil {
				cmd.Process.Kill()
				cmd.Wait()
			}
		}
		if t.Failed() {
			t.Log(p.stderr)
		}
	})
	return p
}

func (p *copyPipeline) start() {
	r, w, err := os.Pipe()
	if err != nil {
		p.t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	p.dump = clitest.Command(p.t, "-a", p.from.URI(), "dump", "--follow", "/**")
	p.load = clitest.Command(p.t, "-a", p.to.URI(), "--timeout", "1s", "load", "-", "--web", p.web)
	p.dump.Stdout = w
	p.load.Stdin = r
	for _, cmd := range []*exec.Cmd{p.dump, p.load} {
		cmd.Stderr = p.stderr
		if err := cmd.Start(); err != nil {
			p.t.Fatal(err)
		}
	}
}

// stop sends a signal to one of the commands, and checks the exit statuses of both.
// The status of a killed process is -1.
func (p *copyPipeline) stop(cmd *exec.Cmd, s syscall.Signal, dump, load int) {
	p.t.Helper()
	cmd.Process.Signal(s)
	p.dump.Wait()
	p.load.Wait()
	if d, l := p.dump.ProcessState.ExitCode(), p.load.ProcessState.ExitCode(); d != dump || l != load {
		p.t.Fatalf("dump has exited with %d, and load with %d; want %d and %d", d, l, dump, load)
	}
}

// until waits until the value of a metric satisfies ok.
func (p *copyPipeline) until(metric string, ok func(float64) bool) {
	p.t.Helper()
	clitest.Until(p.to.Cluster, metric, func() (bool, string) {
		r, err := http.Get("http://" + p.web + "/metrics")
		if err != nil {
			return false, err.Error()
		}
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		m := regexp.MustCompile(`(?m)^` + metric + ` (.*)$`).FindSubmatch(text)
		if m == nil {
			return false, string(text)
		}
		value, err := strconv.ParseFloat(string(m[1]), 64)
		return err == nil && ok(value), string(text)
	})
}

// caughtUp waits until load reports the current rev of the source, and compares the
// files.
func (p *copyPipeline) caughtUp() {
	p.t.Helper()
	rev := p.from.Rev()
	p.until("doozer_copy_source_rev", func(v float64) bool { return int64(v) >= rev })
	dump := func(a *clitest.RealStore) string {
		return program.Do(a.URI(), "", "dump", "--plain", "/**").Stdout.String()
	}
	if want, got := dump(p.from), dump(p.to); got != want || want == "" {
		p.t.Fatalf("the copy has\n%.2000s\nbut the source has\n%.2000s", got, want)
	}
}

// TestRealFollowRestarts kills each command while files change, and starts the
// pipeline again.
func TestRealFollowRestarts(t *testing.T) {
	t.Parallel()
	p := newCopying(t)
	p.from.Txn(client.SetOp("/binary", []byte{0, 0xff}), client.SetOp("/empty", nil),
		client.SetOp("/swap/a", nil), client.SetOp("/lock/theirs/e/0123456789abcdef0123456789abcdef-1", nil))
	p.to.Txn(client.SetOp("/lock/ours/e/0123456789abcdef0123456789abcdef-1", nil))
	p.start()
	p.caughtUp()

	// A file replaces a directory, in one transaction of the copy too.
	p.from.Txn(client.DelOp("/swap/a"), client.SetOp("/swap", nil), client.SetOp("/twin", nil))
	p.caughtUp()
	swap, _ := p.to.DB.Get(t.Context(), "/swap")
	if twin, err := p.to.DB.Get(t.Context(), "/twin"); err != nil || twin.Rev != swap.Rev {
		t.Errorf("one transaction was copied at the revs %d and %d: %v", swap.Rev, twin.Rev, err)
	}

	p.from.Write(90)
	p.stop(p.dump, syscall.SIGKILL, -1, 2)
	p.from.Txn(client.DelOp("/twin"))
	p.from.Write(90)
	p.start()
	p.caughtUp()
	p.from.Write(90)
	p.stop(p.load, syscall.SIGKILL, 0, -1)
	p.from.Write(90)
	p.start()
	p.caughtUp()
	p.stop(p.load, syscall.SIGTERM, 0, 0)
	clitest.Step{Line: "find '/lock/**'", Stdout: "/lock/ours/e/0123456789abcdef0123456789abcdef-1\n"}.Check(t, program, p.to.URI())
}

// TestRealFollowLeasedKeys checks that keys of the etcd port are neither copied nor
// replaced while they have a lease.
func TestRealFollowLeasedKeys(t *testing.T) {
	t.Parallel()
	p := newCopying(t)
	putLeased := func(a *clitest.RealStore, path string) {
		if _, err := a.DB.Set(t.Context(), path, []byte("leased"), client.Message("etcd v1 l5f by patroni")); err != nil {
			t.Fatal(err)
		}
	}
	p.from.Txn(client.SetOp("/etcd/plain=", nil), client.SetOp("/etcd/later=", nil))
	putLeased(p.from, "/etcd/theirs=")
	putLeased(p.to, "/etcd/leader=")
	p.start()
	p.caughtUp()
	putLeased(p.from, "/etcd/later=")
	putLeased(p.from, "/etcd/leader=")
	p.from.Txn(client.DelOp("/etcd/leader="))
	p.caughtUp()
	clitest.Step{Line: "find '/etcd/**'", Stdout: "/etcd/leader=\n/etcd/plain=\n"}.Check(t, program, p.to.URI())
}

// TestRealFollowOutages stops each store. The lag must show it, and the pipeline must
// continue afterwards, even if the history no longer has the missed changes.
func TestRealFollowOutages(t *testing.T) {
	t.Parallel()
	p := newCopying(t)
	p.from.Txn(client.SetOp("/deleted", nil), client.SetOp("/kept", nil))
	p.start()
	p.caughtUp()
	const lag = "doozer_copy_lag_seconds"
	high := func(v float64) bool { return v > 3 }
	low := func(v float64) bool { return v < 3 }

	clitest.Pause(p.to.Cluster)
	p.from.Txn(client.SetOp("/late", nil))
	p.until(lag, high)
	p.to.Node("a").Resume()
	p.until(lag, low)
	p.caughtUp()

	p.from.Node("a").Kill()
	p.until(lag, high)
	p.dump.Process.Signal(syscall.SIGSTOP)
	p.from.Node("a").Restart()
	for deleted, oldest := p.from.Txn(client.DelOp("/deleted")), int64(0); oldest <= deleted; {
		p.from.Write(90)
		var err error
		if oldest, _, err = p.from.DB.Window(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	p.dump.Process.Signal(syscall.SIGCONT)
	p.caughtUp()
	p.until(lag, low)
	if n := strings.Count(fmt.Sprint(p.stderr), "following"); n != 1 {
		t.Errorf("the copy has started %d times", n)
	}
}
