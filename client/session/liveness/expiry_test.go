package liveness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/timing"
)

// awaitDeath runs AwaitDeath in the background. The channel receives the time at
// which it returned.
func awaitDeath(t *testing.T, st Store, id string) <-chan time.Time {
	t.Helper()
	died := make(chan time.Time, 1)
	ctx := t.Context()
	go func() {
		if AwaitDeath(ctx, st, id) == nil {
			died <- time.Now()
		}
	}()
	return died
}

func expired(died <-chan time.Time) bool {
	synctest.Wait()
	return len(died) > 0
}

// The session of a disconnected owner expires only after the owner has stopped. The
// session expires at most a TTL, the clock allowance and one poll interval after
// the last heartbeat.
func TestExpiry(t *testing.T) {
	for _, after := range []time.Duration{0, time.Second, 3 * time.Second, 4700 * time.Millisecond} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			c := st.Client()
			s := open(t, c)
			g, ctx := span(t, s)
			died := awaitDeath(t, st.Client(), g.ID())
			time.Sleep(20*time.Second + after)
			c.Cut()
			<-ctx.Done()
			stopped := time.Now()
			if expired(died) {
				t.Fatal("the session expired while its owner still relied on it")
			}
			at := <-died
			margin := s.TTL() - s.cfg.times.Lasts
			if d := at.Sub(stopped); d < margin || d > margin+time.Second+s.cfg.times.Poll {
				t.Errorf("expired %v after its owner stopped", d)
			}
			c.Heal()
			<-g.Dead()
		})
	}
}

// A heartbeat that arrives before the deletion prevents it, even if the owner's
// span has already ended.
func TestLateBeatWins(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		died := awaitDeath(t, st.Client(), g.ID())
		for range 10 {
			c.Cut()
			time.Sleep(6 * time.Second)
			c.Heal()
			synctest.Sleep(1700 * time.Millisecond)
		}
		if expired(died) {
			t.Error("the session expired although its owner reconnected in time")
		}
	})
}

// The store is repeatedly unreachable for longer than the TTL, and no session
// expires.
func TestOutage(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		other := st.Client()
		died := awaitDeath(t, other, g.ID())
		for i := range 20 {
			time.Sleep(time.Duration(i) * 700 * time.Millisecond)
			c.Cut()
			other.Cut()
			time.Sleep(time.Duration(i%7+5) * 2 * time.Second)
			other.Heal()
			// The owner reconnects last.
			time.Sleep(time.Second)
			c.Heal()
		}
		if expired(died) {
			t.Error("the session expired because of an outage")
		}
		if again, ctx := span(t, s); again != g || !live(ctx) {
			t.Error("the session's generation or span has changed")
		}
	})
}

// A monitor that was paused does not count the pause towards the expiry timeout.
func TestPausedChallenger(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		w := expiryMonitor{st: st.Client(), path: PathOf("x")}
		r := Record{V: 1, TTLms: 10000}
		st.Set(PathOf("x"), string(recipe.JSON(r)))
		w.poll(t.Context())
		time.Sleep(time.Hour)
		if _, dead := w.poll(t.Context()); dead || len(st.Files(PathOf("x"))) == 0 {
			t.Error("the pause counted towards the expiry timeout")
		}
		for range 6 {
			time.Sleep(timing.Of(10 * time.Second).Poll)
			w.poll(t.Context())
		}
		if len(st.Files(PathOf("x"))) == 0 {
			t.Error("expired before its TTL")
		}
		time.Sleep(timing.Of(10 * time.Second).Poll)
		w.poll(t.Context())
		if _, dead := w.poll(t.Context()); !dead {
			t.Error("not expired after its TTL")
		}
	})
}

// If many clients wait for the end of a session, one of them deletes it, and
// AwaitDeath returns for all.
func TestManyChallengers(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		var all []<-chan time.Time
		for range 50 {
			all = append(all, awaitDeath(t, st.Client(), g.ID()))
		}
		c.Cut()
		for _, died := range all {
			<-died
		}
		deleted := 0
		for _, ev := range st.Log() {
			if ev.Del && ev.Path == g.Path() {
				deleted++
			}
		}
		if deleted != 1 {
			t.Error("deleted", deleted, "times")
		}
		c.Heal()
	})
}

// Challenge returns without waiting if the session is alive.
func TestChallenge(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		began := time.Now()
		if dead, err := Challenge(t.Context(), st.Client(), g.ID()); dead || err != nil || time.Since(began) > s.TTL()/2 {
			t.Error(dead, err, time.Since(began))
		}
		c.Cut()
		if dead, err := Challenge(t.Context(), st.Client(), g.ID()); !dead || err != nil {
			t.Error(dead, err)
		}
		c.Heal()
	})
}

