package main

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// writeRow is a command line that writes to the store.
type writeRow struct {
	verb, args, stdin string
	// before prepares the store. Its result replaces ARG in args.
	before func(scene) string
	// check, if not nil, examines a run that has changed the store and failed.
	check func(scene, *clitest.Invocation)
	// isQuick selects the row for the first tier.
	isQuick bool
}

// runAll returns a function that runs command lines, and returns the output of the last.
func runAll(all ...string) func(scene) string {
	return func(s scene) (out string) {
		for _, line := range all {
			out = s.run("%s", line)
		}
		return out
	}
}

// writeRows returns the rows of TestNoWriteIsHidden. dir has the file web, which is an access rule.
func writeRows(dir string) []writeRow {
	file, twoRevs := runAll("set /d/a 1"), runAll("set /d/a 1", "set /d/a 2")
	job := runAll("queue put q x --delay 1h")
	return []writeRow{
		{verb: "set", args: "/a x"},
		{verb: "add", args: "/a x"},
		{verb: "touch", args: "/d/a", before: file},
		{verb: "del", args: "-r /d", before: file},
		{verb: "cp", args: "-r /d /e", before: file},
		{verb: "mv", args: "/d /e", before: file},
		{verb: "txn", stdin: "set /a x\n"},
		{verb: "load", args: "-", stdin: `{"path":"/a","value":"x"}`},
		{verb: "apply", args: dir + " /d --yes"},
		{verb: "undo", args: "ARG", before: twoRevs},
		{verb: "revert", args: "/d --to ARG", before: func(s scene) string { rev := file(s); s.run("set /d/a 2"); return rev }},
		{verb: "forget", args: "/d/a", before: twoRevs},
		{verb: "sequence", args: "s"},
		{verb: "queue put", args: "q x"},
		{verb: "queue kick", args: "q --count 2", before: func(s scene) string { return job(s) + job(s) }},
		{verb: "queue delete", args: "q ARG", before: func(s scene) string { return job(s) + " " + job(s) }},
		{verb: "flag set", args: "on 1 --wait web --timeout 10s", before: useFlag, isQuick: true},
		{verb: "flag rm", args: "on --wait web --timeout 10s", before: useFlag},
		{verb: "ring", args: "r new"},
		{verb: "ring", args: "r add a h:1", before: runAll("ring r new")},
		{verb: "lock", args: "k --break ARG", before: keepLock},
		{verb: "access add", args: "web --read /a", check: wantWorkingKey, isQuick: true},
		{verb: "access add", args: "web --read /a --token", check: func(s scene, inv *clitest.Invocation) {
			if inv.Stdout.Len() == 0 {
				s.Error("the token is lost")
			}
		}},
		{verb: "access rm", args: "web", before: runAll("access add web --read /a")},
		{verb: "access apply", args: dir + " --yes"},
		{verb: "cluster size", args: "3", isQuick: true},
		{verb: "cluster remove", args: "b", before: joinStandby},
		{verb: "cluster swap", args: "a b", before: joinStandby},
		{verb: "redis init", args: "--group g"},
		{verb: "redis conf", args: "nodes=5", before: redisGroup},
		{verb: "redis pause", before: redisGroup},
		{verb: "redis resume", before: runAll("redis init --group g", "redis pause")},
		{verb: "redis remove", args: "b", before: redisGroup},
		{verb: "redis switch", before: redisGroup},
		{verb: "redis promote", args: "b --accept-loss", before: redisGroup},
	}
}

// admitsWrite matches an error that reports a write, or an unknown outcome.
var admitsWrite = regexp.MustCompile(`outcome unknown|perhaps up to|\d+ \w+ were|was changed at rev|is forgotten`)

// TestNoWriteIsHidden loses all replies from some request on, for a verb's first write and for each
// later request. The verb then ends with its timeout or an interrupt. If the store has changed, the
// error must admit that.
func TestNoWriteIsHidden(t *testing.T) {
	dir := t.TempDir()
	saveAs(t, dir+"/web", "read /a\n")
	var tested []string
	for _, row := range writeRows(dir) {
		tested = append(tested, row.verb)
		t.Run(row.verb, func(t *testing.T) {
			if !row.isQuick {
				need.Slow(t)
			}
			t.Parallel()
			for _, interrupts := range need.Size([]bool{true}, []bool{true, false}) {
				hidable := 0
				for k, reached := 1, true; reached; k++ {
					var failedAfterWrite bool
					if reached, failedAfterWrite = row.loseReplies(t, k, interrupts); failedAfterWrite {
						hidable++
					}
				}
				if hidable == 0 {
					t.Errorf("no run has failed after a write; interrupts: %t", interrupts)
				}
			}
		})
	}
	sometimesWrite := []string{"lock", "redis conf", "ring"}
	checkCovered(t, append(verbsWhere(writes), sometimesWrite...), tested, map[string]string{
		"it writes as set does":              "edit",
		"it makes the request of other rows": "cluster cancel, cluster level",
	})
}

