package sequence

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
)

// Twenty programs with four callers each get different numbers, even if replies are
// lost. Each caller's numbers increase, and reserving blocks of numbers needs fewer
// writes.
func TestNext(t *testing.T) {
	const programs, callers, each = 20, 4, 250
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var mu sync.Mutex
		seen := make(map[int64]bool)
		var wg sync.WaitGroup
		for i := range programs {
			c := st.Client()
			calls := 0
			c.Fault(func(op, path string) fakestore.Fault {
				mu.Lock()
				defer mu.Unlock()
				calls++
				if op == "txn" && calls%10 == i%10 {
					return fakestore.Fault(calls % 4)
				}
				return fakestore.None
			})
			seq, err := Open(c, "x", 50)
			if err != nil {
				t.Fatal(err)
			}
			for range callers {
				wg.Go(func() {
					for last, got := int64(0), 0; got < each; {
						n, err := seq.Next(t.Context())
						if err != nil {
							continue // the store was unreachable for a moment
						}
						mu.Lock()
						if n <= last || seen[n] {
							t.Errorf("%d after %d, duplicate: %v", n, last, seen[n])
						}
						seen[n] = true
						mu.Unlock()
						last = n
						got++
					}
				})
			}
		}
		wg.Wait()
		if rev := st.Rev(); rev > 2*programs*callers*each/50 {
			t.Error(rev, "writes")
		}
	})
}

func TestFile(t *testing.T) {
	st := fakestore.New()
	next := func() (int64, error) {
		seq, err := Open(st.Client(), "x", 10)
		if err != nil {
			t.Fatal(err)
		}
		return seq.Next(t.Context())
	}
	for _, want := range []int64{1, 11, 21} {
		if n, err := next(); n != want || err != nil {
			t.Error(n, err)
		}
	}
	st.Set("/sequence/x", "5000\n")
	if n, err := next(); n != 5000 || err != nil {
		t.Error(n, err)
	}
	for _, bad := range []string{"", "x", "0", "-1", "9223372036854775807"} {
		st.Set("/sequence/x", bad)
		if _, err := next(); !errors.Is(err, ErrBadFile) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestBadInput(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		if _, err := Open(c, "a/b", 1); !errors.Is(err, ErrBadName) {
			t.Error(err)
		}
		for _, block := range []int{-1, 0, MaxBlock + 1} {
			if _, err := Open(c, "a", block); !errors.Is(err, ErrBadBlock) {
				t.Error(err)
			}
		}
		seq, err := Open(c, "a", 1)
		if err != nil {
			t.Fatal(err)
		}
		c.Cut()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range 2 {
			go seq.Next(ctx)
		}
		if _, err := seq.Next(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrNotExist) {
			t.Error(err)
		}
	})
}
