package boot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
)

// jewel is a value that the tests of damage find on the disk.
const jewel = "family jewels"

// harms are the ways in which a disk damages a file.
var harms = map[string]func(path string) error{
	"flipped": rewrite(func(b []byte) []byte {
		for _, at := range vital(b) {
			b[at] ^= 1
		}
		return b
	}),
	"zeroed": rewrite(func(b []byte) []byte {
		for _, at := range vital(b) {
			block := b[at&^511:]
			clear(block[:min(512, len(block))])
		}
		return b
	}),
	"cut":     rewrite(func(b []byte) []byte { return b[:vital(b)[0]] }),
	"emptied": rewrite(func([]byte) []byte { return nil }),
	"deleted": os.Remove,
}

// vital returns the offsets of the jewel in a file. In a JSON file it returns the last digit's
// offset, so that the file stays valid if the lowest bit changes.
func vital(b []byte) (offsets []int) {
	if b[0] == '{' {
		return []int{bytes.LastIndexAny(b, "0123456789")}
	}
	for at := range b {
		if bytes.HasPrefix(b[at:], []byte(jewel)) {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

func rewrite(change func([]byte) []byte) func(path string) error {
	return func(path string) error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, change(b), 0o600)
	}
}

// damage harms the file of a stopped node that matches a pattern.
func (c *testCluster) damage(name, pattern string, harm func(path string) error) {
	c.t.Helper()
	paths, err := filepath.Glob(filepath.Join(c.dir, name, pattern))
	if err != nil || len(paths) != 1 {
		c.t.Fatalf("%s matches %q, %v; want one file", pattern, paths, err)
	}
	if err := harm(paths[0]); err != nil {
		c.t.Fatal(err)
	}
}

// startWithJewel starts a cluster whose nodes have the jewel in their logs and checkpoints.
func (c *testCluster) startWithJewel() {
	c.t.Helper()
	for _, name := range []string{"a", "b", "c"} {
		cfg := c.config(name)
		cfg.CheckpointBytes = minCheckpointBytes
		cfg.SegmentBytes = 256 << 10
		cfg.SwapAfter = 3 * time.Second
		c.startWith(name, cfg)
	}
	c.ready()
	c.set("a", "/jewel", jewel)
	poll.Until(c.t, "c has the jewel in its checkpoint", func() bool {
		c.set("c", "/filler", strings.Repeat("x", minCheckpointBytes))
		b, err := os.ReadFile(filepath.Join(c.dir, "c", datadir.StateFile))
		return err == nil && bytes.Contains(b, []byte(jewel))
	})
	c.set("c", "/last", "1")
}

// wantWhole waits until the running nodes are the voters, and there is no other member.
func (c *testCluster) wantWhole() {
	c.t.Helper()
	c.ready()
	var ids []uint64
	for _, n := range c.nodes {
		ids = append(ids, n.id.ID)
	}
	slices.Sort(ids)
	for name, n := range c.nodes {
		poll.Retry(c.t, "the members at "+name, func() error {
			if m := n.consensus.Members(); !slices.Equal(m.Voters, ids) || len(m.Learners) > 0 || m.Joint() {
				return fmt.Errorf("%+v, want the voters %v", m, ids)
			}
			return nil
		})
	}
}

// digests returns the hashes of the log and the checkpoint in dir, by name. The hash of any
// other file is zero, since each start rewrites it.
func digests(t *testing.T, dir string) map[string][32]byte {
	t.Helper()
	sums := map[string][32]byte{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || strings.HasSuffix(name, ".tmp") {
			return err
		}
		sums[name] = [32]byte{}
		if name != datadir.StateFile && !strings.HasSuffix(name, ".wal") {
			return nil
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		sums[name] = sha256.Sum256(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

// TestDamagedNodeReturns damages each file of a stopped node in each way. The node must vote
// again with all data. It may keep its id only after a harm that is listed as harmless.
func TestDamagedNodeReturns(t *testing.T) {
	all := slices.Sorted(maps.Keys(harms))
	for _, row := range []struct {
		file     string
		quick    string   // the only harm below the long tier
		harmless []string // harms that may need no rejoin
	}{
		{"state.db", "flipped", nil},
		{"log/*.wal", "cut", []string{"flipped", "zeroed"}}, // the checkpoint has the jewel
		{"identity.json", "flipped", nil},
		{"past.json", "deleted", nil},
		{"peers.json", "flipped", []string{"deleted"}},
		{"nodes.json", "zeroed", []string{"deleted"}},
		{"spare.json", "emptied", all},
	} {
		for _, harm := range all {
			if harm != row.quick && !need.AtLeast(need.Long) {
				continue
			}
			t.Run(filepath.Base(row.file)+" "+harm, func(t *testing.T) {
				if row.file != "state.db" {
					need.Slow(t)
				}
				simulate(t, func(t *testing.T, c *testCluster) {
					c.startWithJewel()
					c.stop("c")
					c.damage("c", row.file, harms[harm])
					c.set("a", "/later", "1")
					c.start("c")
					c.wantWhole()

					aside := datadir.DamagedDirs(filepath.Join(c.dir, "c"))
					id := c.nodes["c"].id.ID
					rejoined := id == 4 && len(aside) == 1
					stayed := id == 3 && len(aside) == 0
					if !rejoined && !(stayed && slices.Contains(row.harmless, harm)) {
						t.Errorf("c has id %d, and has set aside %q", id, aside)
					}
					if warning := c.nodes["c"].warnings(); strings.Contains(warning, "rejoined with id 4") != rejoined {
						t.Errorf("c has id %d, and warns %q", id, warning)
					}
					c.stop("a")
					for path, want := range map[string]string{"/jewel": jewel, "/last": "1", "/later": "1"} {
						if got, err := c.get("c", path); got != want || err != nil {
							t.Errorf("%s is %q, %v; want %q", path, got, err, want)
						}
					}
				})
			})
		}
	}
}

// TestVanishedEndOfTheLog checks a loss that only the leader can notice.
func TestVanishedEndOfTheLog(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		c.stop("c") // so that it does not lead
		c.start("c")
		c.ready()
		old := t.TempDir()
		dir := filepath.Join(c.dir, "c")
		synctest.Wait() // no file may change during the copy
		if err := os.CopyFS(old, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		c.set("c", "/later", "1")
		time.Sleep(time.Second) // the leader learns that c has the entry
		c.stop("c")
		if err := errors.Join(os.RemoveAll(dir), os.Rename(old, dir)); err != nil {
			t.Fatal(err)
		}
		c.start("c")
		if err := c.exit("c"); !errors.Is(err, consensus.ErrMissingEntries) {
			t.Fatalf("the node failed with %v, want %v", err, consensus.ErrMissingEntries)
		}
		c.start("c")
		c.wantWhole()
	})
}

// TestDyingDisk checks that each rejoin has a new id and keeps the old files, and that the node
// gives up until an operator has removed them.
func TestDyingDisk(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		dir := filepath.Join(c.dir, "c")
		own := filepath.Join(dir, "notes.txt")
		for i := range datadir.MaxDamagedDirs {
			c.stop("c")
			c.damage("c", datadir.StateFile, harms["emptied"])
			before := digests(t, dir)
			maps.DeleteFunc(before, func(name string, _ [32]byte) bool {
				return strings.HasPrefix(name, "damaged-") || name == "notes.txt" || name == repairsFile
			})
			if err := os.WriteFile(own, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			c.start("c") // the previous successor does not vote yet
			c.ready()
			if got, want := c.nodes["c"].id.ID, uint64(4+i); got != want {
				t.Fatalf("rejoin %d has id %d, want %d", i+1, got, want)
			}
			if kept := digests(t, datadir.DamagedDirs(dir)[i]); !maps.Equal(kept, before) {
				t.Errorf("rejoin %d has set aside %x, want %x", i+1, kept, before)
			}
			if _, err := os.Stat(own); err != nil {
				t.Errorf("the rejoin has moved a file of the operator: %v", err)
			}
		}
		c.wantWhole()
		c.stop("c")
		c.damage("c", datadir.StateFile, harms["emptied"])
		c.wantRefusal(c.config("c"), "the disk was damaged 2 times before")
		if err := os.RemoveAll(datadir.DamagedDirs(dir)[0]); err != nil {
			t.Fatal(err)
		}
		c.start("c")
		c.wantWhole()
	})
}

// wantRefusal checks that a node refuses to start, and leaves its files alone.
func (c *testCluster) wantRefusal(cfg Config, want string) {
	c.t.Helper()
	before := digests(c.t, cfg.DataDir)
	if err := c.refusal(cfg); !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
		c.t.Errorf("the start failed with %q, want one line with %q", err, want)
	}
	if after := digests(c.t, cfg.DataDir); !maps.Equal(before, after) {
		c.t.Errorf("the files have changed from %x to %x", before, after)
	}
}

// moveLog replaces the log of a data directory with a symbolic link, and returns its path.
func (c *testCluster) moveLog(dir string) string {
	log := filepath.Join(dir, datadir.LogDir)
	if err := errors.Join(os.Rename(log, dir+"-log"), os.Symlink(dir+"-log", log)); err != nil {
		c.t.Fatal(err)
	}
	return log
}

func TestDamagedNodeStaysOut(t *testing.T) {
	need.Slow(t)
	for _, row := range []struct {
		name    string
		prepare func(*testCluster, *Config)
		want    string
	}{
		{"turned off", func(_ *testCluster, cfg *Config) { cfg.NoRejoin = true }, "with an empty directory and --join"},
		{"no majority", func(c *testCluster, _ *Config) { c.stop("b") }, "no majority confirms"},
		{"the log is a link", func(c *testCluster, cfg *Config) { c.moveLog(cfg.DataDir) }, "check that it is mounted"},
		{"the log is not mounted", func(c *testCluster, cfg *Config) {
			log := c.moveLog(cfg.DataDir)
			old, err := datadir.Salvage(cfg.DataDir)
			if err == nil {
				err = errors.Join(old.Save(cfg.DataDir), os.Remove(log), os.Mkdir(log, 0o700))
			}
			if err != nil {
				c.t.Fatal(err)
			}
		}, "check that it is mounted"},
		{"asked to leave", func(c *testCluster, _ *Config) {
			c.startWith("d", c.joining("d", "d", c.nodes["a"].Addr()))
			c.ready()
			c.stop("d") // so that it can't take over
			if err := c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "c"}}); err != nil {
				c.t.Fatal(err)
			}
		}, "an operator has asked to remove this node"},
		{"replaced", func(c *testCluster, _ *Config) {
			c.startWith("c2", c.joining("c", "c2", c.nodes["a"].Addr()))
			c.wantWhole()
			c.role("a", 3, "")
			c.stop("c2")
		}, "has removed this node"},
		{"another cluster with the same names and addresses", func(c *testCluster, _ *Config) {
			a, b := c.nodes["a"].Addr(), c.nodes["b"].Addr()
			c.stop("a", "b")
			for name, addr := range map[string]string{"a": a, "b": b, "c": c.addr()} {
				cfg := c.config(name)
				cfg.DataDir += "-other"
				cfg.Listen = addr
				c.startWith(name, cfg)
			}
			c.ready()
			c.stop("c")
		}, "or never had it"},
		{"the flags of another node", func(c *testCluster, cfg *Config) {
			c.damage("c", datadir.IdentityFile, harms["cut"])
			cfg.Name = "b"
		}, "belongs to node c"},
	} {
		t.Run(row.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *testCluster) {
				c.startWithJewel()
				c.stop("c")
				c.damage("c", datadir.StateFile, harms["emptied"])
				cfg := c.config("c")
				row.prepare(c, &cfg)
				c.wantRefusal(cfg, row.want)
			})
		})
	}
}

func TestDamagedSingleNodeRefusesAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("a")
		cfg.Cluster = ""
		cfg.PeerListen = c.addr()
		c.startWith("a", cfg)
		c.ready()
		c.stop("a")
		c.damage("a", datadir.StateFile, harms["emptied"])
		began := time.Now()
		c.wantRefusal(cfg, fmt.Sprintf(remedyAlone, cfg.DataDir))
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the node has waited %v for other nodes", waited)
		}
	})
}

// TestRejoinAfterAPowerCut starts the damaged node first, and without flags for its cluster.
func TestRejoinAfterAPowerCut(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		a, b, own := c.config("a"), c.config("b"), c.config("c")
		a.Listen = c.nodes["a"].Addr()
		b.Listen = c.nodes["b"].Addr()
		own.Name = ""
		own.Cluster = ""
		peerAddr := c.nodes["c"].PeerAddr()
		c.stop("c", "a", "b")
		c.damage("c", datadir.IdentityFile, os.Remove)
		started := make(chan *Node)
		go func() {
			n, err := Start(own)
			if err != nil {
				t.Error(err)
			}
			started <- n
		}()
		time.Sleep(20 * time.Second)
		c.startWith("a", a)
		c.startWith("b", b)
		n := <-started
		if n == nil {
			return
		}
		c.nodes["c"] = n
		c.wantWhole()
		c.stop("c")
		if got := c.startWith("c", own).PeerAddr(); got != peerAddr {
			t.Errorf("the peer address has changed from %s to %s", peerAddr, got)
		}
		c.wantWhole()
	})
}

