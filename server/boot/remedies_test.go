package boot

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
)

// These tests play an operator who does only what the errors say, until a node serves.

// outcome is how the operator gets a serving node.
type outcome string

const (
	started   outcome = "started"
	removed   outcome = "removed the file"
	recovered outcome = "recovered"
	gaveUp    outcome = "gave up the writes that can't be proved"
	restored  outcome = "restored a backup"
)

var (
	adviceAlone = regexp.MustCompile(`run 'doozerd recover --data-dir (\S+) --into NEW'$`)
	adviceLost  = regexp.MustCompile(`use --into with --lost (\S+)$`)
)

const (
	adviceAll    = "run 'doozerd recover --into NEW' with a --data-dir for each node"
	adviceJoin   = "this node with an empty directory and --join"
	adviceRemove = "remove it, and start again"
	adviceBackup = "restore a backup"
)

// tryStart starts a node. An error must be one short line that names the damaged file.
func (c *testCluster) tryStart(cfg Config, file string) error {
	c.t.Helper()
	n, err := Start(cfg)
	if err == nil {
		c.nodes[cfg.Name] = n
		return nil
	}
	if strings.HasSuffix(file, "segment") {
		file = `\.wal|log has no segments|segment \d+`
	}
	line := strings.ReplaceAll(err.Error(), c.dir, "")
	if !regexp.MustCompile(file).MatchString(line) || strings.Contains(line, "\n") || len(line) > 700 {
		c.t.Errorf("the error is %q, want one short line with %s", line, file)
	}
	return err
}

// rescue runs recover on dirs, follows its refusals, and starts node a on the result.
func (c *testCluster) rescue(dirs ...string) outcome {
	c.t.Helper()
	cfg := c.config("a")
	cfg.DataDir = filepath.Join(c.dir, "new")
	how := recovered
	_, err := restore.RecoverAll(c.t.Context(), dirs, cfg.DataDir, nil)
	if err != nil {
		lost := adviceLost.FindStringSubmatch(err.Error())
		switch {
		case strings.Contains(err.Error(), "\n"):
		case lost != nil:
			how = gaveUp
			_, err = restore.RecoverAll(c.t.Context(), dirs, cfg.DataDir, strings.Split(lost[1], ","))
		case strings.Contains(err.Error(), adviceBackup) && !strings.Contains(err.Error(), "other nodes"):
			how = restored
			_, err = restore.FromBackup(c.t.Context(), restore.Options{From: filepath.Join(c.dir, "backup"), DataDir: cfg.DataDir, Name: "a"})
		}
	}
	if err != nil {
		c.t.Fatalf("the advice leads nowhere: %v", err)
	}
	c.startWith("a", cfg)
	return how
}

// wantPrecious checks that a node serves what fill has written, and accepts a write.
func (c *testCluster) wantPrecious(name string) {
	c.t.Helper()
	c.set(name, "/after", "1")
	for _, path := range []string{"/old", "/new"} {
		if got, err := c.get(name, path); got != precious {
			c.t.Errorf("%s is %q, %v", path, got, err)
		}
	}
}

func (c *testCluster) dirs(names ...string) (dirs []string) {
	for _, name := range names {
		dirs = append(dirs, filepath.Join(c.dir, name))
	}
	return dirs
}

// damagedFile is a row of the tests below.
type damagedFile struct {
	file  string
	quick string    // the only harm below the long tier
	want  []outcome // besides started
}

// eachHarm calls f for each way to damage each file.
func eachHarm(t *testing.T, rows []damagedFile, f func(c *testCluster, file string, harm func(string) error) outcome) {
	t.Parallel()
	for _, row := range rows {
		for _, how := range slices.Sorted(maps.Keys(liveHarms)) {
			if how != row.quick && !need.AtLeast(need.Long) {
				continue
			}
			simulateAs(t, row.file+" "+how, func(t *testing.T, c *testCluster) {
				got := f(c, row.file, liveHarms[how])
				mayStart := how != row.quick
				if !slices.Contains(row.want, got) && !(got == started && mayStart) {
					t.Errorf("the operator %s, want %q", got, row.want)
				}
				c.wantPrecious("a")
			})
		}
	}
}

// rescueAlone starts the only node, and does what its error says.
func (c *testCluster) rescueAlone(file string) outcome {
	c.t.Helper()
	err := c.tryStart(c.config("a"), file)
	if err == nil {
		return started
	}
	if strings.Contains(err.Error(), adviceRemove) {
		c.damage("a", file, os.Remove)
		c.start("a")
		return removed
	}
	dir := adviceAlone.FindStringSubmatch(err.Error())
	if dir == nil {
		c.t.Fatalf("the error has no next step: %v", err)
	}
	return c.rescue(dir[1])
}

func TestRemediesForOneNode(t *testing.T) {
	need.Slow(t)
	eachHarm(t, []damagedFile{
		{"state.db", "bit", []outcome{recovered}},
		{"old segment", "", []outcome{gaveUp}}, // see wal.ErrEndInDoubt
		{"new segment", "cut", []outcome{gaveUp}},
		{"identity.json", "block", []outcome{recovered}},
		{"nodes.json", "emptied", []outcome{removed}},
		{"past.json", "", []outcome{gaveUp}},
		{"spare.json", "", nil},
	}, func(c *testCluster, file string, harm func(string) error) outcome {
		c.single(0)
		c.stop("a")
		c.harm("a", file, harm)
		return c.rescueAlone(file)
	})
}

