package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// longRunning has a command line for each verb that runs or waits until it is stopped. Those with
// a command need real time.
var longRunning = map[string]string{
	"archive":       "archive archive",
	"barrier":       "barrier --count 2 b",
	"dump":          "dump --follow /app",
	"elect":         "elect --observe e",
	"load":          "load -",
	"lock":          "lock held -- true",
	"once":          "once job --every 24h -- true",
	"queue work":    "queue work q -- true",
	"redis status":  "redis status --watch",
	"registry join": "registry join web h:80 -- sleep 600",
	"registry ls":   "registry ls --watch web",
	"render":        "render template rendered",
	"run":           "run --count 1 service -- sleep 600",
	"wait":          "wait /never",
	"watch":         "watch /app",
}

// TestNothingSilent checks that each long-running verb reports an outage and its end, and exits
// if the store is replaced.
func TestNothingSilent(t *testing.T) {
	need.Slow(t)
	checkCovered(t, verbsWhere(func(*cobra.Command) bool { return true }), slices.Collect(maps.Keys(longRunning)), map[string]string{
		"it ends by itself": readingVerbs + ", add, apply, backup, check, cp, del, edit, forget, locks, mv, revert, ring, sequence, set, touch, " +
			"txn, undo, access add, access apply, access ls, access rm, cluster cancel, cluster level, cluster remove, cluster size, " +
			"cluster swap, flag rm, flag set, queue delete, queue kick, queue put, redis conf, redis history, redis init, redis pause, " +
			"redis promote, redis remove, redis resume, redis switch",
		"TestRealNothingSilent has it": "redis agent",
		"it outlasts a replaced store": "exec",
		"an outage is its result":      "status",
		"it does not use this cluster": localVerbs,
	})
	t.Chdir(t.TempDir())
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		lines := slices.Collect(maps.Values(longRunning))
		loseStore(scene{t, n}, slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, " -- ") }))
	})
}

// TestRealNothingSilent is TestNothingSilent for all verbs, in real time.
func TestRealNothingSilent(t *testing.T) {
	need.Tier(t, need.Long)
	t.Chdir(t.TempDir())
	s := scene{t, program.StartNode(t)}
	holder := s.session(s.DB, session.TTL(time.Hour))
	_, err := lock.Acquire(t.Context(), holder, "held")
	s.must(err)
	_, err = election.Campaign(t.Context(), holder, "led", "")
	s.must(err)
	mute, err := net.Listen("tcp", "127.0.0.1:0") // in place of Redis
	s.must(err)
	defer mute.Close()
	agent := "redis agent -g g --dir agent --no-kill --redis " + mute.Addr().String()
	loseStore(s, append(slices.Collect(maps.Values(longRunning)), "elect led -- true", longHolder, agent))
}

// longHolder has a lock whose TTL outlasts all outages of loseStore.
const longHolder = "lock --ttl 10m mine -- sleep 600"

// backgroundVerb is a verb of loseStore.
type backgroundVerb struct {
	stderr output.Buffer
	status chan int
	ended  time.Time // set before status is sent
}

// startAll runs command lines until the test ends. The stdin of load has a step, and stays open.
func startAll(s scene, lines []string) map[string]*backgroundVerb {
	const step = `{"follow":"/copy/**","cluster":"00","epoch":1}` + "\n" + `{"complete":1}` + "\n"
	all := map[string]*backgroundVerb{}
	for _, line := range lines {
		b := &backgroundVerb{status: make(chan int, 1)}
		all[line] = b
		s.start(func(ctx context.Context) error {
			var in io.Reader = strings.NewReader("")
			if line == longRunning["load"] {
				r, w := io.Pipe()
				defer r.Close()
				go io.WriteString(w, step)
				in = r
			}
			args := append([]string{"-a", s.Addr}, strings.Fields(line)...)
			status := s.Node.Run(ctx, args, os.Environ(), in, io.Discard, &b.stderr)
			b.ended = time.Now()
			b.status <- status
			return nil
		})
	}
	return all
}

// loseStore runs command lines through a short outage, a long one, and a replacement of the store.
func loseStore(s scene, lines []string) {
	s.Write(s.T, "/app/a", "")
	s.run("redis init -g g --nodes 3")
	saveAs(s.T, "template", `{{get "/app/a"}}`)
	all := startAll(s, lines)
	node := s.Cluster.Nodes()[0]
	outage, back := regexp.MustCompile(`waiting for the store`), regexp.MustCompile(`the (store|session) is back`)
	hasLines := func(b *backgroundVerb, outages, returns int) bool {
		text := b.stderr.String()
		return len(outage.FindAllString(text, -1)) == outages && len(back.FindAllString(text, -1)) == returns
	}
	expect := func(when string, outages, returns int) {
		s.Helper()
		poll.Retry(s.T, when, func() (err error) {
			anyEnded := false
			for line, b := range all {
				hasEnded := len(b.status) > 0
				anyEnded = anyEnded || hasEnded
				if hasEnded || !hasLines(b, outages, returns) {
					err = errors.Join(err, fmt.Errorf("%s: has ended: %v; stderr:\n%s", line, hasEnded, &b.stderr))
				}
			}
			if anyEnded {
				s.Fatal(when, err)
			}
			return err
		})
	}
	time.Sleep(5 * time.Second)
	node.Restart()
	time.Sleep(12 * time.Second)
	expect("after a restart", 0, 0)
	node.Crash()
	time.Sleep(25 * time.Second)
	expect("in an outage", 1, 0)
	node.Restart()
	expect("after the outage", 1, 1)

	node.Crash()
	s.must(os.RemoveAll(node.Dir()))
	replaced := time.Now()
	node.Restart()
	expect("while another cluster responds", 2, 1)
	for line, b := range all {
		want := cli.StatusError
		if line == longHolder {
			want = cli.StatusLost
		}
		select {
		case status := <-b.status:
			lasted := b.ended.Sub(replaced)
			isExplained := hasLines(b, 2, 1) && strings.Contains(b.stderr.String(), "the store was replaced by another cluster")
			if status != want || lasted < 30*time.Second || !isExplained {
				s.Errorf("%s: status %d after %v, stderr:\n%s", line, status, lasted, &b.stderr)
			}
		case <-time.After(30*time.Second + clitest.TimeoutSlack):
			s.Errorf("%s still runs; stderr:\n%s", line, &b.stderr)
		}
	}
}
