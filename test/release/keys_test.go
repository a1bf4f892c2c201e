package release

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// keysFile contains the key files of a cluster with one node, and that node's data:
// a file in /app, another in /ops, and a rule that lets web.key read only /app. The
// keys protect no other data.
const keysFile = "keys.tar.gz"

// recordKeys creates keysFile with the programs of a release.
func recordKeys(t *testing.T, release string, old programs) {
	t.Helper()
	dir := t.TempDir()
	if got := play(t, "", old, fmt.Sprintf("doozerd init --dir %s --key %s/key a=127.0.0.1", dir, dir)); got.status != 0 {
		t.Fatalf("init: status %d: %s", got.status, got.output)
	}
	n := startKeyed(t, old, dir, "a")
	for _, line := range []string{
		"doozer set /app/a 1", "doozer set /ops/a 2", "doozer access add web --read '/app/**' --out " + dir + "/web.key",
	} {
		if got := play(t, n.uri("key"), old, line); got.status != 0 {
			t.Fatalf("%s: status %d: %s", line, got.status, got.output)
		}
	}
	n.Kill()
	packFiles(t, filepath.Join(release, keysFile), dir, "a.node cluster.key key web.key a")
}

// TestKeys checks that the key files of each release still work: the keys of the
// node and the clients, and cluster.key, which creates the file of another node.
func TestKeys(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	for _, release := range releasesWith(t, keysFile) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			unpack(t, filepath.Join(release, keysFile), dir)
			n := startKeyed(t, now, dir, "a")
			for _, step := range []struct {
				key, line string
				status    int
				out       string
			}{
				{"key", "doozer get /app/a", 0, "1"},
				{"key", "doozer get /ops/a", 0, "2"},
				{"a.node", "doozer get /ops/a", 0, "2"},
				{"web.key", "doozer get /app/a", 0, "1"},
				{"web.key", "doozer get /ops/a 2>/dev/null", 2, ""},
				{"web.key", "doozer set /app/a 3 2>/dev/null", 2, ""},
				{"key", "doozerd init --dir " + dir + " --add b=127.0.0.1 >/dev/null", 0, ""},
			} {
				if got := play(t, n.uri(step.key), now, step.line); got.status != step.status || got.output != step.out {
					t.Errorf("%s with %s: status %d, output %q; want %d, %q", step.line, step.key, got.status, got.output, step.status, step.out)
				}
			}
			b := startKeyed(t, now, dir, "b", "--join", n.addr)
			if got := play(t, b.uri("web.key"), now, "doozer get /app/a"); got.output != "1" {
				t.Errorf("the node that joined returns %q", got.output)
			}
		})
	}
}

// keyedNode is a node that was started with its key file.
type keyedNode struct {
	*testbed.Process
	dir, addr string
}

func (n *keyedNode) uri(key string) string {
	return fmt.Sprintf("doozer:?ca=%s&key=%s", n.addr, filepath.Join(n.dir, key))
}

// startKeyed starts the node with the key file NAME.node and the data in NAME, both
// in dir, and returns when it serves.
func startKeyed(t *testing.T, p programs, dir, name string, args ...string) *keyedNode {
	t.Helper()
	n := &keyedNode{dir: dir, addr: loopback.Addr(t)}
	log := filepath.Join(dir, name+".log")
	var err error
	n.Process, err = testbed.StartProcess(log, p.doozerd, append([]string{"--node", filepath.Join(dir, name+".node"), "--data-dir", filepath.Join(dir, name),
		"--listen", n.addr, "--peer-listen", loopback.Addr(t), "--web", "false"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	testbed.Eventually(t, readLimit, "node "+name+" serves", func() (bool, string) {
		return play(t, n.uri("key"), p, "doozer rev --timeout 1s").status == 0, testbed.Tail(log, 5)
	})
	return n
}
