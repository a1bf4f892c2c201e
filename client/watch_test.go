package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// checker compares the events of a watch with the store's log. The events must be
// filtered, ordered, unique, atomic and complete, and the progress marks must be
// correct.
type checker struct {
	glob string
	from int64 // the first expected rev
	got  []Event
	mark int64
}

func (k *checker) add(ev Event) error {
	n := len(k.got)
	switch {
	case !fakeMatch(k.glob, ev.Path):
		return fmt.Errorf("%s does not match %s", ev.Path, k.glob)
	case ev.Rev <= k.mark:
		return fmt.Errorf("rev %d after the mark %d", ev.Rev, k.mark)
	case n > 0 && ev.Rev < k.got[n-1].Rev:
		return fmt.Errorf("rev %d after rev %d", ev.Rev, k.got[n-1].Rev)
	case n > 0 && k.got[n-1].More != (ev.Rev == k.got[n-1].Rev):
		return fmt.Errorf("rev %d ends with %+v", k.got[n-1].Rev, k.got[n-1])
	}
	k.got = append(k.got, ev)
	return nil
}

// complete compares the received events with the log up to rev.
func (k *checker) complete(log []*doozerpb.Event, rev int64) error {
	i := 0
	for _, want := range log {
		if want.GetRev() < k.from || want.GetRev() > rev || !fakeMatch(k.glob, want.GetPath()) {
			continue
		}
		if i >= len(k.got) {
			return fmt.Errorf("%s at rev %d is missing at the end", want.GetPath(), want.GetRev())
		}
		got := k.got[i]
		if got.Path != want.GetPath() || got.Rev != want.GetRev() || string(got.Value) != string(want.GetValue()) ||
			got.Del != (want.GetKind() == doozerpb.Event_DEL) {
			return fmt.Errorf("event %d is %s at rev %d, want %s at rev %d", i, got.Path, got.Rev, want.GetPath(), want.GetRev())
		}
		i++
	}
	if i != len(k.got) {
		return fmt.Errorf("%d events, the log has %d", len(k.got), i)
	}
	return nil
}

// TestCheckerCatches verifies that the checker detects each kind of error.
func TestCheckerCatches(t *testing.T) {
	at := func(path string, rev int64, more bool) Event {
		return Event{Path: path, Rev: rev, More: more}
	}
	log := []*doozerpb.Event{{Path: "/a", Rev: 1}, {Path: "/b", Rev: 1}, {Path: "/a", Rev: 2}}
	good := []Event{at("/a", 1, true), at("/b", 1, false), at("/a", 2, false)}
	for name, stream := range map[string][]Event{
		"good":    good,
		"gap":     {good[0], good[1]},
		"double":  {good[0], good[1], good[1], good[2]},
		"skipped": {good[0], good[2]},
		"order":   {good[2], good[0], good[1]},
		"split":   {at("/a", 1, false), good[1], good[2]},
		"other":   {good[0], at("/x", 1, false), good[2]},
	} {
		k := checker{glob: "/**"}
		var err error
		for _, ev := range stream {
			err = errors.Join(err, k.add(ev))
		}
		err = errors.Join(err, k.complete(log, 2))
		if (err == nil) != (name == "good") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// storm writes several rounds of changes. Some of them change several files, and
// some delete files.
func storm(c *fakeCluster, rounds int, seed uint64, each func(i int)) int64 {
	rng := rand.New(rand.NewPCG(seed, 1))
	var rev int64
	for i := range rounds {
		var ops []*doozerpb.Op
		for j := range 1 + rng.IntN(3) {
			p := fmt.Sprintf("/w/%d-%d", rng.IntN(10), j)
			c.mu.Lock()
			exists := c.files[p] != nil
			c.mu.Unlock()
			ops = append(ops, &doozerpb.Op{Path: p, Value: []byte(fmt.Sprint(i)), Del: exists && rng.IntN(3) == 0})
		}
		rev = c.write(ops...)
		each(i)
	}
	return rev
}

func TestWatchOverNodeLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := need.Seed()
		t.Logf("seed %d", seed)
		c := newCluster(t, 3)
		cl := c.open(t)
		var wg sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		from := c.write(&doozerpb.Op{Path: "/w/first"})
		const last = "/w/last"
		for range 3 {
			k := checker{glob: "/w/**", from: from}
			wg.Go(func() {
				for ev, err := range cl.Watch(ctx, k.glob, From(from), Progress(func(rev int64) { k.mark = rev })) {
					if err == nil {
						err = k.add(ev)
					}
					if err != nil {
						t.Error(err)
						return
					}
					if ev.Path == last {
						break
					}
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				if err := k.complete(c.events, c.rev); err != nil {
					t.Error(err)
				}
			})
		}
		storm(c, 300, seed, func(i int) {
			if i%10 == 0 {
				c.nodes[i/10%3].cutWatches([]error{errCut, rpcNodeError(doozerpb.Code_STOPPING, 0)}[i/10%2])
			}
			if i == 150 {
				c.nodes[2].kill()
			}
		})
		c.write(&doozerpb.Op{Path: last})
		wg.Wait()
	})
}

