package boot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// TestTwins covers a restarted node, whose old connection may still be open for a
// moment, and a second process with the same id. In the second case, the old
// connection stays open.
func TestTwins(t *testing.T) {
	past := func(run uint64) *peerpb.Past { return &peerpb.Past{Run: 1, Runs: []uint64{run}} }
	open := &peerpb.Hello{Past: past(1)}
	tw := newDuplicates()
	for _, of := range []*peerpb.Past{nil, past(1)} {
		if err := tw.check(2, "b", of, open); err != nil {
			t.Errorf("%v: %v", of, err)
		}
	}
	if err := tw.check(2, "b", past(2), nil); err != nil {
		t.Errorf("without an open connection: %v", err)
	}
	if err := tw.check(2, "b", past(2), open); !errors.Is(err, transport.ErrLater) {
		t.Errorf("at first: %v", err)
	}
	first := tw.since[2]
	first.at = first.at.Add(-duplicateAfter)
	tw.since[2] = first
	if err := tw.check(2, "b", past(2), open); err == nil || errors.Is(err, transport.ErrLater) {
		t.Errorf("after a while: %v", err)
	}
	if err := tw.check(2, "b", past(3), open); !errors.Is(err, transport.ErrLater) {
		t.Errorf("a third process: %v", err)
	}
}

// TestForeignPeersBeforeTheFounding checks that a node forgets the incarnations of
// peers that it met before the founding. Otherwise it would reject the real
// members.
func TestForeignPeersBeforeTheFounding(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("c")
		c.stop("c")
		wrong := fmt.Sprintf(`{"1": %q, "2": %q}`, strings.Repeat("ab", 16), strings.Repeat("cd", 16))
		if err := os.WriteFile(filepath.Join(c.dir, "c", "peers.json"), []byte(wrong), 0o600); err != nil {
			t.Fatal(err)
		}
		c.start("a", "b", "c")
		c.set("c", "/x", "1")
	})
}
