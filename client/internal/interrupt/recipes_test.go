package interrupt

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/barrier"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/registry/grpcresolver"
	"github.com/doozer-store/doozer/client/sequence"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// otherText is the text of the other program as a leader.
const otherText = "the-other"

func fakeUses() []use[*world] {
	return slices.Concat(sessionUses(), lockUses(), electionUses(), readerUses(), onceUses(), serviceUses(), flagUses(),
		producerUses(), workerUses(), failoverUses())
}

// busy makes the other program hold a lock for the next two seconds.
func busy(opts ...lock.Option) func(w *world) {
	return func(w *world) {
		lk, err := lock.Acquire(w.Context(), w.other, "x", opts...)
		w.must(err)
		time.AfterFunc(2*time.Second, func() { _ = lk.Release(w.Context()) })
	}
}

// dead starts a third program, calls fn with its session, and cuts it off for good.
func dead(fn func(w *world, s *session.Session) error) func(w *world) {
	return func(w *world) {
		c := w.store.Client()
		s, err := open(w.Context(), c)
		w.must(err)
		w.must(fn(w, s))
		c.Cut()
		w.Cleanup(func() { c.Heal(); s.Close() })
	}
}

// countAll is for calls whose requests don't use the caller's context.
func countAll(w *world) { w.faulty.countAll.Store(true) }

func sessionUses() []use[*world] {
	return []use[*world]{
		{name: "session:Open", prepare: countAll, call: func(ctx context.Context, w *world) error {
			s, err := open(ctx, w.faulty)
			if err != nil {
				return err
			}
			_, err = lock.Acquire(ctx, s, "x")
			return errors.Join(err, s.Close())
		}},
		{name: "session:Keep", quick: true, prepare: countAll, call: func(ctx context.Context, w *world) error {
			return w.s.Keep(ctx)
		}, isWritten: func(w *world) bool {
			f, err := w.healthy.Get(w.Context(), session.PathOf(w.s.ID()))
			w.must(err)
			r, err := liveness.ParseRecord(f.Value)
			w.must(err)
			return r.Kept()
		}},
		{name: "session:Sweep", prepare: dead(func(*world, *session.Session) error { return nil }), call: func(ctx context.Context, w *world) error {
			_, err := liveness.Sweep(ctx, w.faulty)
			return err
		}},
	}
}

func lockUses() []use[*world] {
	type acquire = func(context.Context, *session.Session, string, ...lock.Option) (*lock.Lock, error)
	hold := func(acquire acquire, opts ...lock.Option) func(context.Context, *world) error {
		return func(ctx context.Context, w *world) error {
			lk, err := acquire(ctx, w.s, "x", opts...)
			if err != nil {
				return err
			}
			_, err = lk.Set(ctx, "/data", nil)
			return errors.Join(err, lk.Check(ctx), lk.Release(ctx))
		}
	}
	deadHolder := dead(func(w *world, s *session.Session) error {
		_, err := lock.Acquire(w.Context(), s, "x")
		return err
	})
	return []use[*world]{
		{name: "lock:Acquire", call: hold(lock.Acquire)},
		{name: "lock:Acquire busy", prepare: busy(), call: hold(lock.Acquire)},
		{name: "lock:Acquire reader", prepare: busy(lock.Write()), call: hold(lock.Acquire, lock.Read())},
		{name: "lock:Acquire writer", prepare: busy(lock.Read()), call: hold(lock.Acquire, lock.Write())},
		{name: "lock:Acquire counted", prepare: func(w *world) { busy(lock.Limit(2))(w); busy(lock.Limit(2))(w) }, call: hold(lock.Acquire, lock.Limit(2))},
		{name: "lock:Acquire after a death", prepare: deadHolder, call: hold(lock.Acquire)},
		{name: "lock:Try", call: hold(lock.Try)},
		{name: "lock:Break", prepare: func(w *world) {
			lk, err := lock.Acquire(w.Context(), w.other, "x")
			w.must(err)
			w.must(w.other.Keep(w.Context()))
			w.count = int(lk.Token())
		}, call: func(ctx context.Context, w *world) error {
			return lock.Break(ctx, w.faulty, "x", int64(w.count))
		}, isWritten: func(w *world) bool { return len(w.store.Files("/lock/x/e/*")) == 0 }},
		{name: "lock:Do", prepare: busy(), call: func(ctx context.Context, w *world) error {
			return lock.Do(ctx, w.s, "x", func(ctx context.Context, lk *lock.Lock) error {
				_, err := lk.Set(ctx, "/data", nil)
				return err
			})
		}},
	}
}

func otherLeads(w *world) *election.Leadership {
	l, err := election.Campaign(w.Context(), w.other, "x", otherText)
	w.must(err)
	return l
}

