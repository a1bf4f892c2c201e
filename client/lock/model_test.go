package lock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// This file contains a model of a mutex with tokens: the tokens of writes to the
// protected file must never decrease. The model does not depend on the code of the
// lock. It uses only the changes of the protected file, whose content is the
// writer's token, and the changes of the queue.

// effect is one change to the protected file.
type effect struct {
	rev   int64
	token int64
}

// effects returns the changes to path in the order of their revs.
func effects(st *fakestore.Store, path string) (list []effect) {
	for _, ev := range st.Log() {
		if ev.Path == path && !ev.Del {
			e := effect{rev: ev.Rev}
			fmt.Sscan(string(ev.Value), &e.token)
			list = append(list, e)
		}
	}
	return list
}

// checkTokens checks the rule that a resource can enforce on its own: tokens never
// decrease.
func checkTokens(list []effect) error {
	var last effect
	for _, e := range list {
		if e.token < last.token {
			return fmt.Errorf("rev %d: written with token %d after token %d had written at rev %d", e.rev, e.token, last.token, last.rev)
		}
		last = e
	}
	return nil
}

// checkHolders checks the rule of the queue: when a write with a token is applied,
// the entry with that token exists and is the first.
func checkHolders(st *fakestore.Store, path, name string, list []effect) error {
	places := make(map[string]int64)
	log := st.Log()
	for _, e := range list {
		for len(log) > 0 && log[0].Rev < e.rev {
			ev := log[0]
			log = log[1:]
			if !strings.HasPrefix(ev.Path, "/lock/"+name+"/e/") {
				continue
			}
			if ev.Del {
				delete(places, ev.Path)
			} else {
				places[ev.Path] = ev.Rev
			}
		}
		found := false
		for p, rev := range places {
			found = found || rev == e.token
			if rev < e.token {
				return fmt.Errorf("rev %d: written with token %d while %s was ahead in the queue", e.rev, e.token, p)
			}
		}
		if !found {
			return fmt.Errorf("rev %d: written with token %d, which had no entry", e.rev, e.token)
		}
	}
	return nil
}

// holders records the contexts of all holders, to detect two active contexts at the
// same time.
type holders struct {
	mu           sync.Mutex
	live         map[int64]context.Context
	err          error
	acquisitions int
}

// add records a new holder. The contexts of all earlier holders must be cancelled
// by then.
func (h *holders) add(lk *Lock) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acquisitions++
	for token, ctx := range h.live {
		if ctx.Err() != nil {
			delete(h.live, token)
		} else if h.err == nil {
			h.err = fmt.Errorf("tokens %d and %d are held at the same time", token, lk.Token())
		}
	}
	h.live[lk.Token()] = lk.Context()
}

// injectFaults gives a program random faults: lost requests, lost replies, late
// requests and disconnections.
func injectFaults(p *sessiontest.Program, seed uint64, stop <-chan struct{}) {
	var mu sync.Mutex
	rnd := rand.New(rand.NewPCG(seed, 1))
	p.Client.Fault(func(string, string) fakestore.Fault {
		mu.Lock()
		defer mu.Unlock()
		if rnd.IntN(20) > 0 {
			return fakestore.None
		}
		return fakestore.Fault(1 + rnd.IntN(3))
	})
	own := rand.New(rand.NewPCG(seed, 2))
	for {
		select {
		case <-time.After(time.Duration(own.Int64N(int64(4 * ttl)))):
		case <-stop:
			return
		}
		p.Client.Cut()
		select {
		case <-time.After(time.Duration(own.Int64N(int64(2 * ttl)))):
		case <-stop:
		}
		p.Client.Heal()
	}
}

