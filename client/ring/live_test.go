package ring_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	. "github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// A Live sees every epoch in order, and the epoch is the file's rev.
func TestLiveFollows(t *testing.T) {
	c := connect(startStore(t))
	first := create(t, c, "cache", &File{})
	var mu sync.Mutex
	var epochs []int64
	l := open(t, c, "cache", Config{OnChange: func(old, new *Ring) {
		mu.Lock()
		defer mu.Unlock()
		if len(epochs) > 0 && (old == nil || old.Epoch() != epochs[len(epochs)-1]) {
			t.Errorf("OnChange got the old ring %v after epoch %d", old, epochs[len(epochs)-1])
		}
		epochs = append(epochs, new.Epoch())
	}})
	if got := l.Epoch(); got != first {
		t.Fatalf("epoch %d, want %d", got, first)
	}
	want := []int64{first}
	before := l.Ring()
	for i := range 5 {
		rev := edit(t, c, "cache", func(f *File) error { return f.SetValue("b", fmt.Sprint("b:", i), "") })
		want = append(want, rev)
		r := wait(t, l, rev)
		if r.Node("b").Addr != fmt.Sprint("b:", i) || !r.SharesTable(before) {
			t.Errorf("epoch %d: %+v; a new address should use the same table", rev, r.Node("b"))
		}
	}
	rev := edit(t, c, "cache", func(f *File) error { return f.Add("d", Spec{Addr: "d:1"}) })
	want = append(want, rev)
	if r := wait(t, l, rev); r.Node("d") == nil || before.Node("d") != nil {
		t.Error("want d in the new ring only")
	}
	if same := edit(t, c, "cache", func(*File) error { return nil }); same != rev {
		t.Errorf("an edit that changes nothing is rev %d, want %d", same, rev)
	}
	if st := l.Status(); st.Epoch != rev || st.Err != nil || !st.Saved.IsZero() || st.SaveErr != nil {
		t.Errorf("%+v", st)
	}
	l.Close()
	l.Close()
	if !slices.Equal(epochs, want) {
		t.Errorf("epochs %v, want %v", epochs, want)
	}
	if l.Ring().Epoch() != rev {
		t.Error("the last ring has changed after Close")
	}
	if _, err := l.Wait(t.Context(), rev+1); !errors.Is(err, client.ErrClosed) {
		t.Errorf("Wait after Close: %v", err)
	}
}

// An invalid file does not replace a valid ring.
func TestLiveBadFile(t *testing.T) {
	c := connect(startStore(t))
	first := create(t, c, "cache", &File{})
	l := open(t, c, "cache", Config{})
	good, err := c.Get(t.Context(), "/ring/cache")
	if err != nil {
		t.Fatal(err)
	}
	bad := set(t, c, "/ring/cache", `{"v":1,"nodes":{"a":{"wieght":1}}}`)
	poll.Until(t, "the bad file is reported", func() bool { return l.Status().Err != nil })
	st := l.Status()
	want := fmt.Sprintf(`bad ring file: "nodes": "a": "wieght": unknown member in this version of the format (rev %d of /ring/cache)`, bad)
	if !errors.Is(st.Err, ErrBadFile) || st.Err.Error() != want || st.Epoch != first || l.Epoch() != first {
		t.Errorf("%+v", st)
	}
	if _, err := Edit(t.Context(), c, "cache", func(*File) error { return nil }); !errors.Is(err, ErrBadFile) {
		t.Errorf("editing a bad file: %v", err)
	}
	rev := set(t, c, "/ring/cache", string(good.Value))
	wait(t, l, rev)
	poll.Until(t, "the error is cleared", func() bool { return l.Status().Err == nil })

	if _, err := c.Del(t.Context(), "/ring/cache"); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the deletion is reported", func() bool { return errors.Is(l.Status().Err, client.ErrNotExist) })
	if l.Epoch() != rev || l.Ring().Owner("x") == nil {
		t.Error("the last valid ring is not in use")
	}
	wait(t, l, set(t, c, "/ring/cache", string(good.Value)))
	poll.Until(t, "the error is cleared again", func() bool { return l.Status().Err == nil })
}

func TestOpenErrors(t *testing.T) {
	s := startStore(t)
	c := connect(s)
	set(t, c, "/ring/bad", "{}")
	if _, err := Open(t.Context(), c, "none", Config{}); !errors.Is(err, client.ErrNotExist) {
		t.Errorf("no ring: %v", err)
	}
	if _, err := Open(t.Context(), c, "bad", Config{}); !errors.Is(err, ErrBadFile) {
		t.Errorf("a bad ring: %v", err)
	}
	for _, name := range []string{"", "a/b", "*", strings.Repeat("r", 200)} {
		if _, err := Open(t.Context(), c, name, Config{}); err == nil {
			t.Errorf("Open accepted the name %q", name)
		}
	}
	s.Nodes()[0].Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := Open(ctx, c, "cache", Config{Patience: time.Millisecond})
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "there is no copy") {
		t.Errorf("no store and no copy: %v", err)
	}
}

