package boot

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// precious is a value that tests look for in files.
const precious = "PRECIOUS-VALUE"

// target returns the offset of the last copy of precious in data, and otherwise its middle.
func target(data []byte) int {
	if at := bytes.LastIndex(data, []byte(precious)); at >= 0 {
		return at
	}
	return len(data) / 2
}

// overwrite changes a file in place, at the offset that change returns.
func overwrite(path string, change func(data []byte) (at int, with []byte)) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(io.LimitReader(f, 1<<20)) // the rest of state.db is unused
	if err == nil {
		at, with := change(data)
		_, err = f.WriteAt(with, int64(at))
	}
	return errors.Join(err, f.Close())
}

// flipBit changes a bit in each copy of precious, and otherwise in the middle of the file.
func flipBit(path string) error {
	return overwrite(path, func(data []byte) (int, []byte) {
		if !bytes.Contains(data, []byte(precious)) {
			data[len(data)/2] ^= 1
		}
		return 0, bytes.ReplaceAll(data, []byte(precious), []byte("Q"+precious[1:]))[:target(data)+1]
	})
}

// liveHarms are the ways in which a file can be damaged.
var liveHarms = map[string]func(path string) error{
	"bit": flipBit,
	"block": func(path string) error {
		return overwrite(path, func(data []byte) (int, []byte) {
			at := target(data) &^ 4095
			return at, make([]byte, min(4096, len(data)-at))
		})
	},
	"cut": func(path string) error {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.Truncate(path, int64(target(data)))
	},
	"emptied": func(path string) error { return os.Truncate(path, 0) },
	"deleted": os.Remove,
}

// scrubbing starts nodes that scrub often, and have small segments.
func (c *testCluster) scrubbing(every time.Duration, names ...string) {
	c.t.Helper()
	for _, name := range names {
		cfg := c.config(name)
		cfg.ElectionTimeout = 0
		cfg.SegmentBytes = 64 << 10
		cfg.scrubInterval = every
		c.startWith(name, cfg)
	}
}

// roles returns the name of the leader and of a follower.
func (c *testCluster) roles() (leader, follower string) {
	c.t.Helper()
	c.ready()
	for name, n := range c.nodes {
		if n.consensus.Leader() == n.id.ID {
			leader = name
		} else {
			follower = name
		}
	}
	return leader, follower
}

