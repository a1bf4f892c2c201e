package cluster_test

import (
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const refusedStatus = 2

// withFlags returns a copy of a node's command line with new values for some flags.
func withFlags(args []string, changes ...string) []string {
	args = slices.Clone(args)
	for i := 0; i < len(changes); i += 2 {
		at := slices.Index(args, changes[i])
		args[at+1] = changes[i+1]
	}
	return args
}

// expectRefusal runs doozerd with args. It checks that doozerd exits with status 2
// and one line that matches all words.
func expectRefusal(t *testing.T, c *testbed.Cluster, args []string, words ...string) {
	t.Helper()
	logPath := filepath.Join(t.TempDir(), "refused.log")
	status, out, err := c.RunOnce(args, logPath)
	if err != nil {
		t.Fatal(err)
	}
	checkRefusal(t, status, out, words...)
}

// checkRefusal checks the status and the output of a process that refused to start.
// It ignores INFO messages.
func checkRefusal(t *testing.T, status int, out string, words ...string) {
	t.Helper()
	out = strings.TrimSpace(regexp.MustCompile(`(?m)^time=.* level=INFO .*\n`).ReplaceAllString(out, ""))
	t.Logf("status %d: %s", status, out)
	if status != refusedStatus {
		t.Errorf("status %d, want %d", status, refusedStatus)
	}
	if out == "" || strings.Contains(out, "\n") {
		t.Errorf("want one line, got %d", len(strings.Split(out, "\n")))
	}
	for _, w := range words {
		if !regexp.MustCompile(`(?i)` + w).MatchString(out) {
			t.Errorf("the line does not match %q", w)
		}
	}
}

func TestRefusals(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	a, b := c.Node("a"), c.Node("b")
	load := startLoad(loadOptions{writers: 4, clients: clients(c, 1)})
	load.await(t, 300)
	other := start(t, testbed.Options{NoStart: true}) // for free addresses and other members
	free := other.Node("a")
	at := func(n *testbed.Node) []string {
		return []string{"--listen", n.Listen(), "--peer-listen", n.PeerListen(), "--web", n.WebAddr()}
	}
	quoted := func(n *testbed.Node) string { return regexp.QuoteMeta(n.DataDir()) }

	t.Run("data directory in use", func(t *testing.T) {
		expectRefusal(t, c, withFlags(a.Args(), at(free)...), quoted(a), "use")
	})
	b.Term()
	t.Run("data of another node", func(t *testing.T) {
		args := withFlags(a.Args(), append(at(free), "--data-dir", b.DataDir())...)
		expectRefusal(t, c, args, quoted(b), "another node|node .?b")
	})
	t.Run("data of another cluster", func(t *testing.T) {
		members := strings.NewReplacer("a=", "x=", "c=", "y=").Replace(c.MemberList(b))
		expectRefusal(t, c, withFlags(b.Args(), "--cluster", members), quoted(b), "cluster")
	})
	t.Run("own name missing", func(t *testing.T) {
		members := strings.Replace(c.MemberList(b), "b=", "z=", 1)
		expectRefusal(t, c, withFlags(b.Args(), "--cluster", members), "cluster", `\bb\b`)
	})
	for _, flag := range []string{"--listen", "--peer-listen", "--web"} {
		t.Run("port in use: "+flag, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			addr := ln.Addr().String()
			args := withFlags(b.Args(), flag, addr)
			if flag == "--peer-listen" {
				args = withFlags(args, "--cluster", strings.Replace(c.MemberList(b), "b="+b.PeerListen(), "b="+addr, 1))
			}
			expectRefusal(t, c, args, regexp.QuoteMeta(addr), "in use")
		})
	}
	t.Run("unknown flag", func(t *testing.T) { expectRefusal(t, c, b.Args("--no-such-flag"), "no-such-flag") })
	b.Restart()
	load.await(t, 100)
	verify(c, c.Client(), loadDir, load.stop())
}

// segment is a log segment of a stopped node that a test can damage.
type segment struct {
	path string
	b    []byte
	used int // length up to the last byte that is not zero
}

func (s *segment) write(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(s.path, s.b, 0o644); err != nil {
		t.Fatal(err)
	}
}

// killedUnderLoad kills a follower while the load continues.
func killedUnderLoad(t *testing.T, c *testbed.Cluster) (*load, *testbed.Node, *segment) {
	t.Helper()
	load := startLoad(loadOptions{writers: 8, clients: clients(c, 2), valueSize: 500})
	load.await(t, 1000)
	n := c.Others(c.Leader())[0]
	n.Kill()
	path := largestFile(t, n.DataDir(), regexp.MustCompile(`(?i)(wal|log|seg)`))
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return load, n, &segment{path, b, len(strings.TrimRight(string(b), "\x00"))}
}

func TestDamagedLog(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	load, n, log := killedUnderLoad(t, c)
	at := log.used / 2
	log.b[at] ^= 0x40
	log.write(t)
	t.Logf("flipped a bit at %d of %d bytes in %s", at, log.used, log.path)
	expectRefusal(t, c, n.Args("--no-rejoin"), regexp.QuoteMeta(filepath.Base(log.path)), "damage|corrupt|checksum|crc")
	n.Restart()
	if !strings.Contains(n.Output(), "rejoined") {
		t.Errorf("node %s does not report a rejoin:\n%s", n.Name, n.Tail(20))
	}
	verify(c, c.Client(), loadDir, load.stop())
}

// TestTornLog clears the last sector of a node's log, like a crash before the last
// batch was synced. The node removes the torn entries and receives them again from
// the leader. But in this test, the node may have synced and acknowledged them. In
// that case it must detect the loss and refuse to continue.
func TestTornLog(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	const sector = 512
	c := start(t, testbed.Options{})
	load, n, log := killedUnderLoad(t, c)
	clear(log.b[(log.used-1)/sector*sector:])
	log.write(t)
	n.Start()
	ready := false
	testbed.Eventually(t, testbed.StartLimit, "the node is ready or refuses to start", func() (bool, string) {
		code, body := n.Web("/readyz")
		ready = code == http.StatusOK
		return ready || !n.Running(), body
	})
	load.await(t, 100)
	if ready && n.Running() {
		t.Log("the node removed the torn entries and continues")
	} else {
		lines := strings.Split(strings.TrimSpace(n.Output()), "\n")
		checkRefusal(t, n.ExitStatus(), lines[len(lines)-1], "lost log entries")
	}
	verify(c, c.Client(), loadDir, load.stop())
}

// largestFile returns the largest file below dir whose relative path matches.
func largestFile(t *testing.T, dir string, match *regexp.Regexp) string {
	t.Helper()
	var found string
	var size int64 = -1
	var all []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		all = append(all, path)
		rel, err := filepath.Rel(dir, path)
		if err == nil && match.MatchString(rel) && info.Size() > size {
			found = path
			size = info.Size()
		}
		return err
	})
	if err != nil || found == "" {
		t.Fatalf("no file like %v among %q: %v", match, all, err)
	}
	return found
}
