package boot

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// A node must not report a purge while an old segment of its log may still have the secret.
func TestPurgeWaitsForRoomAndForCommits(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		var free atomic.Int64
		free.Store(64 << 20) // low, but enough for a new segment
		names := []string{"a", "b", "c"}
		for _, name := range names {
			cfg := c.config(name)
			cfg.freeIn = func(string) (int64, error) { return free.Load(), nil }
			c.startWith(name, cfg)
		}
		leader, _ := c.roles()
		n := c.nodes[leader]
		wantPutOff := func(why string) {
			t.Helper()
			poll.Until(t, "the node warns: "+why, func() bool { return strings.Contains(n.warnings(), why) })
			if rev := n.member.Runs().Purged(); rev != 0 {
				t.Fatalf("the node has recorded a purge at rev %d", rev)
			}
		}
		c.set(leader, "/password", "old")
		c.set(leader, "/password", "new")
		c.set(leader, store.ForgetFile, "/password")
		wantPutOff(errNoRoom.Error())

		followers := slices.DeleteFunc(names, func(name string) bool { return name == leader })
		c.stop(followers...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.dial(n).Set(ctx, &doozerpb.SetRequest{Path: "/pending"}); err == nil {
			t.Fatal("a write has succeeded without a majority")
		}
		free.Store(1 << 40)
		wantPutOff("not committed yet")

		c.start(followers...)
		poll.Until(t, "the purge is done", func() bool { return n.member.Runs().Purged() == n.lastForget() })
		segment := n.wal.NewestSegment()
		if err := n.purge(t.Context()); err != nil || n.wal.NewestSegment() != segment {
			t.Errorf("a second purge has written the files again, or failed: %v", err)
		}
	})
}