func electionUses() []use[*world] {
	leadsBriefly := func(w *world) {
		l := otherLeads(w)
		time.AfterFunc(2*time.Second, func() { _ = l.Resign(w.Context()) })
	}
	lead := func(compete func(context.Context, *session.Session, string, string) (*election.Leadership, error)) func(context.Context, *world) error {
		return func(ctx context.Context, w *world) error {
			l, err := compete(ctx, w.s, "x", "a")
			if err != nil {
				return err
			}
			return errors.Join(l.Proclaim(ctx, "b"), l.Check(ctx), l.Resign(ctx))
		}
	}
	run := func(ctx context.Context, w *world) error {
		return election.Run(ctx, w.s, "x", "a", func(ctx context.Context, l *election.Leadership) error {
			_, err := l.Set(ctx, "/data", nil)
			return err
		})
	}
	return []use[*world]{
		{name: "election:Campaign", quick: true, call: lead(election.Campaign)},
		{name: "election:Campaign busy", prepare: leadsBriefly, call: lead(election.Campaign)},
		{name: "election:Try", call: lead(election.Try)},
		{name: "election:Run", call: run, waits: true},
		{name: "election:Run busy", prepare: leadsBriefly, call: run, waits: true},
	}
}

// changing makes the other program call change every five seconds.
func changing(change func(w *world)) func(w *world) {
	return func(w *world) {
		w.helpers.Go(func() {
			for sleep.For(w.Context(), 5*time.Second) == nil {
				w.count++
				change(w)
			}
		})
	}
}

// twoOf waits for the second element of seq.
func twoOf[T any](seq iter.Seq2[T, error]) error {
	n := 0
	for _, err := range seq {
		if n++; err != nil || n == 2 {
			return err
		}
	}
	return errors.New("it ended without an error")
}

func readerUses() []use[*world] {
	setting := changing(func(w *world) { w.store.Set("/data", fmt.Sprint(w.count)) })
	leading := func(w *world) {
		l := otherLeads(w)
		changing(func(w *world) {
			if !l.Valid() {
				_ = l.Resign(w.Context())
				if next, err := election.Campaign(w.Context(), w.other, "x", otherText); err == nil {
					l = next
				}
			}
			_ = l.Proclaim(w.Context(), fmt.Sprint(otherText, w.count))
		})(w)
	}
	return []use[*world]{
		{name: "client:Views", prepare: setting, waits: true, call: func(ctx context.Context, w *world) error {
			return twoOf(client.Views(ctx, w.faulty, "/data"))
		}},
		{name: "client:Follow", prepare: setting, call: func(ctx context.Context, w *world) error {
			f, err := client.Follow(ctx, w.faulty, "/data")
			if err != nil {
				return err
			}
			defer f.Close()
			_, _ = f.Next(ctx)
			_, err = f.Next(ctx)
			return err
		}},
		{name: "election:Current", prepare: leading, call: func(ctx context.Context, w *world) error {
			l, err := election.Current(ctx, w.faulty, "x")
			if err == nil && l.Since.IsZero() {
				return errors.New("no leader")
			}
			return err
		}},
		{name: "election:Observe", quick: true, prepare: leading, waits: true, call: func(ctx context.Context, w *world) error {
			return twoOf(election.Observe(ctx, w.faulty, "x"))
		}},
		{name: "election:ObserveLive", prepare: leading, waits: true, call: func(ctx context.Context, w *world) error {
			return twoOf(election.ObserveLive(ctx, w.faulty, "x"))
		}},
		{name: "registry:Watch", waits: true, prepare: changing(func(w *world) { w.store.Set("/service/x/"+w.other.ID(), otherText) }),
			call: func(ctx context.Context, w *world) error { return twoOf(registry.Watch(ctx, w.faulty, "x")) }},
	}
}

func onceUses() []use[*world] {
	hourly := func(w *world) {
		w.helpers.Go(func() {
			_ = once.Every(w.Context(), w.other, "x", time.Hour, func(ctx context.Context, _ *once.Turn) error { return sleep.For(ctx, time.Second) })
		})
		synctest.Sleep(2 * time.Second)
	}
	return []use[*world]{
		{name: "once:Every", waits: true, call: func(ctx context.Context, w *world) error {
			within, stop := context.WithCancel(ctx)
			defer stop()
			runs := 0
			err := once.Every(within, w.s, "x", 3*time.Second, func(context.Context, *once.Turn) error {
				if runs++; runs == 2 {
					stop()
				}
				return nil
			})
			if runs == 2 {
				return nil
			}
			return err
		}, check: func(w *world, _ error) {
			list, err := once.List(w.Context(), w.healthy)
			w.must(err)
			if len(list) > 0 && list[0].Running != "" {
				w.Errorf("the job counts as running")
			}
		}},
		{name: "once:Now", prepare: hourly, call: func(ctx context.Context, w *world) error {
			_, err := once.Now(ctx, w.faulty, "x")
			return err
		}},
		{name: "once:List", prepare: hourly, call: func(ctx context.Context, w *world) error {
			_, err := once.List(ctx, w.faulty)
			return err
		}},
		{name: "once:Value", call: value},
		{name: "once:Value expired", prepare: func(w *world) { w.store.Set("/data", "old"); time.Sleep(2 * time.Second) }, call: value},
	}
}