// Nodes have the addresses from the files that they refer to. A new epoch is
// published only after these files were read.
func TestLiveRefs(t *testing.T) {
	c := connect(startStore(t))
	set(t, c, "/redis/G1/master", "10.0.0.1:6379\n")
	f := &File{}
	for _, n := range []string{"G1", "G2"} {
		if err := f.Add(n, Spec{Ref: "/redis/" + n + "/master"}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Create(t.Context(), c, "redis", f); err != nil {
		t.Fatal(err)
	}
	l := open(t, c, "redis", Config{Patience: hang})
	addr := func(name string) string { return l.Ring().Node(name).Addr }
	if addr("G1") != "10.0.0.1:6379" || addr("G2") != "" {
		t.Errorf("%+v", l.Ring().Nodes())
	}
	epoch := l.Epoch()
	for i, want := range []string{"10.0.0.2:6379", "10.0.0.3:6379", ""} {
		changed := l.Changed()
		if want == "" {
			if _, err := c.Del(t.Context(), "/redis/G2/master"); err != nil {
				t.Fatal(err)
			}
		} else {
			set(t, c, "/redis/G2/master", want)
		}
		<-changed
		poll.Until(t, fmt.Sprint("text ", i), func() bool { return addr("G2") == want })
	}
	set(t, c, "/redis/G2/master", strings.Repeat("x", MaxRefText+1))
	poll.Until(t, "a text that is too long is reported", func() bool { err := l.Status().Err; return err != nil && strings.Contains(err.Error(), "G2") })
	if addr("G2") != "" || l.Epoch() != epoch {
		t.Errorf("%.100q, epoch %d", addr("G2"), l.Epoch())
	}
	// G2 refers to another file, and G1 gets an address instead of a ref.
	set(t, c, "/elsewhere", "e:1")
	rev := edit(t, c, "redis", func(f *File) error {
		return errors.Join(f.SetValue("G2", "", "/elsewhere"), f.SetValue("G1", "plain:1", ""))
	})
	wait(t, l, rev)
	if addr("G1") != "plain:1" || addr("G2") != "e:1" {
		t.Errorf("%+v", l.Ring().Nodes())
	}
	poll.Until(t, "the error is cleared", func() bool { return l.Status().Err == nil })
}

// A program starts with the saved ring while the store is down, and switches to the
// store's ring when the store is available.
func TestStartWithoutStore(t *testing.T) {
	s := startStore(t)
	c := connect(s)
	set(t, c, "/where", "10.0.0.9:1")
	create(t, c, "cache", &File{Algo: Slots})
	rev := edit(t, c, "cache", func(f *File) error { return f.SetValue("b", "", "/where") })
	path := filepath.Join(t.TempDir(), "cache.ring")
	l := open(t, c, "cache", Config{Snapshot: path})
	wait(t, l, rev)
	want := l.Ring()
	l.Close()
	s.Nodes()[0].Stop()

	other := connect(s)
	l = open(t, other, "cache", Config{Snapshot: path, Patience: time.Millisecond})
	st := l.Status()
	if st.Epoch != rev || st.Saved.IsZero() || st.Err != nil {
		t.Errorf("%+v", st)
	}
	for _, key := range KeysForTest(1000) {
		if l.Ring().Get(key) != want.Get(key) {
			t.Fatalf("%s is at %s, want %s", key, l.Ring().Get(key), want.Get(key))
		}
	}
	s.Nodes()[0].Restart()
	poll.Until(t, "the ring comes from the store", func() bool { return l.Status().Saved.IsZero() })
	next := edit(t, other, "cache", func(f *File) error { return f.Add("d", Spec{Addr: "d:1"}) })
	wait(t, l, next)
	l.Close()
	if saved, err := l.SavedEpoch(); err != nil || saved != next {
		t.Errorf("the copy is %+v, %v", saved, err)
	}
	// A copy of another ring is ignored.
	s.Nodes()[0].Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Open(ctx, connect(s), "other", Config{Snapshot: path, Patience: time.Millisecond}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a copy of another ring: %v", err)
	}
}

// If the ring file in the store is invalid at the start, the local copy is used.
func TestStartWithBadFile(t *testing.T) {
	c := connect(startStore(t))
	rev := create(t, c, "cache", &File{})
	path := filepath.Join(t.TempDir(), "cache.ring")
	open(t, c, "cache", Config{Snapshot: path}).Close()
	set(t, c, "/ring/cache", "garbage")
	l := open(t, c, "cache", Config{Snapshot: path, Patience: hang})
	if st := l.Status(); st.Epoch != rev || !errors.Is(st.Err, ErrBadFile) || st.Saved.IsZero() {
		t.Errorf("%+v", st)
	}
}

// If the local copy can't be written, this is reported and has no other effect.
func TestSaveFails(t *testing.T) {
	c := connect(startStore(t))
	create(t, c, "cache", &File{})
	l := open(t, c, "cache", Config{Snapshot: filepath.Join(t.TempDir(), "no", "such", "dir")})
	rev := edit(t, c, "cache", func(f *File) error { return f.Add("d", Spec{}) })
	wait(t, l, rev)
	poll.Until(t, "the failure is reported", func() bool { return errors.Is(l.Status().SaveErr, os.ErrNotExist) })
}

// A local copy without an origin still serves. Release 0.8.0 has written the one in testdata.
func TestStartWithCopyWithoutOrigin(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, s *doozertest.Cluster) {
		s.Nodes()[0].Stop()
		l := open(t, connect(s), "cache", Config{Snapshot: "testdata/copy-0.8.0"})
		if a, b := l.Ring().Node("a"), l.Ring().Node("b"); a.Addr != "a:1" || b.Addr != "10.0.0.9:1" || l.Status().Saved.IsZero() {
			t.Errorf("%+v, %+v, %+v", a, b, l.Status())
		}
	})
}