// contend repeatedly acquires the lock until stop is done, and writes to the
// protected file. It is careless: after a pause it continues without checking its
// context.
func contend(p *sessiontest.Program, seed uint64, h *holders, stop context.Context,
	write func(ctx context.Context, lk *Lock, value []byte) error) {
	rnd := rand.New(rand.NewPCG(seed, 3))
	for stop.Err() == nil {
		lk, err := Acquire(stop, p.Session, "x")
		if err != nil {
			continue
		}
		h.add(lk)
		for range 1 + rnd.IntN(3) {
			pause := time.Second
			if rnd.IntN(8) == 0 {
				pause = 2 * ttl
			}
			time.Sleep(time.Duration(rnd.Int64N(int64(pause))))
			ctx, cancel := context.WithTimeout(context.Background(), ttl/2)
			write(ctx, lk, fmt.Append(nil, lk.Token()))
			cancel()
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		lk.Release(ctx)
		cancel()
	}
}

// runModel lets five programs contend for the lock for half an hour of simulated
// time.
func runModel(t *testing.T, st *fakestore.Store, seed uint64, write func(ctx context.Context, p *sessiontest.Program, lk *Lock, value []byte) error) *holders {
	h := &holders{live: make(map[int64]context.Context)}
	stop, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for i := range uint64(5) {
		p := sessiontest.Start(t, st)
		wg.Go(func() { injectFaults(p, seed*10+i, stop.Done()) })
		wg.Go(func() {
			contend(p, seed*10+i, h, stop, func(ctx context.Context, lk *Lock, value []byte) error { return write(ctx, p, lk, value) })
		})
	}
	wg.Wait()
	return h
}

// With tokens, a former holder's write is never applied after a write of the next
// holder, whatever messages are lost or late and however long clients pause. And no
// two contexts are active at the same time.
func TestModel(t *testing.T) {
	seeds := uint64(5)
	if need.Quick() {
		seeds = 2
	}
	for seed := range seeds {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			h := runModel(t, st, seed, func(ctx context.Context, _ *sessiontest.Program, lk *Lock, value []byte) error {
				_, err := lk.Set(ctx, "/data", value)
				return err
			})
			list := effects(st, "/data")
			for _, err := range []error{checkTokens(list), checkHolders(st, "/data", "x", list), h.err} {
				if err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
			}
			t.Logf("seed %d: %d acquisitions, %d writes", seed, h.acquisitions, len(list))
			if len(list) < 100 || h.acquisitions < 100 {
				t.Errorf("seed %d: only %d acquisitions and %d writes", seed, h.acquisitions, len(list))
			}
		})
	}
}

// The clock of the store's leader jumps by hours, forwards or backwards, at every
// change to the store. Locks don't depend on this clock.
func TestClockSteps(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		rnd := rand.New(rand.NewPCG(1, 4))
		st.Stamp(func() time.Time { return time.Now().Add(time.Duration(rnd.IntN(2001)-1000) * time.Hour) })
		stop, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		h := &holders{live: make(map[int64]context.Context)}
		var wg sync.WaitGroup
		for range 4 {
			p := sessiontest.Start(t, st)
			wg.Go(func() {
				for stop.Err() == nil {
					lk, err := Try(stop, p.Session, "x")
					if err != nil {
						time.Sleep(100 * time.Millisecond)
						continue
					}
					h.add(lk)
					time.Sleep(time.Second)
					if !lk.Valid() {
						t.Error("a healthy session was lost:", context.Cause(lk.Context()))
					}
					lk.Release(t.Context())
				}
			})
		}
		wg.Wait()
		if h.err != nil || h.acquisitions < 50 {
			t.Error(h.err, h.acquisitions)
		}
		for _, ev := range st.Log() {
			if ev.Message == "session expired" {
				t.Error("expired:", ev.Path)
			}
		}
	})
}

// The canary: the same test without tokens. If no seed shows a write by a former
// holder, the model can't detect such writes.
func TestModelCanary(t *testing.T) {
	need.Slow(t)
	caught := false
	for seed := uint64(0); seed < 30 && !caught; seed++ {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			runModel(t, st, seed, func(ctx context.Context, p *sessiontest.Program, _ *Lock, value []byte) error {
				_, err := p.Client.Txn(ctx, client.Txn{Do: []client.Op{client.SetOp("/data", value)}})
				return err
			})
			list := effects(st, "/data")
			if checkTokens(list) != nil && checkHolders(st, "/data", "x", list) != nil {
				caught = true
			}
		})
	}
	if !caught {
		t.Error("the model did not detect writes by former holders")
	}
}

// Comparing tokens also protects a resource outside the store.
func TestForeignResource(t *testing.T) {
	need.Slow(t)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var resource struct {
			sync.Mutex
			seen int64
			list []effect
		}
		runModel(t, st, 42, func(_ context.Context, _ *sessiontest.Program, lk *Lock, _ []byte) error {
			resource.Lock()
			defer resource.Unlock()
			if lk.Token() < resource.seen {
				return errors.New("rejected")
			}
			resource.seen = lk.Token()
			resource.list = append(resource.list, effect{token: lk.Token()})
			return nil
		})
		if err := checkTokens(resource.list); err != nil || len(resource.list) < 50 {
			t.Error(err, len(resource.list))
		}
	})
}

// A holder pauses for longer than its TTL and continues. Valid returns false, and
// the store rejects the holder's write.
func TestPausedHolder(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		lk := acquire(t, a, "x")
		a.Client.Cut()
		next := acquire(t, b, "x")
		a.Client.Heal()
		if _, err := next.Set(t.Context(), "/data", []byte("b")); err != nil {
			t.Fatal(err)
		}
		if lk.Valid() {
			t.Error("the lock is still valid")
		}
		if _, err := lk.Set(t.Context(), "/data", []byte("a")); !errors.Is(err, session.ErrLost) {
			t.Error(err)
		}
		if f := st.Files("/data"); string(f[0].Value) != "b" {
			t.Errorf("%s", f[0].Value)
		}
	})
}
