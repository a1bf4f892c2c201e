package election

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/httpsession"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// paths lists the files of a store, except for those that belong to the given
// sessions.
func paths(st *fakestore.Store, except ...string) string {
	var list []string
	for _, f := range st.Files("/**") {
		for _, id := range except {
			if strings.Contains(f.Path, id) {
				f.Path = ""
			}
		}
		if f.Path != "" {
			list = append(list, f.Path)
		}
	}
	return strings.Join(list, " ")
}

// occupy makes a program hold several locks, lead an election, and wait for the
// lock "busy".
func occupy(t *testing.T, p *sessiontest.Program) {
	t.Helper()
	for name, opts := range map[string][]lock.Option{"m": nil, "a/b": {lock.Read()}, "s": {lock.Limit(3)}, "e": nil} {
		if _, err := lock.Acquire(t.Context(), p.Session, name, opts...); err != nil {
			t.Fatal(err)
		}
	}
	campaign(t, p, "p")
	ctx := t.Context()
	go lock.Acquire(ctx, p.Session, "busy")
	synctest.Wait()
}

// Close deletes all files of the session.
func TestCloseLeavesNothing(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p, other := sessiontest.Start(t, st), sessiontest.Start(t, st)
		if _, err := lock.Acquire(t.Context(), other.Session, "busy"); err != nil {
			t.Fatal(err)
		}
		occupy(t, p)
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if got := paths(st, other.ID()); got != "/lock/busy/conf" {
			t.Error("remaining files:", got)
		}
		if err := other.Close(); err != nil {
			t.Error(err)
		}
		if got := paths(st); got != "" {
			t.Error("remaining files:", got)
		}
	})
}

// Programs die, and no other client waits for their locks. The cluster's sweep
// eventually deletes the files of the dead programs. Kept locks, files created
// by hand, and files of live sessions remain.
func TestDeadLeaveNothing(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		st.Set("/lock/kept/conf", `{"v":1,"mode":"mutex","limit":1}`)
		st.Set("/lock/kept/e/00112233445566778899aabbccddeeff-00000000", `{"v":1}`)
		st.Set(session.PathOf("00112233445566778899aabbccddeeff"), `{"v":1,"ttl_ms":0}`)
		st.Set("/lock/people/e/notes", "")
		st.Set("/lock/web/conf", `{"v":1,"mode":"run","limit":2}`)
		st.Set("/lock/web/val/1", `{}`)
		survivor, other := sessiontest.Start(t, st), sessiontest.Start(t, st)
		if _, err := lock.Acquire(t.Context(), survivor.Session, "vital"); err != nil {
			t.Fatal(err)
		}
		if _, err := lock.Acquire(t.Context(), other.Session, "busy"); err != nil {
			t.Fatal(err)
		}
		stays := paths(st)
		go httpsession.Sweep(t.Context(), st.Client(), func() bool { return true })
		for range 3 {
			p := sessiontest.Start(t, st)
			occupy(t, p)
			p.Client.Cut()
			time.Sleep(2 * ttl)
		}
		synctest.Sleep(time.Hour)
		if got := paths(st); got != stays {
			t.Errorf("files:\n%s\nwant\n%s", got, stays)
		}
	})
}

// A program is killed at any step, and its last request or reply may be lost. None
// of its files remain.
func TestKilledAnywhere(t *testing.T) {
	first := fakestore.LoseRequest
	if need.Quick() {
		first = fakestore.Late
	}
	for fault := first; fault <= fakestore.Late; fault++ {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			survivor := sessiontest.Start(t, st)
			if _, err := lock.Acquire(t.Context(), survivor.Session, "busy"); err != nil {
				t.Fatal(err)
			}
			stays := paths(st)
			ctx, cancel := context.WithCancel(t.Context())
			go httpsession.Sweep(t.Context(), st.Client(), func() bool { return true })
			var dead sync.WaitGroup
			for step := range 24 {
				c := st.Client()
				var calls atomic.Int64
				c.Fault(func(string, string) fakestore.Fault {
					if calls.Add(1) <= int64(step) {
						return fakestore.None
					}
					c.Cut()
					return fault
				})
				dead.Go(func() { useEverything(ctx, c) })
				time.Sleep(3 * ttl)
			}
			synctest.Sleep(time.Hour)
			if got := paths(st); got != stays {
				t.Errorf("fault %d: files:\n%s\nwant\n%s", fault, got, stays)
			}
			cancel()
			dead.Wait()
		})
	}
}

// useEverything opens a session and uses locks and elections until ctx is done.
func useEverything(ctx context.Context, c *fakestore.Client) {
	s, err := session.Open(ctx, c, session.TTL(ttl))
	if err != nil {
		return
	}
	defer s.Close()
	for ctx.Err() == nil {
		short, cancel := context.WithTimeout(ctx, time.Second)
		lock.Acquire(short, s, "busy")
		cancel()
		lock.Do(ctx, s, "m", func(ctx context.Context, lk *lock.Lock) error {
			_, err := lock.Acquire(ctx, s, "a/b", lock.Read())
			return err
		})
		Run(ctx, s, "x", "p", func(ctx context.Context, l *Leadership) error { return l.Proclaim(ctx, "q") })
	}
}

// A leader notices within a heartbeat that its entry was deleted. It reads nothing before the first
// heartbeat, or after its term.
func TestEntryDeletedByHand(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		l := campaign(t, p, "p")
		checkIdle := func(d time.Duration) {
			t.Helper()
			before := st.Count()
			synctest.Sleep(d)
			after := st.Count()
			if n := after.Gets + after.Awaits - before.Gets - before.Awaits; n > 0 {
				t.Errorf("%d reads, want 0", n)
			}
		}
		checkIdle(ttl / 4)
		synctest.Sleep(ttl)
		if !l.Valid() {
			t.Fatal("the leadership ended early:", context.Cause(l.Context()))
		}
		st.Del(l.Path())
		synctest.Sleep(ttl / 3)
		if cause := context.Cause(l.Context()); !errors.Is(cause, session.ErrLost) {
			t.Errorf("the cause is %v, want ErrLost", cause)
		}
		checkIdle(ttl)
	})
}

// Clean deletes unused files without waiting for a TTL.
func TestClean(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p, other := sessiontest.Start(t, st), sessiontest.Start(t, st)
		if _, err := lock.Acquire(t.Context(), other.Session, "busy"); err != nil {
			t.Fatal(err)
		}
		occupy(t, p)
		before := paths(st)
		if err := lockqueue.Clean(t.Context(), other.Client); err != nil || paths(st) != before {
			t.Error("a file that is in use was deleted:", err, paths(st), before)
		}
		p.Client.Cut()
		st.Del(session.PathOf(p.ID()))
		if err := lockqueue.Clean(t.Context(), other.Client); err != nil {
			t.Error(err)
		}
		if got := paths(st, other.ID()); got != "/lock/busy/conf" {
			t.Error("remaining files:", got)
		}
	})
}