// A kept session never expires. A session with an unreadable file expires after the
// longest TTL.
func TestKept(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		st.Set(PathOf("kept"), `{"v":1,"ttl_ms":0}`)
		st.Set(PathOf("odd"), `?`)
		kept, odd := awaitDeath(t, st.Client(), "kept"), awaitDeath(t, st.Client(), "odd")
		synctest.Sleep(MaxTTL)
		if expired(kept) || expired(odd) {
			t.Error("expired before the longest TTL")
		}
		synctest.Sleep(2 * MaxTTL)
		if expired(kept) || !expired(odd) {
			t.Error("kept:", expired(kept), "odd:", expired(odd))
		}
	})
}

// The owner stops first even if its clock is 10 % slower than the other client's.
// This is true at whatever moment between two heartbeats the owner loses contact.
func TestDrift(t *testing.T) {
	for phase := range 34 {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			base := time.Now()
			slow := func() time.Duration { return time.Since(base) * 90 / 100 }
			c := st.Client()
			s := open(t, c, WithClock(slow))
			g, ctx := span(t, s)
			died := awaitDeath(t, st.Client(), g.ID())
			time.Sleep(10*time.Second + time.Duration(phase)*100*time.Millisecond)
			c.Cut()
			for live(ctx) {
				if expired(died) {
					t.Fatal("the session expired while its owner still relied on it")
				}
				time.Sleep(20 * time.Millisecond)
			}
			<-died
			c.Heal()
		})
	}
}

// A session ends when its process on this host exits. A new process with the same
// pid is not mistaken for the old one.
func TestExitOfProcess(t *testing.T) {
	sleeper := exec.Command("sleep", "1000")
	if err := sleeper.Start(); err != nil {
		t.Fatal(err)
	}
	defer sleeper.Wait()
	defer sleeper.Process.Kill()
	boot, ns, procs := identify([]int{sleeper.Process.Pid})
	if runtime.GOOS != "linux" {
		t.Skip("processes can be identified on Linux only")
	}
	if len(procs) != 1 {
		t.Fatal("a process of this host can't be identified")
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	r := Record{V: 1, TTLms: MaxTTL.Milliseconds(), Host: host, Boot: boot, NS: ns, Procs: procs}

	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := awaitExit(short, &r); err != context.DeadlineExceeded {
		t.Error("a running process:", err)
	}
	for _, change := range []func(*Record){
		func(r *Record) { r.Boot = "another" }, func(r *Record) { r.NS = "another" },
		func(r *Record) { r.Host = "another" }, func(r *Record) { r.Procs = nil },
	} {
		other := r
		change(&other)
		if err := awaitExit(t.Context(), &other); err != errOtherHost {
			t.Error("a process that can't be observed from here:", err)
		}
	}
	reused := r
	reused.Procs = []Proc{{Pid: procs[0].Pid, Start: procs[0].Start - 1}}
	if err := awaitExit(t.Context(), &reused); err != nil {
		t.Error("the pid was reused:", err)
	}

	st := fakestore.New()
	st.Set(PathOf("x"), string(recipe.JSON(r)))
	died := make(chan error, 1)
	go func() { died <- AwaitDeath(t.Context(), st.Client(), "x") }()
	sleeper.Process.Kill() // it remains a zombie until Wait
	select {
	case err := <-died:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the exit of the process went unnoticed")
	}
}

// EndExited deletes the sessions of processes that have exited on this host,
// without waiting for the TTL, and no others.
func TestEndExited(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("processes can be identified on Linux only")
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	st := fakestore.New()
	pathOf := func(name string) string { return PathOf(fmt.Sprintf("%032x", name)) }
	for _, id := range []string{"ended", "runs", "kept"} {
		p := exec.Command("sleep", "1000")
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		defer p.Wait()
		defer p.Process.Kill()
		r := Record{V: 1, TTLms: MaxTTL.Milliseconds(), Host: host}
		r.Boot, r.NS, r.Procs = identify([]int{p.Process.Pid})
		if id == "kept" {
			r.TTLms = 0
		}
		st.Set(pathOf(id), string(recipe.JSON(r)))
		if id != "runs" {
			p.Process.Kill()
		}
	}
	st.Set(pathOf("elsewhere"), `{"v":1,"ttl_ms":1000,"host":"h","boot":"b","ns":"n","procs":[{"pid":1,"start":1}]}`)
	st.Set(pathOf("odd"), "?")
	for deadline := time.Now().Add(time.Minute); len(st.Files(pathOf("ended"))) > 0; {
		if err := EndExited(t.Context(), st.Client()); err != nil || time.Now().After(deadline) {
			t.Fatal("still there:", err)
		}
	}
	if n := len(st.Files(Dir + "/*")); n != 4 {
		t.Error(n, "sessions remain, want 4")
	}
}