// Concurrent edits all succeed.
func TestEditRaces(t *testing.T) {
	c := connect(startStore(t))
	create(t, c, "cache", &File{Algo: Slots})
	var wg sync.WaitGroup
	const writers = 6 // one of them succeeds in each attempt, so maxEditAttempts is enough
	for i := range writers {
		wg.Go(func() {
			_, err := Edit(t.Context(), c, "cache", func(f *File) error { return f.Add(fmt.Sprint("n", i), Spec{}) }, client.Message("more"))
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	f, rev, err := Read(t.Context(), c, "cache")
	if err != nil || len(f.Nodes) != 3+writers {
		t.Fatalf("%+v, %v", f, err)
	}
	if at, err := c.Get(t.Context(), "/ring/cache"); err != nil || at.Rev != rev || at.Message != "more" {
		t.Errorf("%+v, %v", at, err)
	}
	if _, err := Create(t.Context(), c, "cache", &File{}); !errors.Is(err, client.ErrRevMismatch) {
		t.Errorf("a second create: %v", err)
	}
	if _, err := Edit(t.Context(), c, "none", func(*File) error { return nil }); !errors.Is(err, client.ErrNotExist) {
		t.Errorf("an edit of no ring: %v", err)
	}
	broken := errors.New("no")
	if _, err := Edit(t.Context(), c, "cache", func(*File) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("an edit that fails: %v", err)
	}
}

// BenchmarkEpoch measures the time from the start of a change until the last of 100
// clients uses the new epoch. The store and all clients run on this machine.
func BenchmarkEpoch(b *testing.B) {
	s := startStore(b)
	c := connect(s)
	create(b, c, "cache", &File{})
	for i := range 7 {
		edit(b, c, "cache", func(f *File) error { return f.Add(fmt.Sprint("n", i), Spec{}) })
	}
	var lives []*Live
	for range 100 {
		lives = append(lives, open(b, connect(s), "cache", Config{}))
	}
	var worst time.Duration
	i := 0
	for b.Loop() {
		start := time.Now()
		rev := edit(b, c, "cache", func(f *File) error {
			i++
			if i%2 == 1 {
				return f.Add("joiner", Spec{})
			}
			return f.Remove("joiner")
		})
		for _, l := range lives {
			wait(b, l, rev)
		}
		worst = max(worst, time.Since(start))
	}
	b.ReportMetric(float64(worst.Microseconds())/1000, "worst-ms")
}

// A ring remains usable after its client was closed, and Status reports
// client.ErrClosed.
func TestClientClosed(t *testing.T) {
	c := connect(startStore(t))
	rev := create(t, c, "cache", &File{})
	l := open(t, c, "cache", Config{})
	c.Close()
	poll.Until(t, "the closed client is reported", func() bool { return errors.Is(l.Status().Err, client.ErrClosed) })
	if l.Epoch() != rev || l.Ring().Get("x") == "" {
		t.Errorf("epoch %d", l.Epoch())
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Wait(ctx, rev+1); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait: %v", err)
	}
	if _, err := Open(t.Context(), c, "cache", Config{}); !errors.Is(err, client.ErrClosed) {
		t.Errorf("Open: %v", err)
	}
}

// Create rejects invalid names and files.
func TestCreateRefuses(t *testing.T) {
	c := connect(startStore(t))
	if _, err := Create(t.Context(), c, "a/b", &File{}); err == nil {
		t.Error("Create accepted the name a/b")
	}
	if _, err := Create(t.Context(), c, "cache", &File{Algo: "other"}); !errors.Is(err, ErrBadFile) {
		t.Errorf("a bad file: %v", err)
	}
	if _, _, err := Read(t.Context(), c, "cache"); !errors.Is(err, client.ErrNotExist) {
		t.Errorf("Read after a failed Create: %v", err)
	}
}