// loseReplies runs the line on a new cluster, and loses all replies from request k on. It reports
// whether there was such a request, and whether the verb has failed after a write.
func (row writeRow) loseReplies(t *testing.T, k int, interrupts bool) (reached, failedAfterWrite bool) {
	o := doozertest.Options{Keys: strings.HasPrefix(row.verb, "access")}
	program.OnCluster(t, o, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.URI()
		s := scene{t, n}
		line := row.verb + " " + row.args
		if row.before != nil {
			line = strings.Replace(line, "ARG", row.before(s), 1)
		}
		before := currentRev(t, n.DB)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		deaf, isDeaf := deafFrom(*n, k, func() {
			if interrupts {
				time.AfterFunc(time.Second, cancel)
			}
		})
		var inv clitest.Invocation
		var stderr output.Buffer // a verb's timers write to it too
		inv.Status = deaf.Run(ctx, clitest.Words(t, line), []string{"DOOZER_URI=" + n.Addr}, strings.NewReader(row.stdin), &inv.Stdout, &stderr)
		reached = isDeaf.Load()
		if inv.Status == cli.StatusDone {
			return
		}
		failedAfterWrite = hasWritten(s, before)
		if !failedAfterWrite {
			return
		}
		text := stderr.String()
		promisesNoChange := inv.Status == cli.StatusCondition || inv.Status == cli.StatusNoFile || strings.Contains(text, "nothing was")
		if promisesNoChange || !admitsWrite.MatchString(text) {
			t.Errorf("%s, without replies from request %d on: the store has changed, but status %d, %q", line, k, inv.Status, text)
		}
		if row.check != nil {
			row.check(s, &inv)
		}
	})
	return reached, failedAfterWrite
}

// deafFrom returns a copy of n whose verbs receive nothing once they send request k, and then
// calls began. Their first write is request 1.
func deafFrom(n clitest.Node, k int, began func()) (_ *clitest.Node, isDeaf *atomic.Bool) {
	isDeaf = new(atomic.Bool)
	var requests atomic.Int64
	n.Options = append(n.Options, client.WithDialOptions(grpc.WithChainUnaryInterceptor(connectFirst)))
	n.Intercept(func(m any) {
		isLater := requests.Load() > 0 && strings.HasSuffix(fmt.Sprintf("%T", m), "Request")
		if (isWrite(m) || isLater) && requests.Add(1) == int64(k) {
			isDeaf.Store(true)
			began()
		}
	})
	n.Options = append(n.Options, client.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := n.Cluster.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return deafConn{conn, isDeaf}, nil
	})))
	return &n, isDeaf
}

// connectFirst completes the handshake before a change of members, which has its own connection.
func connectFirst(ctx context.Context, method string, req, res any, cc *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if isWrite(req) {
		cc.Connect()
		for state := cc.GetState(); state != connectivity.Ready && cc.WaitForStateChange(ctx, state); {
			state = cc.GetState()
		}
	}
	return next(ctx, method, req, res, cc, opts...)
}

// isWrite reports whether a message is a request that changes the store.
func isWrite(m any) bool {
	_, isWish := m.(*doozerpb.WishRequest)
	req, _ := m.(*doozerpb.Request)
	return isWish || req.GetSet() != nil || req.GetDel() != nil || req.GetTxn() != nil
}

// deafConn discards what it receives while isDeaf is set.
type deafConn struct {
	net.Conn
	isDeaf *atomic.Bool
}

func (c deafConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.isDeaf.Load() {
			return n, err
		}
	}
}

// hasWritten reports whether a client has changed a file after rev, except for sessions.
func hasWritten(s scene, rev int64) bool {
	for ev, err := range s.DB.Log(s.Context(), "/**", client.From(rev+1)) {
		s.must(err)
		if !strings.HasPrefix(ev.Author, "node ") && !strings.HasPrefix(ev.Path, "/session/") {
			return true
		}
	}
	return false
}

// joinStandby adds the node b, which doesn't vote.
func joinStandby(s scene) string {
	s.Cluster.Join("b")
	return ""
}

// keepLock keeps the lock k, and returns its fencing token.
func keepLock(s scene) string {
	owner := s.session(s.DB)
	held, err := lock.Acquire(s.Context(), owner, "k")
	s.must(err)
	s.must(owner.Keep(s.Context()))
	return fmt.Sprint(held.Token())
}

// useFlag starts a program of the group web that uses the flag on.
func useFlag(s scene) string {
	s.run("flag set on 0")
	f, err := flags.Open(s.Context(), s.DB, "web", flags.Config{})
	s.must(err)
	s.Cleanup(func() { f.Close() })
	f.Int("on", 0)
	s.eventually("the program has reported", func() bool { used, _ := flags.Used(s.Context(), s.DB, "web", "on"); return used })
	return ""
}

// redisGroup creates a group without agents. Its master is a, and b has no session.
func redisGroup(s scene) string {
	s.run("redis init --group g --nodes 2")
	s.Write(s.T, "/session/1.a", "{}")
	s.Write(s.T, "/redis/g/node/a", `{"addr":"10.0.0.1:6379","session":"1.a"}`)
	s.Write(s.T, "/redis/g/node/b", `{"addr":"10.0.0.2:6379"}`)
	s.Write(s.T, "/redis/g/master", `{"state":"running","node":"a","addr":"10.0.0.1:6379","session":"1.a"}`)
	return ""
}

// wantWorkingKey checks that access add has printed a key that the store accepts.
func wantWorkingKey(s scene, inv *clitest.Invocation) {
	key := s.TempDir() + "/web.key"
	saveAs(s.T, key, inv.Stdout.String())
	s.run("-a %s find /a", key)
	clitest.Step{Line: "access add web --read /a", Stderr: `.*nothing to change.*--new-key\n`}.On(s.T, s.Node)
}
