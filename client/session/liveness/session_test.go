package liveness

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/recipe"
)

// clock is a session clock that can jump ahead of Go's timers, as after a
// suspension of the machine.
type clock struct {
	base   time.Time
	jumped atomic.Int64
}

func newClock() *clock { return &clock{base: time.Now()} }

func (c *clock) now() time.Duration {
	return time.Since(c.base) + time.Duration(c.jumped.Load())
}

func (c *clock) sleep(d time.Duration) { c.jumped.Add(int64(d)) }

func open(t *testing.T, st Store, opts ...Option) *Session {
	t.Helper()
	opts = append([]Option{withTTL(10 * time.Second), anonymous, WithClock(newClock().now)}, opts...)
	s, err := Open(t.Context(), st, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// span returns the current generation and span of s.
func span(t *testing.T, s *Session) (*Generation, context.Context) {
	t.Helper()
	g, err := s.Generation(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, err := g.Span(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return g, ctx
}

// live reports whether ctx is still active once all goroutines are idle.
func live(ctx context.Context) bool {
	synctest.Wait()
	return ctx.Err() == nil
}

// A session is one file that is rewritten three times per TTL. Close deletes it.
func TestBeats(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		s := open(t, st.Client(), func(c *Config) { c.Who = "me" })
		g, ctx := span(t, s)
		synctest.Sleep(5 * time.Minute)
		if !live(ctx) {
			t.Error("a healthy session was lost:", context.Cause(ctx))
		}
		if n := st.Count().Txns; n < 85 || n > 91 {
			t.Errorf("%d writes in 30 TTLs", n)
		}
		files := st.Files("/session/*")
		if len(files) != 1 || files[0].Path != g.Path() {
			t.Fatal("files:", files)
		}
		if r, err := ParseRecord(files[0].Value); err != nil || r.Who != "me" || r.TTL() != 10*time.Second {
			t.Error(r, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if files := st.Files("/**"); len(files) != 0 {
			t.Error("files after Close:", files)
		}
		if !errors.Is(context.Cause(ctx), ErrClosed) {
			t.Error("cause:", context.Cause(ctx))
		}
		if _, err := s.Generation(t.Context()); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// revocableStore denies all transactions while isRevoked is set, and counts them.
type revocableStore struct {
	Store
	isRevoked atomic.Bool
	denials   atomic.Int64
}

func (s *revocableStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	if s.isRevoked.Load() {
		s.denials.Add(1)
		return 0, client.ErrDenied
	}
	return s.Store.Txn(ctx, t)
}

// A session whose key is revoked sends few requests, and continues soon after the rights return.
func TestDeniedHeartbeatsSlowDown(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := &revocableStore{Store: st.Client()}
		s := open(t, c, withTTL(2*time.Minute))
		g, _ := span(t, s)
		c.isRevoked.Store(true)
		synctest.Sleep(time.Hour)
		g.mu.Lock() // orders this read before the next heartbeat, which takes the mutex first
		remembered := len(g.pending)
		g.mu.Unlock()
		if n := c.denials.Load(); n > 3600 || remembered > 0 {
			t.Errorf("%d denials in an hour, of which %d are remembered", n, remembered)
		}
		c.isRevoked.Store(false)
		synctest.Sleep(7 * time.Second)
		if g.Deadline() <= s.Now() {
			t.Error("no heartbeat after the rights have returned")
		}
	})
}

// The deadline counts from the moment at which the last acknowledged heartbeat was
// sent. When the TTL less the safety margin has passed since then, contexts that
// depend on the session are cancelled.
func TestLapse(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, ctx := span(t, s)
		c.Delay(2 * time.Second)
		wait := s.cfg.nextHeartbeat(time.Now())
		sent := s.Now() + wait
		time.Sleep(wait + 3*time.Second)
		c.Cut()
		if got, want := g.Deadline(), sent+9*time.Second; got != want {
			t.Errorf("deadline %v, want %v", got, want)
		}
		synctest.Sleep(g.Deadline() - s.Now() - time.Nanosecond)
		if !live(ctx) {
			t.Error("lost before the deadline:", context.Cause(ctx))
		}
		synctest.Sleep(time.Nanosecond)
		if live(ctx) || !errors.Is(context.Cause(ctx), ErrLost) {
			t.Error("held at the deadline:", context.Cause(ctx))
		}
		// When the store is reachable again, the same generation continues with a new
		// span.
		time.Sleep(time.Minute)
		c.Heal()
		again, next := span(t, s)
		if again != g || !live(next) || live(ctx) {
			t.Error("want the same generation with a new span")
		}
	})
}

// After a suspension, InSpan returns false at once, and the span's context is
// cancelled soon.
func TestSuspend(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		clk := newClock()
		s := open(t, st.Client(), WithClock(clk.now))
		g, ctx := span(t, s)
		clk.sleep(time.Hour)
		if g.InSpan(ctx) {
			t.Error("the span is still safe after a suspension")
		}
		s = open(t, st.Client(), WithClock(clk.now))
		_, ctx = span(t, s)
		clk.sleep(time.Hour)
		synctest.Sleep(s.cfg.times.Check)
		if live(ctx) {
			t.Error("the span did not end after a suspension")
		}
	})
}

// When the session file is deleted, the generation ends and the next one has another id.
func TestNextGeneration(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		s := open(t, st.Client())
		g, ctx := span(t, s)
		st.Del(g.Path())
		g.RequestHeartbeat()
		<-g.Dead()
		if live(ctx) || !errors.Is(context.Cause(ctx), ErrLost) {
			t.Error("cause:", context.Cause(ctx))
		}
		if _, err := g.Span(t.Context()); !errors.Is(err, ErrLost) {
			t.Error(err)
		}
		if next, ctx := span(t, s); next.ID() == g.ID() || !live(ctx) {
			t.Error("the next generation has the same id, or no span")
		}
	})
}

