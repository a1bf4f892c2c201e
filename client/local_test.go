package client

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// servedBy returns the id of the node that serves a local read.
func servedBy(t *testing.T, cl *Client) uint64 {
	t.Helper()
	var h Header
	if _, err := cl.Get(t.Context(), "/x", Local(), Served(func(got Header) { h = got })); err != nil {
		t.Fatal(err)
	}
	return h.Node
}

// Served gets the header of the node that served the read, not of the node that
// other calls go to.
func TestServedIsTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.nodes[1].age.Store(700)
		cl := openTarget(t, c.target(1), WithTargetFirst())
		rev := mustSet(t, cl, "/x", "1")
		poll.Until(t, "calls go to the leader", func() bool { return cl.router.Choose(false).Status().ID == 1 })
		var got []Header
		served := Served(func(h Header) { got = append(got, h) })
		ctx := t.Context()
		local := Header{Node: 2, Rev: rev, Age: 700 * time.Millisecond, Leader: 1, Epoch: 1}
		strong := Header{Node: 1, Rev: rev, Leader: 1, Epoch: 1}
		for name, call := range map[string]struct {
			do   func() error
			want Header
		}{
			"get":        {func() error { _, err := cl.Get(ctx, "/x", served, Local()); return err }, local},
			"strong get": {func() error { _, err := cl.Get(ctx, "/x", served); return err }, strong},
			"stat":       {func() error { _, err := cl.Stat(ctx, "/x", served, Local()); return err }, local},
			"rev":        {func() error { _, err := cl.Rev(ctx, served, Local()); return err }, local},
			"self":       {func() error { _, err := cl.Self(ctx, served, Local()); return err }, local},
			"list":       {func() error { _, err := cl.List(ctx, "/", served, Local()); return err }, local},
			"log": {func() error {
				for _, err := range cl.Log(ctx, "/x", served, Local()) {
					return err
				}
				return errors.New("no change")
			}, local},
		} {
			got = nil
			if err := call.do(); err != nil || !slices.Equal(got, []Header{call.want}) {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
		}
		self, err := cl.Self(ctx, Local())
		if err != nil || self.Node != 2 || self.Age != 700*time.Millisecond {
			t.Errorf("local self: %+v, %v", self, err)
		}
		got = nil
		if _, err := cl.Get(ctx, "/none", served); !errors.Is(err, ErrNotExist) || got != nil {
			t.Errorf("a rejected get: %v, %+v", err, got)
		}
	})
}

// Served is called once per page, before the page's files.
func TestServedPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		for i := range 25 {
			mustSet(t, cl, "/p/"+string(rune('a'+i)), "1")
		}
		pages, files := 0, 0
		for _, err := range cl.Walk(t.Context(), "/p/*", Served(func(Header) { pages++ })) {
			files++
			if err != nil || pages != (files+9)/10 {
				t.Fatalf("file %d: %d pages, %v", files, pages, err)
			}
		}
		if pages != 3 || files != 25 {
			t.Errorf("%d pages, %d files", pages, files)
		}
	})
}

// Local reads stay on the node in the target while other nodes serve the other
// calls. They move to another node when it dies, and return to it later.
func TestTargetFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := openTarget(t, c.target(2), WithTargetFirst())
		mustSet(t, cl, "/x", "1")
		poll.Until(t, "calls go to the leader", func() bool { return cl.router.Choose(false).Status().ID == 1 })
		c.set(func() { c.leader = 2 })
		mustSet(t, cl, "/x", "2")
		poll.Until(t, "calls go to the next leader", func() bool { return cl.router.Choose(false).Status().ID == 2 })
		for range 100 {
			if id := servedBy(t, cl); id != 3 {
				t.Fatalf("node %d responds", id)
			}
		}
		addr := c.nodes[2].addr()
		c.nodes[2].kill()
		if id := servedBy(t, cl); id == 3 {
			t.Error("a dead node responds")
		}
		c.nodes[2].serve(addr)
		poll.Until(t, "local reads return to the target", func() bool { return servedBy(t, cl) == 3 })
		c.set(func() { c.leader = 3 })
		mustSet(t, cl, "/x", "3")
		poll.Until(t, "calls go to the target", func() bool { return cl.router.Choose(false).Status().ID == 3 })
		if id := servedBy(t, cl); id != 3 {
			t.Errorf("node %d responds", id)
		}
	})
}

// Writes leave a node without a majority. If the target is this node, local reads
// with WithTargetFirst stay on it.
func TestTargetFirstOldState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := openTarget(t, c.target(2), WithTargetFirst())
		mustSet(t, cl, "/x", "1")
		poll.Until(t, "the members are known", func() bool { return knows(cl, 2) })
		c.nodes[2].age.Store(5000)
		for i := range 100 {
			if id := servedBy(t, cl); id != 3 {
				t.Fatalf("read %d: node %d responds", i, id)
			}
		}
		mustSet(t, cl, "/x", "2")
		poll.Until(t, "writes leave", func() bool { l := cl.router.Choose(false); return l != nil && l.Status().ID != 3 })
		if id := servedBy(t, cl); id != 3 {
			t.Errorf("node %d responds", id)
		}
	})
}

// WithTargetFirst also applies to watches and logs.
func TestTargetFirstStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := openTarget(t, c.target(2), WithTargetFirst())
		mustSet(t, cl, "/x", "1")
		poll.Until(t, "calls go to the leader", func() bool { return cl.router.Choose(false).Status().ID == 1 })
		target := c.nodes[2].addr()
		conn, err := cl.router.StreamConn(nil)
		if err != nil || conn.Node.Addr != target {
			t.Fatalf("a watch goes to %+v, %v", conn, err)
		}
		if other, err := cl.router.StreamConn(conn.Node); err != nil || other == conn {
			t.Errorf("a watch continues at %s, which it should avoid, %v", target, err)
		}
	})
}
