package boot

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/datadir"
)

// simulateAs calls simulate in a subtest.
func simulateAs(t *testing.T, name string, f func(*testing.T, *testCluster)) {
	t.Run(name, func(t *testing.T) { simulate(t, f) })
}

// startSingle starts the only node of a cluster, with segments that hold few writes.
func (c *testCluster) startSingle() Config {
	c.t.Helper()
	cfg := c.config("a")
	cfg.Cluster, _, _ = strings.Cut(c.spec, ",")
	cfg.SegmentBytes = 8 << 10
	c.startWith("a", cfg)
	return cfg
}

// numberedValue returns the value that setNumbered writes to file i.
func numberedValue(i int) string { return fmt.Sprintf("VALUE-%d-", i) }

// setNumbered writes the files /k/from to /k/to through node a.
func (c *testCluster) setNumbered(from, to int) {
	c.t.Helper()
	for i := from; i <= to; i++ {
		c.set("a", fmt.Sprint("/k/", i), numberedValue(i))
	}
}

// checkNumbered checks that node a has the files /k/1 to /k/to.
func (c *testCluster) checkNumbered(to int) {
	c.t.Helper()
	c.ready()
	for i := 1; i <= to; i++ {
		if got, err := c.get("a", fmt.Sprint("/k/", i)); got != numberedValue(i) {
			c.t.Errorf("file %d is %q, %v", i, got, err)
		}
	}
}

func segmentsIn(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, datadir.LogDir, "*.wal"))
	return names
}

// flipText changes a bit of each text in the files.
func flipText(t *testing.T, text string, files ...string) {
	t.Helper()
	found := false
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err == nil && bytes.Contains(b, []byte(text)) {
			found = true
			err = os.WriteFile(name, bytes.ReplaceAll(b, []byte(text), append([]byte{text[0] ^ 1}, text[1:]...)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Fatalf("%q is not in %q", text, files)
	}
}

// stopCovered stops node a after a checkpoint.
func (c *testCluster) stopCovered() {
	c.t.Helper()
	if _, err := c.nodes["a"].consensus.CheckpointNow(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.stop("a")
}

// TestCoveredDamageInTheLog damages the first, a middle or the last write in the log of a
// node that has no peers.
func TestCoveredDamageInTheLog(t *testing.T) {
	need.Slow(t)
	for _, write := range []int{1, 20, 40} {
		simulateAs(t, fmt.Sprint("write ", write), func(t *testing.T, c *testCluster) {
			cfg := c.startSingle()
			c.setNumbered(1, 40)
			term := c.nodes["a"].consensus.Term()
			c.stopCovered()
			flipText(t, numberedValue(write), segmentsIn(cfg.DataDir)...)
			n := c.startWith("a", cfg)
			c.checkNumbered(40)
			if n.consensus.Term() <= term {
				t.Errorf("the node leads in term %d, after term %d", n.consensus.Term(), term)
			}
			if !strings.Contains(n.repairWarning(), "rewrote the log") {
				t.Error("the repair is not reported")
			}
		})
	}
}

// TestLogIsKeptIfTheCheckpointIsDamagedToo checks that a start doesn't drop the last good
// copy of a write.
func TestLogIsKeptIfTheCheckpointIsDamagedToo(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.startSingle()
		c.setNumbered(1, 9)
		c.stopCovered()
		flipText(t, numberedValue(2), segmentsIn(cfg.DataDir)...)
		flipText(t, numberedValue(5), filepath.Join(cfg.DataDir, datadir.StateFile))
		if err := c.refusal(cfg); !errors.As(err, new(*wal.CorruptError)) {
			t.Errorf("got %v", err)
		}
		flipText(t, numberedValue(5), segmentsIn(cfg.DataDir)...) // fails if the write is gone
	})
}

// TestNewestSegmentIsDeleted also starts the node without a record of that segment, as an
// older version leaves it, and with the record that a crash leaves.
func TestNewestSegmentIsDeleted(t *testing.T) {
	need.Slow(t)
	for name, behind := range map[string]func(seq uint64) uint64{
		"recorded":          nil,
		"after a downgrade": func(uint64) uint64 { return 0 },
		"after a crash":     func(seq uint64) uint64 { return seq - 1 },
	} {
		simulateAs(t, name, func(t *testing.T, c *testCluster) {
			cfg := c.startSingle()
			c.setNumbered(1, 40)
			runs := c.nodes["a"].member.Runs()
			c.stop("a")
			if behind != nil {
				if err := runs.RecordSegment(behind(runs.Segment())); err != nil {
					t.Fatal(err)
				}
				c.startWith("a", cfg)
				c.checkNumbered(40)
				c.stop("a")
			}
			segments := segmentsIn(cfg.DataDir)
			if err := os.Remove(segments[len(segments)-1]); err != nil {
				t.Fatal(err)
			}
			if err := c.refusal(cfg); !errors.As(err, new(*wal.CorruptError)) || !strings.Contains(err.Error(), "newest") {
				t.Errorf("got %v", err)
			}
		})
	}
}
