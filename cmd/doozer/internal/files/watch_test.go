package files

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/boot"
)

var program = clitest.Of(Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// Each change is printed immediately, although stdout is a pipe.
func TestWatch(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "old")
		w := n.Start(t, "watch", "/a*", "--snapshot")
		w.Expect(t, "/a 11 set 3\nold\n")
		n.Write(t, "/other", "x")
		n.Write(t, "/ab", "two\nlines")
		w.Expect(t, "/ab 13 set 9\ntwo\nlines\n")
		if inv := n.Do("", "del", "/a"); inv.Status != cli.StatusDone {
			t.Fatal(inv.Stderr.String())
		}
		w.Expect(t, "/a 14 del 0\n\n")
		w.End(t)
	})
}

// A watch that has fallen behind the history fails. With --snapshot, it warns and continues.
func TestWatchResync(t *testing.T) {
	short := doozertest.Options{Configure: func(c *boot.Config) { c.History = 5 }}
	for _, args := range [][]string{{"/a*"}, {"/a*", "--snapshot"}, {"/a"}, {"/a", "--snapshot"}} {
		program.OnCluster(t, short, func(t *testing.T, n *clitest.Node) {
			var cut atomic.Bool
			n.Options = append(n.Options, client.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				if cut.Load() {
					return nil, syscall.ECONNREFUSED
				}
				return n.Cluster.Dial(ctx, addr)
			})))
			w := n.Start(t, append([]string{"watch"}, args...)...)
			synctest.Wait()
			n.Write(t, "/a", "1")
			w.Expect(t, "/a 11 set 1\n1\n")
			cut.Store(true)
			n.Cluster.Nodes()[0].Restart()
			var rev int64
			for range 20 {
				rev = n.Write(t, "/a", "2")
			}
			cut.Store(false)
			want := `^doozer: watch /a\*?: the history no longer has revs 12 to \d+; continuing with the latest change of each file`
			if len(args) == 1 {
				want = `^doozer: watch /a\*?: rev is older than the history: [^;]*; [^;]*: doozer watch '/a\*?' --snapshot`
				if status := <-w.Status; status != cli.StatusError {
					t.Errorf("%v: status %d, want %d", args, status, cli.StatusError)
				}
			} else {
				w.Expect(t, fmt.Sprintf("/a %d set 1\n2\n", rev))
				w.End(t)
			}
			if got := w.Stderr.String(); !regexp.MustCompile(want + `\n$`).MatchString(got) {
				t.Errorf("%v: stderr %q, want %q", args, got, want)
			}
		})
	}
}

// A new or deleted file costs no request, so it is printed after a single trip from the node.
func TestWatchMakesNoRequests(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		w := n.Start(t, "watch", "/jobs")
		synctest.Wait()
		w.Expect(t, fmt.Sprintf("/jobs/first %d set 0\n\n", n.Write(t, "/jobs/first", "")))
		const delay = 50 * time.Millisecond
		n.Cluster.SlowClients(doozertest.Link{Delay: delay}, n.Cluster.Nodes()...)
		for _, op := range []client.Op{client.DelOp("/jobs/first"), client.SetOp("/jobs/a", nil), client.SetOp("/jobs/b", nil)} {
			rev, err := n.DB.Txn(t.Context(), client.Txn{Do: []client.Op{op}})
			if err != nil {
				t.Fatal(err)
			}
			written := time.Now()
			w.Expect(t, fmt.Sprintf("%s %d %s 0\n\n", op.Path, rev, kindOf(client.Event{Del: op.Del})))
			if late := time.Since(written); late >= delay {
				t.Errorf("%s is printed %v after the response to its writer", op.Path, late)
			}
		}
		w.End(t)
	})
}

func TestWatchJSON(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "x")
		w := n.Start(t, "watch", "/**", "--from", "11", "-o", "json")
		w.Matches(t,
			`{"path":"/a","rev":11,"kind":"set","time":"2026-01-02T03:04:01Z","author":"[0-9.:]+","message":"","created":11,"version":1,"value":"x"}\n`)
		w.End(t)
	})
}

// A watch exits successfully when its --timeout expires. It fails only if it never
// started.
func TestWatchTimeout(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		if inv := n.Do("", "watch", "/**", "--timeout", "100ms"); inv.Status != cli.StatusDone || inv.Stderr.Len() > 0 {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
		n.Write(t, "/a", "x")
		begun := time.Now()
		inv := n.Do("", "watch", "/**", "--from", "11", "--timeout", "300ms")
		if inv.Status != cli.StatusDone || inv.Stderr.Len() > 0 || inv.Stdout.String() != "/a 11 set 1\nx\n" || time.Since(begun) != 300*time.Millisecond {
			t.Errorf("status %d, stdout %q, stderr %q after %v", inv.Status, &inv.Stdout, &inv.Stderr, time.Since(begun))
		}
	})
}

