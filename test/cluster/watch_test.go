package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// randomWriters runs writers that set and delete the files /s/<0..99>/<0..9>, alone and in
// transactions, until a number of calls have succeeded.
type randomWriters struct {
	writers   sync.WaitGroup
	remaining atomic.Int64
	done      atomic.Int64
	failed    atomic.Pointer[error]
}

func startRandomWriters(r *rand.Rand, cs []*client.Client, writers int, changes int64) *randomWriters {
	s := &randomWriters{}
	s.remaining.Store(changes)
	for i := range writers {
		seed := r.Int63()
		s.writers.Go(func() { s.write(i, cs[i%len(cs)], rand.New(rand.NewSource(seed))) })
	}
	return s
}

func (s *randomWriters) write(id int, cl *client.Client, r *rand.Rand) {
	path := func() string { return fmt.Sprintf("/s/%d/%d", r.Intn(100), r.Intn(10)) }
	for n := 0; s.remaining.Add(-1) >= 0; n++ {
		ctx, cancel := context.WithTimeout(context.Background(), testbed.RecoverLimit)
		value := fmt.Appendf(nil, "%d.%d", id, n)
		var err error
		switch r.Intn(10) {
		case 0:
			_, err = cl.Del(ctx, path())
		case 1:
			dir := r.Intn(100)
			_, err = cl.Txn(ctx, client.Txn{Do: []client.Op{
				client.SetOp(fmt.Sprintf("/s/%d/0", dir), value),
				client.SetOp(fmt.Sprintf("/s/%d/1", dir), value),
				client.SetOp(fmt.Sprintf("/s/%d/2", (dir+1)%100), value),
			}})
		default:
			_, err = cl.Set(ctx, path(), value)
		}
		cancel()
		if err != nil && !errors.Is(err, client.ErrNotExist) {
			s.failed.Store(&err)
			return
		}
		s.done.Add(1)
	}
}

// await waits until the given number of calls have succeeded.
func (s *randomWriters) await(t *testing.T, n int64) {
	t.Helper()
	testbed.Eventually(t, 10*time.Minute, fmt.Sprintf("%d writes", n), func() (bool, string) {
		if err := s.failed.Load(); err != nil {
			t.Fatalf("a writer failed: %v", *err)
		}
		return s.done.Load() >= n, fmt.Sprint(s.done.Load())
	})
}

// stormGlobs returns a hundred different globs. They match between one file and all
// files.
func stormGlobs() []string {
	globs := []string{"/**", "/s/**", "/s/?/**", "/s/??/?", "/s/1*/**", "/s/*/5", "/**/7", "/s/*1/*", "/s/9?/0", "/ctl/**"}
	for i := range 60 {
		globs = append(globs, fmt.Sprintf("/s/%d/*", i))
	}
	for i := range 30 {
		globs = append(globs, fmt.Sprintf("/s/%d/%d", 60+i, i%10))
	}
	return globs
}

// TestWatchStorm checks a hundred watches while three leaders are killed. In the second
// tier, the drills check a few.
func TestWatchStorm(t *testing.T) {
	need.Tier(t, need.Long)
	r := testbed.Rand(t)
	c := start(t, testbed.Options{History: history})
	cs := clients(c, 10)
	const changes = 100_000
	var ws []*watcher
	for i, glob := range stormGlobs() {
		ws = append(ws, watch(t, cs[i%len(cs)], glob, client.From(1)))
	}
	start := time.Now()
	s := startRandomWriters(r, cs, 64, changes)
	snap := watch(t, cs[0], "/s/*/3", client.Snapshot())
	for i := range int64(3) {
		s.await(t, changes*(i+1)/4)
		leader := c.Leader()
		leader.Kill()
		s.await(t, changes*(i+1)/4+changes/20)
		leader.Restart()
	}
	s.await(t, changes)
	s.writers.Wait()
	took := time.Since(start)
	log := logOf(c, cs[0])
	t.Logf("%d changes in %v (with three leader kills), %d events", changes, took.Round(time.Millisecond), len(log))
	for _, w := range ws {
		w.verdict(t, log, 1)
	}
	snapshotVerdict(t, snap, log)
	resume(t, r, cs, log)
}