// Giving up later writes can't help if the first ones are gone.
func TestRemedyWithoutAnyGoodCopy(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(0)
		c.saveBackup(n, filepath.Join(c.dir, "backup"))
		if _, err := n.rewriteFiles(t.Context(), t.Context()); err != nil { // drops the old segments
			t.Fatal(err)
		}
		c.stop("a")
		c.harm("a", datadir.StateFile, flipBit)
		if got := c.rescueAlone(datadir.StateFile); got != restored {
			t.Errorf("the operator %s", got)
		}
		c.wantPrecious("a")
	})
}

// recover needs to know whose directory it is.
func TestRemedyWithoutAnIdentity(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.single(0)
		c.stop("a")
		c.harm("a", datadir.IdentityFile, flipBit)
		c.harm("a", "spare.json", flipBit)
		cfg := c.config("a")
		cfg.Cluster = ""
		if err := c.tryStart(cfg, datadir.IdentityFile); err == nil || !strings.Contains(err.Error(), adviceBackup) {
			t.Errorf("the start: %v", err)
		}
	})
}

func TestRemediesForAMajority(t *testing.T) {
	need.Slow(t)
	eachHarm(t, []damagedFile{
		{"state.db", "", []outcome{recovered}},
		{"old segment", "", []outcome{gaveUp}}, // see wal.ErrEndInDoubt
		{"new segment", "", []outcome{gaveUp}},
		{"identity.json", "deleted", []outcome{recovered}},
		{"nodes.json", "", []outcome{removed}},
		{"peers.json", "bit", []outcome{recovered}},
		{"past.json", "deleted", []outcome{gaveUp}},
	}, func(c *testCluster, file string, harm func(string) error) outcome {
		c.scrubbing(0, "a", "b", "c")
		c.fill()
		c.stop("b", "c", "a")
		c.harm("b", file, harm)
		c.harm("c", file, harm)
		c.scrubbing(0, "a")
		cfg := c.config("b")
		cfg.ElectionTimeout = 0
		err := c.tryStart(cfg, file)
		if err == nil {
			return started
		}
		if strings.Contains(err.Error(), adviceRemove) {
			c.damage("b", file, os.Remove)
			c.scrubbing(0, "b")
			return removed
		}
		if !strings.HasSuffix(err.Error(), adviceAll) {
			c.t.Fatalf("the error has no next step: %v", err)
		}
		c.stop("a")
		how := c.rescue(c.dirs("a", "b", "c")...)
		for _, name := range []string{"b", "c"} {
			c.startWith(name, c.joining(name, name+"-new", c.nodes["a"].Addr()))
		}
		c.wantWhole()
		return how
	})
}

func TestRemedyForAMinority(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startWithJewel()
		c.stop("c")
		c.damage("c", datadir.StateFile, harms["flipped"])
		cfg := c.config("c")
		cfg.NoRejoin = true
		if err := c.tryStart(cfg, datadir.StateFile); err == nil || !strings.Contains(err.Error(), adviceJoin) {
			t.Fatalf("the start: %v", err)
		}
		cfg.DataDir = t.TempDir()
		cfg.Join = c.nodes["a"].Addr()
		c.startWith("c", cfg)
		c.wantWhole()
	})
}

// The successor of c has its name and can start, but it has no vote.
func TestRemedyBeforeASuccessorVotes(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.scrubbing(0, "a", "b", "c")
		c.fill()
		c.stop("c")
		c.harm("c", datadir.StateFile, flipBit)
		c.scrubbing(0, "c")
		c.ready()
		c.stop("b", "c", "a")
		c.harm("b", datadir.StateFile, flipBit)
		if got := c.rescue(c.dirs("a", "b", "c")...); got != recovered {
			t.Errorf("the operator %s", got)
		}
		c.wantPrecious("a")
	})
}

// TestRemedyForFilesThatAreIntact checks the directories that recover must not send to a start.
func TestRemedyForFilesThatAreIntact(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	image := crashedCluster(t)
	for _, row := range []struct {
		name    string
		change  func(*datadir.RunRecords)
		refusal string
	}{
		{"removed", func(r *datadir.RunRecords) { r.Removed = "it was removed" }, ""},
		{"superseded", func(r *datadir.RunRecords) { r.Superseded = "it was restored" }, "doozerd recover --reopen"},
	} {
		dirs := copyOf(t, image)
		for _, dir := range dirs[1:] {
			runs, err := datadir.OpenRunTracker(dir)
			if err == nil {
				err = runs.Update(row.change)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		without(datadir.LockFile)(t, dirs[0]) // as in some copies
		_, _, err := recoverNumbered(t, dirs)
		if (err == nil) != (row.refusal == "") || err != nil && !strings.Contains(err.Error(), row.refusal) {
			t.Errorf("%s: got %v, want %q", row.name, err, row.refusal)
		}
	}
}