func TestWaitTimeout(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		inv := n.Do("", "wait", "/**", "--timeout", "100ms")
		if inv.Status != cli.StatusError || inv.Stderr.String() != "doozer: wait /**: no change within --timeout\n" {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// The command runs once for each change, in order, with the value on stdin and the
// other properties in its environment. Its failure is reported, also if watch has stopped it.
func TestExec(t *testing.T) {
	n := program.StartNode(t)
	n.Write(t, "/a", "one")
	w := n.Start(t, "watch", "/**", "--from", "11", "--exec", "--", "sh", "-c",
		`echo "$DOOZER_PATH $DOOZER_REV $DOOZER_KIND $(cat)"; test "$DOOZER_KIND" = set || sleep 1000; test "$DOOZER_REV" != 12`)
	w.Expect(t, "/a 11 set one\n")
	n.Write(t, "/a", "two")
	w.Expect(t, "/a 12 set two\n")
	n.Do("", "del", "/a")
	w.Expect(t, "/a 13 del \n")
	w.End(t)
	want := "doozer: watch /**: sh for /a at rev 12: exit status 1\n" +
		"doozer: watch /**: sh for /a at rev 13: signal: terminated\n"
	if got := w.Stderr.String(); got != want {
		t.Errorf("stderr %q, want %q", got, want)
	}
}

func TestExecStop(t *testing.T) {
	n := program.StartNode(t)
	n.Write(t, "/a", "x")
	inv := n.Do("", "watch", "/**", "--from", "11", "--exec-stop", "--", "false")
	if inv.Status != cli.StatusError || inv.Stderr.String() != "doozer: watch /**: false for /a at rev 11: exit status 1\n" {
		t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
	}
}

// A final slash may come from an empty variable, so watch warns of it.
func TestExecWarnsOfSlash(t *testing.T) {
	n := program.StartNode(t)
	n.Write(t, "/app/f", "x")
	for path, want := range map[string]bool{"/app/": true, "/app": false} {
		w := n.Start(t, "watch", path, "--from", "11", "--exec", "--", "echo", "done")
		w.Expect(t, "done\n")
		w.End(t)
		if warns := strings.Contains(w.Stderr.String(), "runs for every file below /app\n"); warns != want {
			t.Errorf("%s: stderr %q", path, w.Stderr)
		}
	}
}

// A command may ignore its stdin, however large the value is.
func TestExecIgnoresStdin(t *testing.T) {
	n := program.StartNode(t)
	n.Write(t, "/a", strings.Repeat("x", 1<<20))
	w := n.Start(t, "watch", "/**", "--from", "11", "--exec-stop", "--", "echo", "done")
	w.Expect(t, "done\n")
	w.End(t)
}

// On an interrupt, the command gets SIGTERM, and watch exits with status 0.
func TestExecInterrupted(t *testing.T) {
	n := program.StartNode(t)
	n.Write(t, "/a", "x")
	mark := filepath.Join(t.TempDir(), "mark")
	w := n.Start(t, "watch", "/**", "--from", "11", "--exec", "--", "sh", "-c",
		`trap 'echo >"`+mark+`"; exit 1' TERM; echo ready; while :; do sleep 0.01; done`)
	w.Expect(t, "ready\n")
	w.End(t)
	if _, err := os.Stat(mark); err != nil {
		t.Errorf("no SIGTERM: %v", err)
	}
}

// A verb that prints changes exits as soon as the reader of stdout is gone, not
// only at the next change.
func TestUnread(t *testing.T) {
	n := program.StartNode(t)
	for _, verb := range []string{"watch", "wait"} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		var stderr bytes.Buffer
		if status := program.Run(t.Context(), []string{"-a", n.Addr, verb, "/a"}, nil, nil, w, &stderr); status != cli.StatusDone || stderr.Len() > 0 {
			t.Errorf("%s: status %d, stderr %q", verb, status, &stderr)
		}
		w.Close()
	}
}

// All verbs of this package except watch report that they were interrupted.
func TestInterrupted(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, verb := range [][]string{{"wait", "/**"}, {"get", "/a", "--rev", "1000"}} {
			r := n.Start(t, verb...)
			r.Interrupt()
			if status := <-r.Status; status != cli.StatusError || !strings.HasSuffix(r.Stderr.String(), ": interrupted\n") {
				t.Errorf("%v: status %d, stderr %q", verb, status, r.Stderr)
			}
		}
	})
}