func value(ctx context.Context, w *world) error {
	got, err := once.Value(ctx, w.s, "/data", time.Second, func(context.Context) ([]byte, error) { return []byte("new"), nil })
	if err == nil && string(got) != "new" {
		return fmt.Errorf("the value is %q", got)
	}
	return err
}

func serviceUses() []use[*world] {
	// partner makes the other program wait at the barrier, again and again.
	partner := func(delay time.Duration) func(w *world) {
		return func(w *world) {
			w.helpers.Go(func() {
				for sleep.For(w.Context(), delay) == nil && barrier.Wait(w.Context(), w.other, "x", 2) == nil {
					w.count++
				}
			})
		}
	}
	meet := func(ctx context.Context, w *world) error { return barrier.Wait(ctx, w.s, "x", 2) }
	met := func(w *world, err error) {
		isUnknowable := w.faulty.fault.cancels && w.faulty.fault.down
		if (err == nil) != (w.count == 1) && !isUnknowable {
			w.Errorf("the other program passed %d times, but Wait returned %v", w.count, err)
		}
	}
	return []use[*world]{
		{name: "registry:Join", call: func(ctx context.Context, w *world) error {
			m, err := registry.Join(ctx, w.s, "x", registry.Instance{Addr: "a:1"})
			if err != nil {
				return err
			}
			return m.Leave(ctx)
		}},
		{name: "grpcresolver:Build", waits: true, prepare: countAll, call: resolve},
		{name: "barrier:Wait first", prepare: partner(2 * time.Second), call: meet, check: met, waits: true},
		{name: "barrier:Wait last", prepare: partner(0), call: meet, check: met, waits: true},
		{name: "sequence:Next", call: func(ctx context.Context, w *world) error {
			seq, err := sequence.Open(w.faulty, "x", 1)
			w.must(err)
			for range 2 {
				n, err := seq.Next(ctx)
				if err != nil {
					return err
				}
				if int(n) <= w.count {
					return fmt.Errorf("%d follows %d", n, w.count)
				}
				w.count = int(n)
			}
			return nil
		}},
	}
}

// balancer stands for gRPC, and receives the addresses of a resolver.
type balancer struct {
	resolver.ClientConn
	instances atomic.Int64
}

func (b *balancer) UpdateState(s resolver.State) error {
	b.instances.Store(int64(len(s.Endpoints)))
	return nil
}

func (b *balancer) ReportError(error) {}

// resolve adds an instance to a service, and waits until a resolver has found all of them.
func resolve(ctx context.Context, w *world) error {
	var b balancer
	r, err := grpcresolver.New(w.faulty).Build(resolver.Target{URL: url.URL{Path: "/x"}}, &b, resolver.BuildOptions{})
	w.must(err)
	defer r.Close()
	synctest.Wait()
	w.count++
	w.store.Set(fmt.Sprint("/service/x/static", w.count), fmt.Sprintf(`{"v":1,"addr":"a:%d"}`, w.count))
	for err == nil && int(b.instances.Load()) != w.count {
		err = sleep.For(ctx, time.Second)
	}
	return err
}

func flagUses() []use[*world] {
	hasFlag := func(w *world) {
		f, err := flags.Open(w.Context(), w.healthy, "web", flags.Config{})
		w.must(err)
		f.Int("n", 0)
		w.Cleanup(func() { f.Close() })
	}
	return []use[*world]{
		{name: "flags:Used", prepare: hasFlag, call: func(ctx context.Context, w *world) error {
			_, err := flags.Used(ctx, w.faulty, "web", "n")
			return err
		}},
		{name: "flags:Open", prepare: countAll, waits: true, call: func(ctx context.Context, w *world) error {
			f, err := flags.Open(ctx, w.faulty, "web", flags.Config{})
			if err != nil {
				return err
			}
			defer f.Close()
			n := f.Int("n", 0)
			w.count++
			w.store.Set("/flag/n", fmt.Sprint(w.count))
			for err == nil && n.Get() != w.count {
				err = sleep.For(ctx, time.Second)
			}
			return err
		}},
		{name: "flags:Await", waits: true, prepare: hasFlag, call: func(ctx context.Context, w *world) error {
			_, err := flags.Await(ctx, w.faulty, "web", "n", w.store.Set("/flag/n", "1"), nil)
			return err
		}},
	}
}