// fill writes precious to two segments and to the checkpoint of each node.
func (c *testCluster) fill() {
	c.t.Helper()
	c.set("a", "/old", precious)
	c.set("a", "/filler/1", strings.Repeat("x", 40<<10))
	c.set("a", "/filler/2", strings.Repeat("x", 40<<10))
	c.set("a", "/new", precious)
	c.ready()
	for _, n := range c.nodes {
		if _, err := n.consensus.CheckpointNow(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
}

// fileOf returns the path of a file of a node.
func (c *testCluster) fileOf(name, file string) string {
	dir := filepath.Join(c.dir, name)
	segments, _ := filepath.Glob(filepath.Join(dir, datadir.LogDir, "*.wal"))
	switch file {
	case "old segment":
		return segments[len(segments)-2]
	case "new segment":
		return segments[len(segments)-1]
	}
	return filepath.Join(dir, file)
}

// harm damages a file of a node.
func (c *testCluster) harm(name, file string, how func(path string) error) {
	c.t.Helper()
	synctest.Wait() // the node may be replacing that file
	if err := how(c.fileOf(name, file)); err != nil {
		c.t.Fatal(err)
	}
}

// repaired waits until a node has reported count repairs.
func (c *testCluster) repaired(name string, count int) {
	c.t.Helper()
	n := c.nodes[name]
	poll.Until(c.t, fmt.Sprintf("repair %d of %s", count, name), func() bool { return n.Err() != nil || n.repairsMetric() >= count })
	if err := n.Err(); err != nil {
		c.t.Fatal(err)
	}
}

// checkFiles checks that the files of a node have /old and /new as they are now. It starts
// a copy of the directory, so that a checkpoint at the stop can't hide anything.
func (c *testCluster) checkFiles(name string) {
	c.t.Helper()
	synctest.Wait() // no file may change during the copy
	cfg := c.nodes[name].cfg
	count := c.nodes[name].repairsMetric()
	saved := filepath.Join(c.dir, "copy")
	err := os.CopyFS(saved, os.DirFS(cfg.DataDir))
	for name := range c.nodes {
		c.stop(name)
	}
	if err := errors.Join(err, os.RemoveAll(cfg.DataDir), os.Rename(saved, cfg.DataDir)); err != nil {
		c.t.Fatal(err)
	}
	n := c.startWith(name, cfg)
	n.machine.View(func(st *store.Store) {
		for _, path := range []string{"/old", "/new"} {
			if e, err := st.Get(path, 0); err != nil || string(e.Value()) != precious {
				c.t.Errorf("%s after a restart: %v, %v", path, e, err)
			}
		}
	})
	if now := n.repairsMetric(); now != count {
		c.t.Errorf("the start has raised the number of repairs from %d to %d", count, now)
	}
}

// TestScrub damages each kind of file of a running leader and follower in each way.
func TestScrub(t *testing.T) {
	t.Parallel()
	files := []string{datadir.StateFile, "old segment", "new segment", datadir.IdentityFile, "peers.json", "nodes.json", "past.json", "spare.json"}
	quick := []string{"state.db/cut", "old segment/bit", "new segment/deleted", "peers.json/bit"}
	for _, file := range files {
		for how, harm := range liveHarms {
			t.Run(file+"/"+how, func(t *testing.T) {
				if !slices.Contains(quick, file+"/"+how) {
					need.Tier(t, 3)
				}
				if file != "old segment" {
					need.Slow(t)
				}
				simulate(t, func(t *testing.T, c *testCluster) {
					c.scrubbing(5*time.Second, "a", "b", "c")
					c.fill()
					leader, follower := c.roles()
					c.harm(leader, file, harm)
					c.harm(follower, file, harm)
					c.repaired(leader, 1)
					c.repaired(follower, 1)
					c.set(follower, "/after", "1")
					c.ready()
					for name, n := range c.nodes {
						if (name == leader || name == follower) != (n.repairsMetric() == 1) {
							t.Errorf("node %s has made %d repairs", name, n.repairsMetric())
						}
					}
					c.checkFiles(leader)
				})
			})
		}
	}
}

// TestScrubFindsNothing scrubs busy nodes. One of them has a file of an earlier version.
func TestScrubFindsNothing(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.scrubbing(20*time.Millisecond, "a", "b", "c")
		c.ready()
		c.harm("a", "peers.json", func(path string) error {
			data, err := os.ReadFile(path)
			return errors.Join(err, os.Truncate(path, int64(len(bytes.TrimSpace(data))+1))) // without a checksum
		})
		for range 3 {
			c.fill()
		}
		if logs := c.logs.String(); strings.Contains(logs, "damaged") || !strings.Contains(logs, "scrubbed") {
			t.Error("the nodes have found damage, or have not scrubbed")
		}
	})
}

// TestIsDamage checks that a node without free descriptors begins no repair, which would fail.
func TestIsDamage(t *testing.T) {
	for cause, want := range map[error]bool{syscall.EIO: true, syscall.ENOENT: true, syscall.EMFILE: false, syscall.ENFILE: false} {
		if got := isDamage(&os.PathError{Op: "open", Err: cause}); got != want {
			t.Errorf("%v: %t", cause, got)
		}
	}
}

// backup saves a backup through db, and checks that it loads.
func (c *testCluster) backup(db *client.Client) (from string, err error) {
	var b bytes.Buffer
	if err := db.Backup(c.t.Context(), &b); err != nil {
		if b.Len() > 0 {
			c.t.Errorf("%d bytes were sent before %v", b.Len(), err)
		}
		return "", err
	}
	h, _, err := state.LoadBackup(bufio.NewReader(&b), nil)
	if err != nil {
		c.t.Errorf("the backup does not load: %v", err)
	}
	return h.Node, nil
}

// A backup comes from memory, so a damaged checkpoint doesn't affect it.
func TestBackupIgnoresDamagedCheckpoint(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		db := c.open(c.single(0).Addr())
		c.harm("a", datadir.StateFile, flipBit)
		if _, err := c.backup(db); err != nil {
			t.Error(err)
		}
	})
}

// TestBackupAvoidsNode checks that a client turns to other nodes after backups that failed
// halfway, as they do at an older node with a damaged disk.
func TestBackupAvoidsNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.scrubbing(0, "a", "b", "c")
		leader, _ := c.roles()
		db := c.open(c.nodes[leader].Addr())
		r, refusing := io.Pipe()
		_ = r.Close()
		for range 2 {
			if err := db.Backup(t.Context(), refusing); err == nil {
				t.Fatal("a backup to a closed pipe has succeeded")
			}
		}
		for _, wantLeader := range []bool{true, false} {
			if from, err := c.backup(db); err != nil || (from == leader) != wantLeader {
				t.Errorf("the backup is from %q, and %s leads: %v", from, leader, err)
			}
		}
	})
}