// TestWatchers checks that a watch prints the changes of all clients as they
// happen.
func TestWatchers(t *testing.T) {
	n := program.StartNode(t)
	base := revOf(t, n)
	clitest.Step{Line: "set /w/a old"}.On(t, n)
	snapshot := n.Start(t, "watch", "/w/*", "--snapshot")
	snapshot.Expect(t, fmt.Sprintf("/w/a %d set 3\nold\n", base+1))
	next := n.Start(t, "wait", "/w/b", "--from", fmt.Sprint(base+2))
	child := n.Start(t, "watch", "/w/*", "--from", fmt.Sprint(base+2), "--exec", "--", "sh", "-c",
		`echo "$DOOZER_PATH $DOOZER_REV $DOOZER_KIND $(cat)"`)
	clitest.Step{Line: "txn", Stdin: "set /w/b x\ndel /w/a\nset /other x\n"}.On(t, n)
	changes := fmt.Sprintf("/w/b %d set 1\nx\n/w/a %d del 0\n\n", base+2, base+2)
	snapshot.Expect(t, changes)
	snapshot.End(t)
	next.Expect(t, fmt.Sprintf("/w/b %d set 1\nx\n", base+2))
	child.Expect(t, fmt.Sprintf("/w/b %d set x\n/w/a %d del \n", base+2, base+2))
	child.End(t)
}

func TestPrintEvent(t *testing.T) {
	at := time.Date(2026, 1, 2, 4, 4, 5, 600, time.FixedZone("", 3600))
	file := client.File{Path: "/a b", Value: []byte("x\ny"), Rev: 7, Time: at, Author: "me", Message: "<why>"}
	tests := []struct {
		name, text, json string
		ev               client.Event
	}{
		{"set", "/a b 7 set 3\nx\ny\n",
			`{"path":"/a b","rev":7,"kind":"set","time":"2026-01-02T03:04:05.0000006Z","author":"me","message":"<why>","value":"x\ny"}` + "\n",
			client.Event{File: file}},
		{"empty", "/a 1 set 0\n\n",
			`{"path":"/a","rev":1,"kind":"set","time":"","author":"","message":"","value":""}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 1}}},
		{"binary", "/a 1 set 2\n\xff\x00\n",
			`{"path":"/a","rev":1,"kind":"set","time":"","author":"","message":"","value_base64":"/wA="}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 1, Value: []byte("\xff\x00")}}},
		{"del", "/a 2 del 0\n\n",
			`{"path":"/a","rev":2,"kind":"del","time":"","author":"","message":""}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 2}, Del: true}},
	}
	for _, tt := range tests {
		for format, want := range map[cli.FormatFlag]string{cli.FormatText: tt.text, cli.FormatJSON: tt.json} {
			got := output.Written(t, func(out *bufio.Writer) error { return printEvent(out, format, tt.ev) })
			if got != want {
				t.Errorf("%s as %s: got %q, want %q", tt.name, format, got, want)
			}
		}
	}
}

// If watch and wait start before the store, they print one message, wait for the
// store and then work normally.
func TestWaitForStore(t *testing.T) {
	for _, verb := range []string{"watch", "wait"} {
		program.OnNode(t, func(t *testing.T, n *clitest.Node) {
			n.Cluster.Nodes()[0].Stop()
			w := n.Start(t, verb, "/a", "--from", "11")
			synctest.Sleep(time.Minute)
			if got := w.Stderr.String(); strings.Count(got, "\n") != 1 ||
				!strings.HasPrefix(got, "doozer: "+verb+" /a: no node can be reached") || !strings.HasSuffix(got, "; waiting for the store\n") {
				t.Errorf("%s: stderr %q", verb, got)
			}
			n.Cluster.Nodes()[0].Restart()
			w.Expect(t, fmt.Sprintf("/a %d set 1\nx\n", n.Write(t, "/a", "x")))
			w.End(t)
		})
	}
}

// --timeout limits the wait for the store, and the error names the reason. An
// interrupt ends the wait immediately. With a bad target there is no wait.
func TestWaitForStoreEnds(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Cluster.Nodes()[0].Stop()
		began := time.Now()
		w := n.Start(t, "watch", "/a", "--timeout", "20s")
		if status := <-w.Status; status != cli.StatusError || time.Since(began) != 20*time.Second ||
			!strings.Contains(w.Stderr.String(), "check that doozerd is running") {
			t.Errorf("--timeout: status %d after %v, stderr %q", status, time.Since(began), w.Stderr)
		}
		w = n.Start(t, "wait", "/a")
		time.Sleep(time.Second) // simulated time
		w.Interrupt()
		if status := <-w.Status; status != cli.StatusError || !strings.HasSuffix(w.Stderr.String(), "interrupted\n") {
			t.Errorf("interrupt: status %d, stderr %q", status, w.Stderr)
		}
		w = program.Start(t, "doozer:?x=1", "watch", "/a")
		if status := <-w.Status; status != cli.StatusUsage {
			t.Errorf("bad target: status %d, stderr %q", status, w.Stderr)
		}
	})
}