// snapshotVerdict checks a watch that started with a snapshot while the writers ran.
func snapshotVerdict(t *testing.T, w *watcher, log []check.Event) {
	t.Helper()
	to := log[len(log)-1].Rev
	var at int64
	testbed.Eventually(t, readLimit, "the snapshot is complete", func() (bool, string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, it := range w.items {
			if it.Kind == check.Mark {
				at = it.Rev
				return true, ""
			}
		}
		return false, fmt.Sprintf("%d items, %v", len(w.items), w.err)
	})
	w.await(t, log, at+1, to)
	if err := check.SnapshotWatch(check.Stream{Glob: w.glob, To: to, Items: w.stop()}, at, log); err != nil {
		t.Errorf("watch %s with a snapshot at %d:\n%v", w.glob, at, err)
	}
}

// resume starts watches at random revs of the history, near its limits, and at a
// future rev.
func resume(t *testing.T, r *rand.Rand, cs []*client.Client, log []check.Event) {
	t.Helper()
	end := log[len(log)-1].Rev
	froms := []int64{1, 2, end - 100, end - 1, end}
	for range 100 {
		froms = append(froms, 1+r.Int63n(end))
	}
	globs := stormGlobs()
	for i, from := range froms {
		watch(t, cs[i%len(cs)], globs[i%len(globs)], client.From(from)).verdict(t, log, from)
	}
	ahead := watch(t, cs[0], "/s/**", client.From(end+100))
	for i := range 150 {
		mustSet(t, cs[1], "/s/0/0", fmt.Sprint("ahead ", i))
	}
	var more []check.Event
	for i := range int64(150) {
		more = append(more, check.Event{Path: "/s/0/0", Value: fmt.Sprint("ahead ", i), Rev: end + 1 + i})
	}
	ahead.verdict(t, append(log, more...), end+100)
}

// TestWatchResync doesn't read from a watcher until it has fallen behind a short
// history. The events that the watcher then delivers must lead to the current
// files.
func TestWatchResync(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	r := testbed.Rand(t)
	c := start(t, testbed.Options{History: 100})
	cl := c.Client()
	const files = 50
	path := func(i int) string { return fmt.Sprintf("/f/%d", i) }
	for i := range files {
		mustSet(t, cl, path(i), "first")
	}
	w := cl.Watcher("/f/*", client.Snapshot())
	defer w.Close()
	tree := map[string]check.Event{}
	step := func(e client.Event) {
		if e.Del {
			delete(tree, e.Path)
		} else {
			tree[e.Path] = testbed.EventOf(e)
		}
	}
	for range files {
		e, err := w.Next(within(t, testbed.RecoverLimit))
		if err != nil {
			t.Fatal(err)
		}
		step(e)
	}
	changes := 0
	big := string(make([]byte, 16<<10))
	for i := range 3000 {
		if i%3 < 2 {
			mustSet(t, cl, path(r.Intn(files)), fmt.Sprint(i, big))
			changes++
		} else if _, err := cl.Del(within(t, testbed.RecoverLimit), path(r.Intn(files))); err == nil {
			changes++
		} else if !errors.Is(err, client.ErrNotExist) {
			t.Fatal(err)
		}
	}
	last := mustSet(t, cl, "/f/last", "last")
	given := 0
	for more := true; more || tree["/f/last"].Rev != last; given++ {
		e, err := w.Next(within(t, testbed.RecoverLimit))
		if err != nil {
			t.Fatalf("after %d events: %v", given, err)
		}
		step(e)
		more = e.More
	}
	t.Logf("%d changes reached the watcher as %d events", changes, given)
	if given >= changes/2 {
		t.Errorf("the watcher never fell behind the history: it received %d events", given)
	}
	want := map[string]check.Event{}
	for _, e := range filesOf(c, cl, "/f/*") {
		want[e.Path] = e
	}
	if !maps.Equal(tree, want) {
		t.Errorf("the watcher has %v, the store has %v", tree, want)
	}
}