// first returns a function that injects fault into the next transaction only.
func first(fault fakestore.Fault) func(op, path string) fakestore.Fault {
	return func(op, _ string) (f fakestore.Fault) {
		if op == "txn" {
			f, fault = fault, fakestore.None
		}
		return f
	}
}

// A lost reply does not cost the session: the owner recognizes its heartbeat in the
// file.
func TestLostReplies(t *testing.T) {
	for _, fault := range []fakestore.Fault{fakestore.LoseReply, fakestore.LoseRequest, fakestore.Late} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			c := st.Client()
			s := open(t, c)
			g, _ := span(t, s)
			c.Fault(first(fault))
			time.Sleep(time.Minute)
			c.WaitLate()
			if again, next := span(t, s); again != g || !live(next) {
				t.Errorf("fault %d: the generation has ended", fault)
			}
		})
	}
}

// Open fails if the reply to the creation is lost and the file can't be read. The
// id is never used.
func TestLostCreation(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		c.Fault(func(op, _ string) fakestore.Fault {
			if op == "txn" {
				return fakestore.LoseReply
			}
			return fakestore.None
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := Open(ctx, c, withTTL(10*time.Second), anonymous)
		if !errors.Is(err, client.ErrUnknownOutcome) {
			t.Error(err)
		}
		// The file has no owner and expires like any other.
		left := st.Files("/session/*")
		if len(left) != 1 {
			t.Fatal(left)
		}
		if err := AwaitDeath(t.Context(), st.Client(), left[0].Path[len(Dir)+1:]); err != nil {
			t.Error(err)
		}
	})
}

// Another process writes the session file, which means that this process was
// copied. The session is lost, because both processes could hold the same locks.
func TestCopy(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		s := open(t, st.Client())
		g, ctx := span(t, s)
		r := Record{V: 1, TTLms: 10000, Beat: 7, Mark: "another"}
		st.Set(g.Path(), string(recipe.JSON(r)))
		g.RequestHeartbeat()
		<-g.Dead()
		if live(ctx) || !errors.Is(context.Cause(ctx), errOtherWriter) {
			t.Error("cause:", context.Cause(ctx))
		}
	})
}