// TestFollowerNeedsDamagedData lets a follower catch up with a leader whose files are damaged.
// If the third node is down, no peer can confirm the leader's state before the repair.
func TestFollowerNeedsDamagedData(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	for _, row := range []struct {
		name  string
		needs []string // the damaged files
		alone bool
	}{
		{name: "log and checkpoint", needs: []string{"old segment", datadir.StateFile}},
		{name: "without a majority", needs: []string{"old segment", datadir.StateFile}, alone: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *testCluster) {
				c.scrubbing(0, "a", "b", "c")
				c.ready()
				c.stop("c")
				c.fill()
				c.stop("a", "b")
				c.scrubbing(0, "a", "b") // with empty caches
				leader, follower := c.roles()
				for _, file := range row.needs {
					c.harm(leader, file, flipBit)
				}
				if row.alone {
					c.stop(follower)
				}
				c.scrubbing(0, "c")
				c.repaired(leader, 1)
				if v, err := c.get("c", "/old"); v != precious {
					t.Errorf("the follower has %q, %v", v, err)
				}
				if w := c.nodes[leader].warnings(); !strings.Contains(w, "is damaged at offset") {
					t.Errorf("the warning is %q", w)
				}
				c.checkFiles(leader)
			})
		})
	}
}

// single starts a store of one node, called a.
func (c *testCluster) single(scrubInterval time.Duration) *Node {
	c.spec = "a=" + c.addr()
	c.scrubbing(scrubInterval, "a")
	c.fill()
	return c.nodes["a"]
}

func TestSingleNodeRepairs(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.single(time.Second)
		c.harm("a", "new segment", flipBit)
		c.harm("a", datadir.StateFile, flipBit)
		c.repaired("a", 1)
		c.checkFiles("a")
	})
}

// TestDamageReturns damages a file again after each repair. The node must keep serving, slow
// down its repairs, and make the last one when it stops.
func TestDamageReturns(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(time.Second)
		// The pauses are random, and last at least half of 1, 2, 4 and 8 minutes. So the rest of
		// the test runs in the fourth pause only if it follows the fourth repair.
		begin := time.Now()
		for n.repairsMetric() < 4 && time.Since(begin) < 8*time.Minute {
			c.harm("a", datadir.StateFile, flipBit)
			synctest.Sleep(10 * time.Second)
		}
		if count, took := n.repairsMetric(), time.Since(begin); count != 4 || took < 210*time.Second {
			t.Fatalf("%d repairs in %v", count, took)
		}
		c.harm("a", datadir.StateFile, liveHarms["emptied"])
		c.set("a", "/after", "1")
		if _, err := n.consensus.CheckpointNow(t.Context()); !errors.Is(err, consensus.ErrDamaged) {
			t.Errorf("a checkpoint: %v", err)
		}
		if w := n.warnings(); !strings.Contains(w, "not yet repaired") {
			t.Errorf("the warning is %q", w)
		}
		c.stop("a")
		c.scrubbing(0, "a")
		if v, err := c.get("a", "/after"); v != "1" {
			t.Errorf("after a restart: %q, %v", v, err)
		}
	})
}

// TestRepairFails checks that failing repairs don't fill the disk, and that a node stops if
// it would keep writing to a deleted file.
func TestRepairFails(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(time.Second)
		segments := func() int {
			names, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, datadir.LogDir, "*.wal"))
			return len(names)
		}
		before := segments()
		c.harm("a", "state.db.staged/in-the-way", func(path string) error { return os.MkdirAll(path, 0o700) })
		c.harm("a", "old segment", flipBit)
		poll.Until(t, "two repairs fail", func() bool { return strings.Count(c.logs.String(), "the repair failed") >= 2 })
		if now := segments(); now != before+1 || n.repairsMetric() != 0 {
			t.Errorf("%d segments instead of %d, and %d repairs", now, before, n.repairsMetric())
		}
		c.set("a", "/after", "1")
		c.harm("a", "new segment", os.Remove)
		if err := c.exit("a"); !strings.Contains(err.Error(), "was deleted") {
			t.Error(err)
		}
	})
}

// TestWrongMemoryIsNotSaved changes a value in the memory of a node, but not its hash.
func TestWrongMemoryIsNotSaved(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(time.Second)
		n.machine.View(func(st *store.Store) {
			e, _ := st.Get("/old", 0)
			e.Value()[0] ^= 1
		})
		c.harm("a", "past.json", flipBit)
		poll.Until(t, "the repair fails", func() bool { return strings.Contains(c.logs.String(), "don't match their hash") })
		c.checkFiles("a")
	})
}

