package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

const ttl = sessiontest.TTL

func join(t *testing.T, p *sessiontest.Program, port int) *Member {
	t.Helper()
	m, err := Join(t.Context(), p.Session, "web", Instance{Addr: fmt.Sprintf("h:100%d", port)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// watcher records the ports from the last set that a Watch has yielded.
type watcher struct {
	mu   sync.Mutex
	last string
	sets int
}

func watch(t *testing.T, st session.Store) *watcher {
	w := &watcher{}
	ctx := t.Context()
	go func() {
		for set, err := range Watch(ctx, st, "web") {
			if err != nil {
				return
			}
			var ports []string
			for _, in := range set {
				ports = append(ports, strings.TrimPrefix(in.Addr, "h:100"))
			}
			w.mu.Lock()
			w.last = strings.Join(ports, " ")
			w.sets++
			w.mu.Unlock()
		}
	}()
	return w
}

func (w *watcher) String() string {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

// expect waits until the Watch yields the given ports, and returns the time that it
// took.
func (w *watcher) expect(t *testing.T, ports string) time.Duration {
	t.Helper()
	began := time.Now()
	for w.String() != ports {
		if time.Since(began) > time.Hour {
			t.Fatalf("%q, want %q", w, ports)
		}
		time.Sleep(ttl / 100)
	}
	return time.Since(began)
}

// Watch yields a complete and sorted set after every change. The first set may be
// empty.
func TestWatch(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		w := watch(t, st.Client())
		w.expect(t, "")
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		m3, m1 := join(t, a, 3), join(t, b, 1)
		m2 := join(t, a, 2)
		w.expect(t, "1 2 3")
		st.Set("/service/web/by-hand", `{"v":1,"addr":"h:1004"}`)
		st.Set("/service/web/unreadable", `h:5`)
		w.expect(t, "1 2 3 4")
		for range 2 {
			if err := m2.Leave(t.Context()); err != nil {
				t.Error(err)
			}
		}
		w.expect(t, "1 3 4")
		b.Close()
		if took := w.expect(t, "3 4"); took > ttl/2 {
			t.Error("an instance with a closed session was listed for", took)
		}
		if err := m1.Leave(t.Context()); err != nil {
			t.Error("leave after close:", err)
		}
		m3.Leave(t.Context())
		synctest.Sleep(time.Hour)
		w.expect(t, "4")
		if w.sets != 9 {
			t.Error(w.sets, "sets, want 9: the first one and 8 changes")
		}
	})
}

// Instances of dead programs are removed after their TTL. This includes the oldest
// instance and the last one. Their files are deleted.
func TestDeath(t *testing.T) {
	for dead := range 3 {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			var programs []*sessiontest.Program
			for i := range 3 {
				programs = append(programs, sessiontest.Start(t, st))
				join(t, programs[i], i)
			}
			w := watch(t, st.Client())
			w.expect(t, "0 1 2")
			programs[dead].Client.Cut()
			if took := w.expect(t, strings.TrimSpace(strings.ReplaceAll("0 1 2 ", fmt.Sprint(dead, " "), ""))); took < ttl/2 || took > 2*ttl {
				t.Errorf("removal of %d took %v", dead, took)
			}
			programs[dead].Client.Heal()
			w.expect(t, "0 1 2") // it joins again
			if n := len(st.Files("/service/**")); n != 3 {
				t.Error(n, "files")
			}
		})
	}
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		join(t, p, 1)
		w := watch(t, st.Client())
		w.expect(t, "1")
		p.Client.Cut()
		w.expect(t, "")
		if left := st.Files("/service/**"); len(left) > 0 {
			t.Error("remaining files:", left)
		}
	})
}

// If half of the instances die together, a third is removed soon, and the rest
// later. If the oldest instance is among them, its successor may remove one more.
func TestBrake(t *testing.T) {
	for _, c := range []struct {
		dead []int
		soon []int // numbers of instances that may remain
	}{{[]int{1, 3, 5}, []int{4}}, {[]int{0, 2, 4}, []int{3, 4}}} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			var programs []*sessiontest.Program
			for i := range 6 {
				programs = append(programs, sessiontest.Start(t, st))
				join(t, programs[i], i)
			}
			w := watch(t, st.Client())
			w.expect(t, "0 1 2 3 4 5")
			for _, i := range c.dead {
				programs[i].Client.Cut()
			}
			count := func() int { return len(strings.Fields(w.String())) }
			synctest.Sleep(3 * ttl)
			if n := count(); !slices.Contains(c.soon, n) {
				t.Errorf("%d instances remain, want %v: %q", n, c.soon, w)
			}
			synctest.Sleep(owned.RemovalWindow + ttl)
			if n := count(); n != 3 {
				t.Errorf("%d instances remain, want 3: %q", n, w)
			}
		})
	}
}

