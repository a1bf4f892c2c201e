//go:build !race

// The traced process would be too slow with the race detector. Other tests look for
// races.

package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/store"
)

// tracedEnv makes TestPowerCutOfARealNode run the traced process. Its value is the
// directory of the nodes.
const tracedEnv = "BOOT_TEST_TRACED"

// tracedPath and tracedValue return the path and the value of write i of the traced
// cluster. The writes use 7 paths in turn.
func tracedPath(i int) string  { return fmt.Sprintf("/k/%d", i%7) }
func tracedValue(i int) string { return fmt.Sprintf("write-%05d-%s", i, strings.Repeat("v", i%5*200)) }

// TestPowerCutOfARealNode runs three nodes under strace, and extracts from the
// trace all changes that node b made to its disk: identity, log, checkpoints, and a
// snapshot that was staged and installed, all with the real bbolt. It then
// reconstructs b's directory as a power cut after some of these calls could leave
// it, without data that was not synced, and starts a node on it. The node must
// start, and must have all writes that b had shown before the power cut.
func TestPowerCutOfARealNode(t *testing.T) {
	if dir := os.Getenv(tracedEnv); dir != "" {
		tracedCluster(t, dir)
		return
	}
	dir := t.TempDir()
	ops := trace(t, dir)
	b := filepath.Join(dir, "b")
	points, crashes := 24, 1
	if need.AtLeast(need.Long) {
		points = len(ops)
		crashes = 3
	}
	var own []int // indexes of calls that change b's disk
	installed := false
	for i, op := range ops {
		if strings.HasPrefix(op.Path, b+"/") || op.Path == b {
			own = append(own, i)
			installed = installed || op.Call == "rename" && strings.HasSuffix(op.Path, "state.db.staged") && len(own) > 100
		}
	}
	if len(own) < 100 || !installed {
		t.Fatalf("only %d calls, snapshot installed: %v: the trace does not cover enough", len(own), installed)
	}
	chosen := map[int]bool{}
	rng := rand.New(rand.NewPCG(1, 3))
	for i, at := range own {
		op := ops[at]
		// Changes of names are rare, so prefer the moments after them.
		rare := op.Call == "rename" || (op.Call == "unlink" || op.Call == "openat") && i%4 == 0
		chosen[at] = points >= len(own) || rare || rng.IntN(len(own)) < points
	}
	fs := faultfs.New()
	mark := 0
	cuts := 0
	kinds := map[string]int{}
	for i, op := range ops {
		if n, ok := strings.CutPrefix(string(op.Data), "mark "); ok && op.Call == "write" {
			fmt.Sscan(n, &mark)
		}
		if err := fs.Replay(op, b); err != nil {
			t.Fatal(err)
		}
		for crash := 0; chosen[i] && crash < crashes; crash++ {
			cuts++
			kinds[op.Call]++
			if err := startsAfter(t, fs.CrashClone(rng), b, mark); err != nil {
				t.Fatalf("power cut after call %d, %v, after write %d was shown: %v", i, op, mark, err)
			}
		}
	}
	t.Logf("%d power cuts at %d calls of node b's disk: %v", cuts, len(own), kinds)
}

// startsAfter starts node b on the files that survived, and looks for all writes up
// to mark.
func startsAfter(t *testing.T, fs *faultfs.MemFS, dir string, mark int) error {
	to, err := os.MkdirTemp(t.TempDir(), "cut")
	if err != nil {
		return err
	}
	defer os.RemoveAll(to)
	// The directories themselves were created long before.
	if err := errors.Join(fs.Restore(dir, to), os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	n, err := Start(Config{
		Name: "b", DataDir: to, Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false", Version: "test",
		Cluster: "a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3", CheckpointBytes: minCheckpointBytes,
	})
	if err != nil {
		return err
	}
	defer StopAll(context.Background(), []*Node{n})
	// The state must contain all writes up to its last one.
	have := 0
	err = nil
	n.machine.View(func(s *store.Store) {
		for k := range 7 {
			if f, missing := s.Get(fmt.Sprintf("/k/%d", k), 0); missing == nil {
				i := 0
				fmt.Sscanf(string(f.Value()), "write-%05d", &i)
				if string(f.Value()) != tracedValue(i) || i%7 != k {
					err = fmt.Errorf("/k/%d is %.30q", k, f.Value())
				}
				have = max(have, i)
			}
		}
		for i := max(1, have-6); i <= have; i++ {
			if f, missing := s.Get(tracedPath(i), 0); missing != nil || string(f.Value()) != tracedValue(i) {
				err = errors.Join(err, fmt.Errorf("the state has write %d but not %d", have, i))
			}
		}
	})
	if err != nil {
		return err
	}
	// Later writes must be in the log, committed or not.
	first, firstErr := n.wal.FirstIndex()
	last, lastErr := n.wal.LastIndex()
	entries, err := n.wal.Entries(max(first, 1), last+1, 1<<40)
	if err := errors.Join(firstErr, lastErr, err); err != nil && last >= first {
		return err
	}
	for i := have + 1; i <= mark; i++ {
		found := false
		for _, e := range entries {
			found = found || bytes.Contains(e.GetData(), []byte(tracedValue(i)))
		}
		if !found {
			return fmt.Errorf("write %d, which b had applied, is missing: the state ends with write %d, and the log has entries %d to %d", i, have, first, last)
		}
	}
	return nil
}

// trace runs the traced process and returns its system calls.
func trace(t *testing.T, dir string) []faultfs.TraceOp {
	t.Helper()
	need.Strace(t)
	log := filepath.Join(t.TempDir(), "trace")
	cmd := exec.Command("strace", "-f", "-y", "-xx", "-s", "67108864", "-o", log, "-e", "trace="+faultfs.TraceCalls, "-e", "signal=none",
		os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), tracedEnv+"="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the traced nodes: %v\n%s", err, out)
	}
	f, err := os.Open(log)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	ops, err := faultfs.ReadTrace(f)
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

// tracedCluster makes b write identity, log, checkpoints and a snapshot. It prints
// the writes that b has applied to standard output.
func tracedCluster(t *testing.T, dir string) {
	c := overTCP(t)
	c.dir = dir
	start := func(names ...string) {
		for _, name := range names {
			cfg := c.config(name)
			cfg.CheckpointBytes = minCheckpointBytes
			c.startWith(name, cfg)
		}
	}
	i := 0
	write := func(count int, show bool) {
		for range count {
			i++
			c.set("a", tracedPath(i), tracedValue(i))
			if !show {
				continue
			}
			poll.Retry(t, "the write at b", func() (err error) {
				c.nodes["b"].machine.View(func(s *store.Store) {
					if f, getErr := s.Get(tracedPath(i), 0); getErr != nil || string(f.Value()) != tracedValue(i) {
						err = fmt.Errorf("missing: %v", getErr)
					}
				})
				return err
			})
			fmt.Fprintf(os.Stdout, "mark %d\n", i)
		}
	}
	start("a", "b", "c")
	c.ready()
	write(30, true)
	last, err := c.nodes["b"].wal.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	c.stop("b")
	behind := func(name string) bool {
		first, err := c.nodes[name].wal.FirstIndex()
		return err == nil && first > last+1
	}
	for i < 80 || !behind("a") || !behind("c") {
		write(1, false)
	}
	start("b")
	poll.Until(t, "a snapshot at b", func() bool { return strings.Contains(c.logs.String(), "snapshot installed") })
	write(20, true)
}