// Fence returns after a heartbeat that was sent after the call.
func TestFence(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		s := open(t, st.Client())
		g, _ := span(t, s)
		before := g.Rev()
		if err := g.Fence(t.Context()); err != nil || g.Rev() <= before {
			t.Error(err, before, g.Rev())
		}
		if got := st.Files(g.Path())[0].Rev; got != g.Rev() {
			t.Error("the file is at", got)
		}
	})
}

// A heartbeat whose reply was lost before the call is not enough for Fence: a write
// that depends on the rev of that heartbeat may still be in flight.
func TestFenceAfterLostReply(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		known := g.Rev()
		c.Fault(first(fakestore.LoseReply))
		g.RequestHeartbeat()
		synctest.Wait()
		before := st.Files(g.Path())[0].Rev
		if before == known || g.Rev() != known {
			t.Fatalf("the file is at rev %d and the session knows rev %d, so no reply was lost", before, g.Rev())
		}
		if err := g.Fence(t.Context()); err != nil {
			t.Fatal(err)
		}
		if after := st.Files(g.Path())[0].Rev; after <= before {
			t.Errorf("the file is still at %d", after)
		}
	})
}

// Discard deletes files as soon as the store is reachable.
func TestDiscard(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		rev := st.Set("/lock/a/e/1", "x")
		st.Set("/lock/a/e/2", "x")
		other := st.Set("/lock/a/e/3", "x")
		c.Cut()
		g.Discard("/lock/a/e/1", rev)
		g.Discard("/lock/a/e/2", 0)
		g.Discard("/lock/a/e/none", 0)
		g.Discard("/lock/a/e/3", other-1) // the rev of an earlier file at the same path
		time.Sleep(5 * time.Second)
		c.Heal()
		synctest.Sleep(5 * time.Second)
		if left := st.Files("/lock/**"); len(left) != 1 || left[0].Path != "/lock/a/e/3" {
			t.Error("remaining files:", left)
		}
		g.Discard("/lock/a/e/3", other)
		s.Close()
		if left := st.Files("/lock/**"); len(left) != 0 {
			t.Error("files after Close:", left)
		}
	})
}

// A file with an unknown rev is deleted after the next heartbeat. Close stops the
// heartbeats, so it must not wait for that one.
func TestCloseDuringDiscard(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c, withTTL(time.Minute))
		g, _ := span(t, s)
		st.Set("/lock/a/e/1", "x")
		c.Fault(first(fakestore.LoseRequest))
		g.Discard("/lock/a/e/1", 0)
		synctest.Wait()
		began := time.Now()
		if err := s.Close(); err != nil || time.Since(began) > time.Second {
			t.Errorf("Close took %v: %v", time.Since(began), err)
		}
		if left := append(st.Files("/lock/**"), st.Files("/session/*")...); len(left) != 0 {
			t.Error("files after Close:", left)
		}
	})
}

// Pending deletions don't end the generation, but AwaitDiscardCapacity blocks callers that would
// add to them.
func TestDiscardRoom(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		c.Cut()
		for i := range 2 * maxDiscards {
			path := fmt.Sprint("/lock/a/e/", i)
			g.Discard(path, st.Set(path, ""))
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := g.AwaitDiscardCapacity(short); !errors.Is(err, context.DeadlineExceeded) {
			t.Error("AwaitDiscardCapacity did not block:", err)
		}
		synctest.Sleep(10 * s.TTL())
		if g.ended() {
			t.Error("the generation has ended")
		}
		c.Heal()
		before := st.Count().Txns
		if err := g.AwaitDiscardCapacity(t.Context()); err != nil {
			t.Error(err)
		}
		synctest.Sleep(s.TTL() / 4)
		if left := st.Files("/lock/**"); len(left) != 0 {
			t.Error(len(left), "files remain")
		}
		if n := st.Count().Txns - before; n > 2*maxDiscards/deleteBatchSize+2 {
			t.Errorf("%d transactions deleted %d files", n, 2*maxDiscards)
		}
	})
}

