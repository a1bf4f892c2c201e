package matrix

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/ctl"
)

// These tests are not rows of the matrix, because they change the voters, or leave no
// majority that could keep the promises.

const swapAfter = 20 * time.Second

// withStandby calls f with the voters a, b and c, and the standby d.
func withStandby(t *testing.T, f func(*world)) {
	o := doozertest.Options{Nodes: 3, Configure: func(c *boot.Config) { c.SwapAfter = swapAfter }}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
		c.Join("d")
		w := &world{t: t, c: c, db: c.Client(), ctx: t.Context()}
		w.must(w.write())
		f(w)
	})
}

func (w *world) write() error {
	ctx, cancel := context.WithTimeout(w.ctx, outage)
	defer cancel()
	return w.counter.next(ctx, w.db)
}

// wantHung checks that exactly these nodes report a hung disk, in status and metrics.
func (w *world) wantHung(hung ...*doozertest.Node) {
	w.t.Helper()
	for _, n := range w.c.Nodes() {
		want := slices.Contains(hung, n)
		for path, sign := range map[string]string{"/v1/status": "hangs", "/metrics": `doozer_warning{kind="sync"} 1`} {
			r, err := w.c.HTTPClient().Get(n.URL() + path)
			w.must(err)
			body, err := io.ReadAll(r.Body)
			r.Body.Close()
			w.must(err)
			if got := strings.Contains(string(body), sign); got != want {
				w.t.Errorf("%s of %s contains %q: %v, want %v", path, n.Name(), sign, got, want)
			}
		}
	}
}

func (w *world) wantStandby(name string) {
	w.t.Helper()
	id := uint64(name[0]-'a') + 1
	role, err := w.db.Get(w.ctx, ctl.Path(id, "role"))
	if string(role.Value) != "standby" {
		w.t.Fatalf("the role of %s is %q, want standby: %v", name, role.Value, err)
	}
}

func TestHungDiskIsReplaced(t *testing.T) {
	need.Slow(t)
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			withStandby(t, func(w *world) {
				n := w.nodeWith(role)
				n.HangDisk()
				w.must(w.write())
				synctest.Sleep(consensus.HungAfter + time.Second)
				w.wantHung(n)
				w.wantStandby("d")

				synctest.Sleep(swapAfter)
				w.wantStandby(n.Name())
				second := w.c.Leader()
				second.Crash()
				w.must(w.write())

				second.Restart()
				w.c.Heal()
				n.WaitReady()
				w.wantHung()
			})
		})
	}
}

// TestAllDisksHang checks that the cluster continues as it was when its storage is back.
func TestAllDisksHang(t *testing.T) {
	need.Slow(t)
	withStandby(t, func(w *world) {
		term := w.term()
		// One voter lacks the last committed entry.
		w.nodeWith("follower").HangDisk()
		w.must(w.write())
		voters := w.c.Nodes()[:3]
		for _, n := range voters {
			n.HangDisk()
		}
		if w.write() == nil {
			w.t.Error("a write succeeded without a disk")
		}
		synctest.Sleep(2 * swapAfter)
		w.wantHung(voters...)
		_, err := w.db.Get(w.ctx, countFile)
		w.must(err)

		w.c.Heal()
		w.must(w.write())
		synctest.Sleep(healTime)
		w.wantHung()
		w.wantStandby("d")
		if got := w.term(); got != term {
			w.t.Errorf("the term is %d, want %d", got, term)
		}
	})
}

// TestFoundingOnSlowDisks founds a cluster on slow disks, and then stops and kills leaders.
func TestFoundingOnSlowDisks(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		w := &world{t: t, c: c, ctx: t.Context()}
		w.wipe()
		for _, n := range c.Nodes() {
			n.SlowDisk(slowSync)
			n.Restart()
		}
		c.Leader().WaitReady()
		db := c.Client()
		w.must(w.counter.next(w.ctx, db))
		for _, lose := range []func(*doozertest.Node){(*doozertest.Node).Stop, (*doozertest.Node).Crash} {
			old := c.Leader()
			began := time.Now()
			lose(old)
			w.must(w.counter.next(w.ctx, db))
			// Two votes, the leader's first entry and the write take a sync each.
			if took, want := time.Since(began), 6*slowSync; took > want {
				t.Errorf("the write took %v, want at most %v", took, want)
			}
			old.Restart()
			old.WaitReady()
		}
	})
}