// A copy that is built from a watch with Snapshot must match the store, even after
// resyncs and after streams that break during a snapshot.
func TestResyncKeepsTheMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := need.Seed()
		t.Logf("seed %d", seed)
		c := newCluster(t, 2)
		cl := c.open(t)
		storm(c, 50, seed, func(int) {})
		w := cl.Watcher("/w/**", Snapshot())
		defer w.Close()
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		go func() {
			storm(c, 200, seed+1, func(i int) {
				node := c.nodes[i%2]
				switch i % 20 {
				case 5:
					node.resyncWatches()
				case 10:
					node.cutWatches(errCut)
				case 15:
					// The history no longer has the next change, so the node
					// resyncs.
					c.set(func() { c.oldest = c.rev })
					node.cutWatches(errCut)
				}
			})
			c.write(&doozerpb.Op{Path: "/w/last"})
		}()
		mirror := make(map[string]int64)
		for mirror["/w/last"] == 0 {
			ev, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if ev.Del {
				if _, ok := mirror[ev.Path]; !ok {
					t.Errorf("%s was deleted and not there", ev.Path)
				}
				delete(mirror, ev.Path)
				continue
			}
			if mirror[ev.Path] == ev.Rev {
				t.Errorf("%s at rev %d came twice", ev.Path, ev.Rev)
			}
			mirror[ev.Path] = ev.Rev
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		want := c.matching("/w/**")
		if len(want) != len(mirror) {
			t.Errorf("the mirror has %d files, the store %d", len(mirror), len(want))
		}
		for _, f := range want {
			if mirror[f.GetPath()] != f.GetRev() {
				t.Errorf("%s: rev %d in the mirror, %d in the store", f.GetPath(), mirror[f.GetPath()], f.GetRev())
			}
		}
	})
}

// A waiting Next returns when its own context is done or the watch is closed, but
// not because of any other context. No event is lost when Next is canceled.
func TestNextHeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		w := cl.Watcher("/x")
		defer w.Close()
		type result struct {
			ev  Event
			err error
		}
		results := make(chan result, 1)
		next := func(ctx context.Context) {
			go func() {
				ev, err := w.Next(ctx)
				results <- result{ev, err}
			}()
			synctest.Wait() // it is waiting
		}
		// ends checks that Next has returned, with the given error and value.
		ends := func(what string, want error, value string) {
			t.Helper()
			synctest.Wait()
			select {
			case r := <-results:
				if !errors.Is(r.err, want) || string(r.ev.Value) != value {
					t.Errorf("%s: %q, %v; want %q, %v", what, r.ev.Value, r.err, value, want)
				}
			default:
				t.Errorf("%s: it waits", what)
			}
		}
		waits := func(what string) {
			t.Helper()
			synctest.Wait()
			if len(results) > 0 {
				t.Errorf("%s: it ended: %v", what, <-results)
			}
		}
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		one, cancelOne := context.WithCancel(t.Context())
		two, cancelTwo := context.WithTimeout(t.Context(), time.Hour)
		defer cancelTwo()
		for _, v := range []string{"1", "2"} { // the same context again
			next(one)
			waits("nothing has happened")
			mustSet(t, cl, "/x", v)
			ends("an event", nil, v)
		}
		next(two)
		cancelOne()
		waits("the context of the Next before has ended")
		synctest.Sleep(time.Hour)
		ends("its context has ended", context.DeadlineExceeded, "")
		mustSet(t, cl, "/x", "3")
		next(context.Background())
		ends("an event without a waiting consumer", nil, "3")
		next(one)
		ends("a context that has ended", context.Canceled, "")
		next(context.Background())
		c.nodes[0].cutWatches(errCut) // Next must now wait for another stream
		synctest.Sleep(watchPauseMax)
		waits("another stream")
		mustSet(t, cl, "/x", "4")
		ends("an event of the next stream", nil, "4")
		next(t.Context())
		w.Close()
		ends("the watch has ended", ErrClosed, "")
	})
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		rev := mustSet(t, cl, "/x", "1")
		if ev, err := cl.Wait(t.Context(), "/x", 1); err != nil || ev.Rev != rev {
			t.Errorf("wait = %+v, %v", ev, err)
		}
		c.set(func() { c.oldest = rev })
		_, err := cl.Wait(t.Context(), "/x", 1)
		if late, ok := errors.AsType[*TooLateError](err); !ok || late.Oldest != rev {
			t.Errorf("wait = %v", err)
		}
	})
}

func TestWatchErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		for _, test := range []struct {
			opts []WatchOption
			code doozerpb.Code
			want error
		}{
			{[]WatchOption{Snapshot(), From(3)}, 0, ErrBadRequest},
			{nil, doozerpb.Code_BAD_GLOB, ErrBadGlob},
			{nil, doozerpb.Code_TOO_LATE, ErrTooLate},
			{[]WatchOption{Resynced(func(_, _ int64) {}), NoResync()}, doozerpb.Code_TOO_LATE, ErrTooLate},
		} {
			w := cl.Watcher("/**", test.opts...)
			if test.code != 0 {
				if err := w.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				for _, n := range c.nodes {
					n.cutWatches(rpcNodeError(test.code, 5))
				}
			}
			_, err := nextEvent(t.Context(), w)
			if !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
			needsAdvice := test.opts == nil && test.want == ErrTooLate
			if strings.Contains(fmt.Sprint(err), "client.Snapshot()") != needsAdvice {
				t.Errorf("%v, want advice: %t", err, needsAdvice)
			}
			if _, again := w.Next(t.Context()); !errors.Is(again, test.want) {
				t.Errorf("the error is not final: %v", again)
			}
			w.Close()
		}
	})
}

func nextEvent(ctx context.Context, w *Watcher) (Event, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return w.Next(ctx)
}

func TestWatchLeavesASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		w := cl.Watcher("/x")
		defer w.Close()
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		node := w.queue.conn.Node.Addr
		for _, n := range c.nodes {
			if n.addr() == node {
				n.lis.freeze()
			} else {
				c.set(func() { c.leader = n.id })
			}
		}
		c.write(&doozerpb.Op{Path: "/x"})
		start := time.Now()
		if ev, err := nextEvent(t.Context(), w); err != nil || ev.Path != "/x" {
			t.Fatalf("%+v, %v", ev, err)
		}
		if d := time.Since(start); d > 2*watchProgress+pipe.MaxSilence {
			t.Errorf("it took %v", d)
		}
	})
}

// Events that a watch does not consume remain at the node.
func TestSlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		w := cl.Watcher("/big/**", From(1))
		defer w.Close()
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		value := make([]byte, 100<<10)
		for i := range 100 {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/big/%d", i), Value: value})
		}
		// Other calls continue on the same connection while the watch is stalled.
		for range 10 {
			mustSet(t, cl, "/x", "1")
		}
		seen := 0
		for seen < 100 {
			ev, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			held := 0
			for _, s := range w.merger.queue {
				held += max(len(s.list), 1)
			}
			if held > 10 {
				t.Fatalf("%d events are held", held)
			}
			seen++
			if ev.Path != fmt.Sprintf("/big/%d", seen-1) {
				t.Fatalf("event %d is %s", seen, ev.Path)
			}
		}
	})
}

// A watch with a snapshot reads no faster than its consumer, and a slow consumer does
// not make it leave the node.
func TestSlowSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		const files = 50
		for i := range files {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/big/%02d", i), Value: make([]byte, 1<<20)})
		}
		w := cl.Watcher("/big/*", Snapshot())
		defer w.Close()
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		queue := w.queue
		for i := range files {
			synctest.Sleep(2 * (watchProgress + pipe.MaxSilence))
			if n := len(queue.list); n > 1 {
				t.Fatalf("%d messages are queued", n)
			}
			if ev, err := w.Next(t.Context()); err != nil || ev.Path != fmt.Sprintf("/big/%02d", i) {
				t.Fatalf("event %d: %s, %v", i, ev.Path, err)
			}
		}
		if w.queue != queue {
			t.Error("the watch has left its node")
		}
	})
}