// Discard deletes all files of a batch even if some are already gone or are
// discarded twice. It keeps files that were replaced.
func TestDiscardTogether(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		g, _ := span(t, s)
		c.Cut()
		kept := ""
		for i := range 300 {
			path := fmt.Sprint("/lock/a/e/", i)
			rev := st.Set(path, "")
			switch i % 7 {
			case 0:
				st.Del(path)
			case 1:
				rev = 0
			case 2:
				g.Discard(path, rev)
			case 3:
				if i < 100 {
					st.Set(path, "another")
					kept += path
				}
			}
			g.Discard(path, rev)
		}
		c.Heal()
		synctest.Sleep(s.TTL())
		left := ""
		for _, f := range st.Files("/lock/**") {
			left += f.Path
		}
		if len(left) != len(kept) {
			t.Errorf("remaining files: %s, want %s", left, kept)
		}
	})
}

// Close gives up after its timeout if the store is unreachable, and returns an
// error.
func TestCloseUnreachable(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		c.Cut()
		began := time.Now()
		if err := s.Close(); err == nil || errors.Is(err, ErrLost) {
			t.Error(err)
		}
		if took := time.Since(began); took != closeTimeout(s.TTL()) {
			t.Error("took", took)
		}
		c.Heal()
	})
}

// A kept session remains after its program has exited, and no client deletes it.
func TestKeep(t *testing.T) {
	for _, fault := range []fakestore.Fault{fakestore.None, fakestore.LoseReply} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			c := st.Client()
			s := open(t, c)
			g, ctx := span(t, s)
			c.Fault(first(fault))
			if err := s.Keep(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.Cut()
			synctest.Sleep(time.Hour)
			if fault == fakestore.None && (!live(ctx) || !g.InSpan(ctx)) {
				t.Error("the span ended:", context.Cause(ctx))
			}
			c.Heal()
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			if f := st.Files(g.Path()); len(f) != 1 {
				t.Error("the session file is gone")
			} else if r, err := ParseRecord(f[0].Value); err != nil || !r.Kept() {
				t.Error(r, err)
			}
		})
	}
}

func TestBadTTL(t *testing.T) {
	for _, ttl := range []time.Duration{0, time.Millisecond, 2 * time.Hour} {
		if _, err := Open(t.Context(), nil, withTTL(ttl)); !errors.Is(err, ErrBadTTL) {
			t.Error(ttl, err)
		}
	}
}

// TTL returns a value within bounds for every valid record.
func TestRecord(t *testing.T) {
	tests := []struct {
		value string
		ttl   time.Duration
		kept  bool
		bad   bool
	}{
		{`{"v":1,"ttl_ms":15000}`, 15 * time.Second, false, false},
		{`{"v":1,"ttl_ms":1}`, MinTTL, false, false},
		{`{"v":1,"ttl_ms":-1}`, MinTTL, false, false},
		{`{"v":1,"ttl_ms":9223372036854775807}`, MaxTTL, false, false},
		{`{"v":1,"ttl_ms":0}`, MinTTL, true, false},
		{`{"v":2}`, 0, false, true},
		{`x`, 0, false, true},
	}
	for _, tt := range tests {
		r, err := ParseRecord([]byte(tt.value))
		if (err != nil) != tt.bad || err == nil && (r.TTL() != tt.ttl || r.Kept() != tt.kept) {
			t.Errorf("%s: %v %v %v", tt.value, r.TTL(), r.Kept(), err)
		}
	}
}

func withTTL(d time.Duration) Option { return func(c *Config) { c.TTL = d } }

func anonymous(c *Config) { c.Anonymous = true }