// TestRejoinAtAnUpgrade damages a directory without spare.json, as earlier versions leave it.
func TestRejoinAtAnUpgrade(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		c.stop("c")
		c.damage("c", "spare.json", os.Remove)
		c.damage("c", datadir.StateFile, harms["flipped"])
		c.start("c")
		c.wantWhole()
	})
}

// TestJoinedNodeRejoins checks that a node with --join does not take a directory without
// identity, log and checkpoint for a new one. It would get its old id again.
func TestJoinedNodeRejoins(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		c.stop("c")
		cfg := c.joining("c", "c2", c.nodes["a"].Addr())
		c.startWith("c", cfg)
		c.wantWhole()
		c.stop("c")
		for _, file := range []string{datadir.IdentityFile, datadir.LogDir, datadir.StateFile} {
			c.damage("c2", file, os.RemoveAll)
		}
		if id := c.startWith("c", cfg).id.ID; id != 5 {
			t.Errorf("the node has id %d, want 5", id)
		}
		c.wantWhole()
	})
}

func TestRejoinWithKeys(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		var members []keys.Member
		for _, name := range []string{"a", "b", "c"} {
			members = append(members, keys.Member{Name: name, Host: "127.0.0.1", Client: c.addr(), Peer: c.addr(), Web: c.addr()})
		}
		if err := keys.Init(c.dir, filepath.Join(c.dir, "admin.key"), members); err != nil {
			t.Fatal(err)
		}
		start := func(name string) *Node {
			cfg := c.config(name)
			cfg.Name = ""
			cfg.Cluster = ""
			cfg.Listen = ""
			cfg.NodeFile = filepath.Join(c.dir, keys.NodeFile(name))
			return c.startWith(name, cfg)
		}
		for _, m := range members {
			start(m.Name)
		}
		c.wantWhole()
		c.stop("c")
		c.damage("c", datadir.IdentityFile, harms["zeroed"])
		if n := start("c"); n.id.ID != 4 || !n.id.Keyed {
			t.Errorf("the node has the identity %+v, want id 4 and a key", n.id)
		}
		c.wantWhole()
	})
}