// An outage of the store removes no instances. Afterwards Watch yields one set with
// all changes.
func TestOutage(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a := sessiontest.Start(t, st)
		b := sessiontest.Start(t, st)
		c := st.Client()
		join(t, a, 1)
		join(t, b, 2)
		w := watch(t, c)
		w.expect(t, "1 2")
		sets := w.sets
		a.Client.Cut()
		b.Client.Cut()
		c.Cut()
		time.Sleep(10 * ttl)
		a.Client.Heal()
		b.Client.Heal()
		time.Sleep(ttl)
		join(t, a, 3)
		st.Forget()
		c.Heal()
		w.expect(t, "1 2 3")
		if w.sets != sets+1 {
			t.Error(w.sets-sets, "sets, want 1")
		}
	})
}

func TestBadInput(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		for name, addr := range map[string]string{
			"": "", "a/b": "", "..": "", "a*": "",
			"a": "h", "b": ":80", "c": "h:", "d": "", "e": "web 1:80", "f": "web1:99999", "g": "web1:0", "h": "http://web1:80", "i": "a,b:80", "j": "web1:-1",
		} {
			_, err := Join(t.Context(), p.Session, name, Instance{Addr: addr})
			want := ErrBadAddr
			if addr == "" && name != "d" {
				want = ErrBadName
				for _, err := range Watch(t.Context(), p.Client, name) {
					if !errors.Is(err, ErrBadName) {
						t.Errorf("watch %q: %v", name, err)
					}
				}
			}
			if !errors.Is(err, want) {
				t.Errorf("join %q, %q: %v", name, addr, err)
			}
		}
		p.Close()
		if _, err := Join(t.Context(), p.Session, "web", Instance{Addr: "h:1"}); !errors.Is(err, session.ErrClosed) {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, err := range Watch(ctx, p.Client, "web") {
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
	})
}

// The store is restored from a backup. Instances that have died or left since the
// backup reappear and are removed. Live instances join again.
func TestRestored(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dies := sessiontest.Start(t, st)
		leaves := sessiontest.Start(t, st)
		lives := sessiontest.Start(t, st)
		join(t, dies, 1)
		m := join(t, leaves, 2)
		join(t, lives, 3)
		w := watch(t, st.Client())
		w.expect(t, "1 2 3")
		backup := st.Rev()
		m.Leave(t.Context())
		join(t, sessiontest.Start(t, st), 4)
		w.expect(t, "1 3 4")
		dies.Client.Cut()
		st.Restore(backup)
		if took := w.expect(t, "3 4"); took > 2*ttl+owned.RemovalWindow {
			t.Error("it took", took)
		}
	})
}

// TestOnChange checks that a member reports a short outage, in which its file
// survives, and the end of its session.
func TestOnChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New()
		p := sessiontest.Start(t, st)
		m := join(t, p, 1)
		changes := make(chan error, 10)
		m.OnChange(func(lost error) { changes <- lost })
		next := func() error {
			select {
			case err := <-changes:
				return err
			case <-time.After(time.Hour):
				return errors.New("no report")
			}
		}
		for _, outage := range []struct{ begin, end func() }{
			{p.Client.Cut, p.Client.Heal},
			{func() { st.Del(session.PathOf(p.ID())) }, func() {}},
		} {
			outage.begin()
			if err := next(); !errors.Is(err, session.ErrLost) {
				t.Fatalf("got %v, want the loss", err)
			}
			outage.end()
			if err := next(); err != nil || len(st.Files(Dir+"/web/"+p.ID()+"-*")) != 1 {
				t.Fatalf("got %v and the files %v, want a registered instance", err, st.Files(Dir+"/**"))
			}
		}
		p.Close()
		synctest.Wait()
		if len(changes) > 0 {
			t.Errorf("Close was reported: %v", <-changes)
		}
	})
}

// The members of a session share one reaper, which lasts until the last has left.
func TestMembersShareReaper(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p, other := sessiontest.Start(t, st), sessiontest.Start(t, st)
		first := join(t, p, 0)
		for port := 1; port < 10; port++ {
			join(t, p, port)
		}
		synctest.Sleep(time.Second)
		before := st.Count().Wakes
		if err := first.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(time.Second)
		if wakes := st.Count().Wakes - before; wakes != 1 {
			t.Errorf("%d watches have seen the change", wakes)
		}
		join(t, other, 10)
		other.Client.Cut()
		synctest.Sleep(3 * ttl)
		if n := len(st.Files(Dir + "/web/*")); n != 9 {
			t.Errorf("%d instances remain, want 9", n)
		}
	})
}
