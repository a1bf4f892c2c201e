package boot

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/datadir"
)

// TestNoSecondStoreInPlaceOfAMember covers a member whose disk is not mounted. It
// is started without --cluster, which it would not need if its directory were
// there. It must not create a new store, and must continue when the disk is back.
func TestNoSecondStoreInPlaceOfAMember(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("a", "/x", "1")
		addr := c.nodes["c"].PeerAddr()
		c.stop("c")

		empty := t.TempDir()
		_, err := Start(Config{DataDir: empty, Listen: c.addr(), PeerListen: addr, Web: "false", Network: c.network()})
		if err == nil || !strings.Contains(err.Error(), "calls "+addr+" as node 3 of its cluster: mount the disk") || !strings.Contains(err.Error(), empty) {
			t.Fatalf("a second store in the place of c: %v", err)
		}
		if _, err := os.Stat(filepath.Join(empty, datadir.IdentityFile)); err == nil {
			t.Error("the empty directory was given an identity")
		}
		c.start("c")
		c.set("c", "/x", "2")
	})
}

// TestNewStoreSaysSo checks that a new store of one node is logged at its first
// start only.
func TestNewStoreSaysSo(t *testing.T) {
	t.Parallel()
	var logs output.Buffer
	cfg := Config{DataDir: t.TempDir(), Listen: "127.0.0.1:0", PeerListen: loopback.Addr(t), Web: "false", Logger: slog.New(slog.NewTextHandler(&logs, nil))}
	for range 2 {
		n, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		n.Stop(t.Context())
	}
	if got := strings.Count(logs.String(), "created a new store of one node"); got != 1 {
		t.Errorf("the new store was logged %d times, want once:\n%s", got, logs.String())
	}
}
