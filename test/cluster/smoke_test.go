package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// useClient tries most operations of a client below prefix.
func useClient(t *testing.T, cl *client.Client, prefix string) {
	t.Helper()
	w := watch(t, cl, prefix+"/**")
	testbed.Eventually(t, testbed.RecoverLimit, "the watch has started", func() (bool, string) {
		_, rev := w.progress()
		return rev > 0, fmt.Sprint(w.failure())
	})
	rev := mustSet(t, cl, prefix+"/a", "one", client.IfMissing())
	mustGet(t, cl, prefix+"/a", "one")
	_, err := cl.Set(within(t, testbed.RecoverLimit), prefix+"/a", nil, client.IfMissing())
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); !ok || mismatch.Rev != rev {
		t.Errorf("set if missing of a file at rev %d: %v", rev, err)
	}
	next := mustSet(t, cl, prefix+"/a", "two", client.IfRev(rev))
	if next <= rev {
		t.Errorf("rev %d after %d", next, rev)
	}
	mustGet(t, cl, prefix+"/a", "one", client.AtRev(rev))
	txn := client.Txn{
		If: []client.Cond{client.Unchanged(prefix+"/a", next), client.Missing(prefix + "/d/b")},
		Do: []client.Op{client.SetOp(prefix+"/d/b", []byte("b")), client.SetOp(prefix+"/d/c", nil), client.DelOp(prefix + "/a")},
	}
	if _, err := cl.Txn(within(t, testbed.RecoverLimit), txn); err != nil {
		t.Fatalf("txn: %v", err)
	}
	if _, err := cl.Txn(within(t, testbed.RecoverLimit), txn); !errors.Is(err, client.ErrRevMismatch) {
		t.Errorf("the same txn again: %v", err)
	}
	if _, err := cl.Get(within(t, testbed.RecoverLimit), prefix+"/a"); !errors.Is(err, client.ErrNotExist) {
		t.Errorf("get of a deleted file: %v", err)
	}
	if _, err := cl.Set(within(t, testbed.RecoverLimit), prefix+"/d", nil); !errors.Is(err, client.ErrIsDir) {
		t.Errorf("set of a directory: %v", err)
	}
	list, err := cl.List(within(t, testbed.RecoverLimit), prefix+"/d")
	if err != nil || len(list) != 2 || list[0].Path != prefix+"/d/b" || list[1].Path != prefix+"/d/c" {
		t.Errorf("list: %v, %v", list, err)
	}
	testbed.Eventually(t, testbed.RecoverLimit, "the watch has received five changes", func() (bool, string) {
		n, rev := w.progress()
		return n >= 5, fmt.Sprintf("%d, up to rev %d, %v", n, rev, w.failure())
	})
	w.stop()
}

// TestSmoke is the first tier's test of real processes. Under load, it stops the leader,
// kills all nodes at once, and kills as many leaders as the cluster can lose. Every
// write must succeed.
func TestSmoke(t *testing.T) {
	for i, o := range []testbed.Options{{Nodes: 3}, {Nodes: 3, Keys: true}, {Nodes: 1}, {Nodes: 5}} {
		t.Run(fmt.Sprintf("%d nodes, keys %v", o.Nodes, o.Keys), func(t *testing.T) {
			need.Tier(t, min(i+1, need.Long))
			o.Binary = programs.Build(t, "cmd/doozerd")
			o.History = history
			c := testbed.Start(t, o)
			for _, n := range c.Nodes() {
				useClient(t, c.ClientAt(n), "/by/"+n.Name)
			}
			cl := c.Client()
			load := startLoad(loadOptions{writers: 12, clients: clients(c, 3)})
			for range testbed.Scale(1, 10) {
				load.await(t, 100)
				leader := c.Leader()
				terminate(t, leader)
				if o.Nodes > 1 {
					load.await(t, 100)
				}
				leader.Restart()
				load.await(t, 100)
				killAll(c)
				startAll(c)
			}
			load.await(t, 100)
			for range (o.Nodes - 1) / 2 {
				if gap := load.gap(t, 100, c.Leader().Kill); gap > saneGap {
					t.Errorf("%v without a successful write", gap)
				}
			}
			ops := load.stop()
			if _, unknown, failed := tally(ops); unknown+failed > 0 {
				t.Errorf("%d writes of unknown outcome, %d failed, although each had %v%s", unknown, failed, testbed.RecoverLimit, losses(ops))
			}
			verify(c, cl, loadDir, ops)
			for _, n := range c.Nodes() {
				if n.Running() {
					terminate(t, n)
				}
			}
			startAll(c)
			verify(c, cl, loadDir, ops)
			useClient(t, cl, "/again")
		})
	}
}

// saneGap is not a target for failovers. It is a limit that no working cluster
// exceeds, even on a busy machine.
const saneGap = 30 * time.Second

func terminate(t *testing.T, n *testbed.Node) {
	t.Helper()
	if code := n.Term(); code != 0 {
		t.Errorf("node %s exited with status %d after SIGTERM:\n%s", n.Name, code, n.Tail(20))
	}
}
