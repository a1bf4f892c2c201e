package matrix

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/restore"
)

// interrupt lets nodes fail after they have stored the probe for a change. It waits until the
// status asks for them.
func (w *world) interrupt(wish client.MembersWish, fail func(*doozertest.Node), nodes ...*doozertest.Node) {
	anyStatus := func(ok func(client.NodeStatus) bool) func() bool {
		return func() bool {
			status, err := w.db.Status(w.ctx)
			return err == nil && slices.ContainsFunc(status, ok)
		}
	}
	w.db = w.openOnly(w.c.Leader())
	w.must(w.counter.next(w.ctx, w.db))
	for _, n := range w.c.Nodes() {
		n.SlowDisk(200 * time.Millisecond)
	}
	w.request(wish)
	poll.Until(w.t, "the change to begin", anyStatus(func(s client.NodeStatus) bool {
		return strings.Contains(s.Change, "votes in place of") || strings.Contains(s.Change, "demoted")
	}))
	for _, n := range nodes {
		fail(n)
	}
	failed := time.Now()
	poll.Until(w.t, "the warning", anyStatus(func(s client.NodeStatus) bool {
		return strings.Contains(s.Warning, "is unfinished") && strings.Contains(s.Warning, strings.Join(namesOf(nodes), ", ")+"; if")
	}))
	if took := time.Since(failed); took < healTime || took > 3*healTime {
		w.t.Errorf("the warning came after %v", took)
	}
}

// TestChangeContinues checks that a change ends when the node that it needs is back.
func TestChangeContinues(t *testing.T) {
	need.Slow(t)
	withMembers(t, 1, 1, func(w *world, nodes []*doozertest.Node) {
		w.interrupt(client.MembersWish{Out: "a", In: "b"}, (*doozertest.Node).HangDisk, nodes[1])
		w.c.Heal()
		w.awaitVotersOf(nodes[1])
	})
}

// TestRecoverFromAChange loses nodes for good while a change needs them.
func TestRecoverFromAChange(t *testing.T) {
	need.Slow(t)
	for i, cmd := range []command{
		{name: "swap the only voter", voters: 1, standbys: 1, faulty: []int{1}, wish: swap(0, 1)},
		{name: "swap", voters: 3, standbys: 1, faulty: []int{1, 3}, wish: swap(2, 3)},
		{name: "size 3", voters: 5, faulty: []int{1, 2}, wish: size(3)},
	} {
		t.Run(cmd.name, func(t *testing.T) {
			if i > 0 {
				need.Tier(t, need.Long)
			}
			withMembers(t, cmd.voters, cmd.standbys, func(w *world, nodes []*doozertest.Node) {
				lost := pickNodes(nodes, cmd.faulty)
				w.interrupt(cmd.wish(namesOf(nodes)), (*doozertest.Node).Crash, lost...)
				var dirs []string
				for _, n := range nodes {
					n.Crash()
					if !slices.Contains(lost, n) {
						dirs = append(dirs, n.Dir())
					}
				}
				into := filepath.Join(w.t.TempDir(), "new")
				r, err := restore.RecoverAll(w.ctx, dirs, into, namesOf(lost))
				w.must(err)
				if r.Complete {
					w.t.Error("the recovery counts as complete, although the lost nodes could have gone on alone")
				}
				first := nodes[0]
				w.must(os.RemoveAll(first.Dir()))
				w.must(os.Rename(into, first.Dir()))
				first.Restart()
				first.WaitReady()
				_, err = first.Client().Get(w.ctx, countFile)
				w.must(err)
			})
		})
	}
}
