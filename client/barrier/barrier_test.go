package barrier

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const ttl = sessiontest.TTL

// waitLater calls Wait in the background. The channel receives the result.
func waitLater(ctx context.Context, p *sessiontest.Program, count int) <-chan error {
	got := make(chan error, 1)
	go func() { got <- Wait(ctx, p.Session, "x", count) }()
	synctest.Wait()
	return got
}

func passed(got <-chan error) bool {
	synctest.Wait()
	return len(got) > 0
}

// The barrier opens for all when the last program arrives, and can then be used
// again. Programs that give up, or pass another count to Wait, are ignored.
func TestWait(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var p []*sessiontest.Program
		for range 3 {
			p = append(p, sessiontest.Start(t, st))
		}
		for range 3 {
			a := waitLater(t.Context(), p[0], 3)
			ctx, cancel := context.WithCancel(t.Context())
			b := waitLater(ctx, p[1], 3)
			cancel()
			if err := <-b; !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			if err := <-waitLater(t.Context(), p[1], 2); !errors.Is(err, ErrBadCount) {
				t.Error(err)
			}
			b = waitLater(t.Context(), p[1], 3)
			synctest.Sleep(time.Hour)
			if passed(a) || passed(b) {
				t.Fatal("the barrier opened for two programs")
			}
			if err := errors.Join(<-waitLater(t.Context(), p[2], 3), <-a, <-b); err != nil {
				t.Error(err)
			}
		}
		synctest.Sleep(time.Second)
		if left := st.Files("/barrier/**"); len(left) > 0 {
			t.Error("remaining files:", left)
		}
	})
}

// A program that died while it waited alone does not open the barrier, although
// its file still exists when the next program arrives.
func TestDeadAlone(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dies, a, b := sessiontest.Start(t, st), sessiontest.Start(t, st), sessiontest.Start(t, st)
		waitLater(t.Context(), dies, 2)
		dies.Client.Cut()
		time.Sleep(2 * ttl)
		first := waitLater(t.Context(), a, 2)
		synctest.Sleep(2 * ttl)
		if passed(first) {
			t.Fatal("the barrier opened for one program")
		}
		if err := errors.Join(<-waitLater(t.Context(), b, 2), <-first); err != nil {
			t.Error(err)
		}
	})
}

// If a waiting program dies, the others wait for a replacement. An outage of the
// store does not affect waiting programs.
func TestDeath(t *testing.T) {
	for dead := range 2 {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			var p []*sessiontest.Program
			for range 4 {
				p = append(p, sessiontest.Start(t, st))
			}
			waiting := []<-chan error{waitLater(t.Context(), p[0], 3), waitLater(t.Context(), p[1], 3)}
			for _, c := range p {
				c.Client.Cut()
			}
			time.Sleep(5 * ttl)
			for _, c := range p {
				c.Client.Heal()
			}
			time.Sleep(ttl)
			p[dead].Client.Cut()
			time.Sleep(2 * ttl)
			third := waitLater(t.Context(), p[2], 3)
			synctest.Sleep(ttl)
			if passed(third) || passed(waiting[1-dead]) {
				t.Fatal("a dead program was counted")
			}
			if err := errors.Join(<-waitLater(t.Context(), p[3], 3), <-third, <-waiting[1-dead]); err != nil {
				t.Error(err)
			}
			p[dead].Client.Heal()
			synctest.Sleep(ttl)
			if passed(waiting[dead]) {
				t.Error("the dead program has passed")
			}
		})
	}
}

// Ten programs go through thirty rounds with lost and late requests and replies. No
// round opens before all programs have arrived.
func TestRounds(t *testing.T) {
	const programs, rounds = 10, 30
	seed := need.Seed()
	t.Logf("seed %d", seed)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var come [rounds]atomic.Int32
		done := make(chan error)
		for i := range programs {
			p := sessiontest.Start(t, st)
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			var calls atomic.Uint64
			p.Client.Fault(func(op, path string) fakestore.Fault {
				if n := calls.Add(1); op == "txn" && (n+seed)%20 < 3 {
					return fakestore.Fault(1 + (n+seed)%3)
				}
				return fakestore.None
			})
			ctx := t.Context()
			go func() {
				for r := range rounds {
					time.Sleep(time.Duration(rnd.IntN(1000)) * time.Millisecond)
					come[r].Add(1)
					if err := Wait(ctx, p.Session, "x", programs); err != nil {
						done <- err
						return
					}
					if n := come[r].Load(); n != programs {
						t.Errorf("round %d opened for %d programs", r, n)
					}
				}
				done <- nil
			}()
		}
		for range programs {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

// If a program loses its session while it creates its file, it is counted only
// once: by this file if the barrier has already opened, and otherwise by its next
// file.
func TestSessionLostOnTheWay(t *testing.T) {
	for _, opened := range []bool{true, false} {
		t.Run(fmt.Sprintf("opened %v", opened), func(t *testing.T) {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				a := sessiontest.Start(t, st)
				b := sessiontest.Start(t, st)
				c := sessiontest.Start(t, st)
				admin := st.Client()
				count := 3
				if opened {
					count = 2
				}
				a.Client.Fault(func(op, path string) fakestore.Fault {
					if op == "txn" && strings.HasPrefix(path, "/barrier/") {
						return fakestore.LoseReply
					}
					return fakestore.None
				})
				first := waitLater(t.Context(), a, count)
				synctest.Wait()
				a.Client.Fault(nil)
				if opened {
					if err := Wait(t.Context(), b.Session, "x", count); err != nil {
						t.Fatal(err)
					}
				}
				// Delete the session of a, as other programs do when it has
				// expired.
				lost := client.Txn{Do: []client.Op{client.DelOp(session.PathOf(a.ID()))}}
				if opened {
					for _, f := range st.Files("/barrier/x/" + a.ID() + "-*") {
						lost.Do = append(lost.Do, client.DelOp(f.Path))
					}
				}
				if _, err := admin.Txn(t.Context(), lost); err != nil {
					t.Fatal(err)
				}
				if !opened {
					time.Sleep(30 * time.Second) // a creates its next file
					second := waitLater(t.Context(), b, count)
					synctest.Sleep(30 * time.Second)
					if passed(first) || passed(second) {
						t.Fatal("two programs have passed a barrier of three")
					}
					if err := errors.Join(Wait(t.Context(), c.Session, "x", count), <-second); err != nil {
						t.Fatal(err)
					}
				}
				if err := <-first; err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// A barrier opens for MaxCount callers in one program.
func TestMaxCount(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "TestRounds runs the same goroutines with fewer callers")
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		var waiting []<-chan error
		for range MaxCount {
			waiting = append(waiting, waitLater(t.Context(), p, MaxCount))
		}
		for _, w := range waiting {
			if err := <-w; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestBadInput(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		if err := Wait(t.Context(), p.Session, "a/b", 2); !errors.Is(err, ErrBadName) {
			t.Error(err)
		}
		for _, count := range []int{-1, 0, MaxCount + 1} {
			if err := Wait(t.Context(), p.Session, "a", count); !errors.Is(err, ErrBadCount) {
				t.Error(err)
			}
		}
	})
}
