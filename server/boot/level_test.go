package boot

import (
	"strconv"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/internal/membership"
	"github.com/doozer-store/doozer/store"
)

// TestNewerLevel checks that a node does not start if it does not support the level
// of its cluster.
func TestNewerLevel(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		level := func(n uint32) error {
			return c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Level{Level: n}})
		}
		if err := level(membership.NewestLevel); err != nil {
			t.Errorf("the current level: %v", err)
		}
		if err := level(membership.NewestLevel + 1); err == nil || !strings.Contains(err.Error(), "speaks up to level") {
			t.Errorf("a level that no node supports: %v", err)
		}
		// A newer version would have written this.
		cmd := &store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/cluster/level", Value: []byte("9")}}}
		if err := c.nodes["a"].propose(cmd); err != nil {
			t.Fatal(err)
		}
		c.set("a", "/x", "1") // a node stores the commit index only with a later entry
		c.ready()
		c.stop("a")
		if _, err := Start(c.config("a")); err == nil || !strings.Contains(err.Error(), "the cluster has level 9") {
			t.Errorf("started in a cluster of level 9: %v", err)
		}
	})
}

// TestJoinSpeaksLevel checks that a node that does not support the cluster's level
// is rejected before anything is written, and that the error has a remedy.
func TestJoinSpeaksLevel(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		for _, row := range []struct {
			name           string
			cluster        int
			newest, oldest uint32
			want           string // part of the rejection; "" for none
		}{
			{"a node of before the field, in a cluster of before levels", 1, 0, 0, ""},
			{"the same level", 1, 1, 1, ""},
			{"a newer node that speaks the level", 1, 2, 1, ""},
			{"a newer one that does not", 1, 3, 2, "the cluster has level 1, and doozerd v0 needs level 2: use an older one, such as test"},
			{"a node of before the field, in a newer cluster", 2, 0, 0, "the cluster has level 2, and doozerd v0 speaks up to level 1: use a newer one, such as test"},
			{"an older node", 3, 2, 1, "speaks up to level 2: use a newer one"},
			{"a node that speaks both", 2, 2, 1, ""},
		} {
			cmd := &store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/cluster/level", Value: []byte(strconv.Itoa(row.cluster))}}}
			if err := c.nodes["a"].propose(cmd); err != nil {
				t.Fatal(err)
			}
			// Nothing listens at the addresses in the request. So a node with a
			// suitable level is rejected too, but with another error.
			r := &doozerpb.JoinRequest{Name: "d", Incarnation: make([]byte, 16), Version: "v0", Addr: c.addr(), PeerAddr: c.addr(), Level: row.newest, OldestLevel: row.oldest}
			_, e := c.nodes["a"].member.Join(t.Context(), "ann", r)
			want := row.want
			if want == "" {
				want = "can't be dialled back"
			}
			if !strings.Contains(e.GetMessage(), want) {
				t.Errorf("%s: rejected with %q, want %q", row.name, e.GetMessage(), want)
			}
		}
	})
}