func TestCheckpointWhenQuietAndAtStop(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(0)
		c.set("a", "/quiet", "1")
		poll.Until(t, "a checkpoint has the write", func() bool { return n.db.Meta().Index == n.consensus.Applied() })
		c.set("a", "/last", "1")
		c.stop("a")
		if have, want := n.db.Meta().Index, n.consensus.Applied(); have != want {
			t.Errorf("after a stop, the checkpoint ends at %d of %d", have, want)
		}
	})
}

func TestNoSpareCheckpointsOnLowDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.spec = "a=" + c.addr()
		cfg := c.config("a")
		cfg.CheckpointBytes = 1 << 60 // no disk has room for that
		n := c.startWith("a", cfg)
		c.ready()
		before := n.db.Meta().Index
		c.set("a", "/quiet", "1")
		time.Sleep(3 * time.Minute) // simulated time
		c.stop("a")
		if after := n.db.Meta().Index; after != before {
			t.Errorf("the checkpoint has moved from %d to %d", before, after)
		}
	})
}

// TestRestartsBoundTheLog restarts a node, always before a regular checkpoint is due.
func TestRestartsBoundTheLog(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.spec = "a=" + c.addr()
		cfg := c.config("a")
		cfg.SegmentBytes = 64 << 10
		cfg.CheckpointBytes = 64 << 10
		for range 20 {
			n := c.startWith("a", cfg)
			c.set("a", "/x", strings.Repeat("x", 40<<10))
			if size := n.wal.Size(); size > 6*cfg.CheckpointBytes {
				t.Fatalf("the log has %d bytes", size)
			}
			c.stop("a")
		}
	})
}

func TestScrubPauses(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(0)
		for range 10 {
			c.set("a", "/x", strings.Repeat("x", scrubStep/8))
		}
		began := time.Now()
		if err := n.scrub(t.Context()); err != nil || time.Since(began) < scrubPause {
			t.Errorf("a scrub took %v: %v", time.Since(began), err)
		}
	})
}

// TestRepairChecksItsResult damages a file again while the repair waits for a majority.
func TestRepairChecksItsResult(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		for _, name := range []string{"a", "b", "c"} {
			cfg := c.config(name)
			cfg.ElectionTimeout = 0
			cfg.limits.State.HashEvery = 1 << 20 // a hash of the last entry would confirm the repair at once
			c.startWith(name, cfg)
		}
		c.ready()
		c.set("a", "/x", "later than the hashes that the peers have reported")
		c.stop("b", "c")
		n := c.nodes["a"]
		c.harm("a", "peers.json", flipBit)
		_ = n.scrub(t.Context())
		poll.Until(t, "the file is written again", func() bool { return n.member.MetadataFiles().Scrub() == nil })
		c.harm("a", "peers.json", flipBit)
		poll.Until(t, "a repair is reported", func() bool { return n.repairsMetric() > 0 })
		if !strings.Contains(c.logs.String(), "the repair failed") {
			t.Error("the first repair has counted as a success")
		}
		if w := n.scrubber.warning(); w != "" {
			t.Errorf("after the second repair, the warning is %q", w)
		}
	})
}

// TestDoubtfulStateIsNotSaved checks that a quarantined node repairs nothing from its memory, and
// that a node that has failed makes no last checkpoint.
func TestDoubtfulStateIsNotSaved(t *testing.T) {
	for name, doubt := range map[string]func(*testing.T, *Node){
		"quarantined": func(t *testing.T, n *Node) {
			n.machine.SetQuarantine("its hash differs")
			if _, err := n.rewriteFiles(t.Context(), t.Context()); err == nil || !strings.Contains(err.Error(), "the node is quarantined") {
				t.Errorf("a repair: %v", err)
			}
		},
		"failed": func(t *testing.T, n *Node) {
			n.fail(errors.New("a fault"))
			n.Stop(t.Context())
		},
	} {
		simulateAs(t, name, func(t *testing.T, c *testCluster) {
			n := c.single(0)
			before := n.db.Meta().Index
			c.set("a", "/after", "1")
			doubt(t, n)
			if after := n.db.Meta().Index; after != before {
				t.Errorf("the checkpoint has moved from %d to %d", before, after)
			}
		})
	}
}

func TestFailedCheckpointAtStopIsLogged(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(0)
		c.set("a", "/after", "1")
		if err := n.db.Close(); err != nil {
			t.Fatal(err)
		}
		c.stop("a")
		if !strings.Contains(c.logs.String(), "no checkpoint at the stop") {
			t.Error("the log has no warning")
		}
	})
}
