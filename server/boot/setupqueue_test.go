package boot

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/consensus"
)

// instantConsensus completes every call at once.
type instantConsensus struct{ nodeConsensus }

func (instantConsensus) ReadIndex(_ time.Time, done func(error)) { done(nil) }

func (instantConsensus) Propose(ps ...*consensus.Proposal) {
	for _, p := range ps {
		p.Done(nil, nil)
	}
}

func TestSetupQueue(t *testing.T) {
	for _, stops := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var (
				setUp atomic.Bool
				mu    sync.Mutex
				got   []string
			)
			q := newSetupQueue(instantConsensus{}, setUp.Load)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go q.run(ctx)
			result := func(name string, err error) string { return fmt.Sprint(name, ": ", err) }
			done := func(name string, err error) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, result(name, err))
			}
			write := func(name string, size int, timeout time.Duration) {
				q.Propose(&consensus.Proposal{Data: make([]byte, size), Deadline: time.Now().Add(timeout), Done: func(_ any, err error) { done(name, err) }})
			}
			expect := func(want ...string) {
				t.Helper()
				synctest.Sleep(2 * time.Second)
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				got = nil
			}

			write("large", maxQueuedBytes, time.Second)
			write("too much", 1, time.Hour)
			expect(result("too much", consensus.ErrOverloaded), result("large", consensus.ErrDeadline))
			write("first", 1, time.Hour)
			q.ReadIndex(time.Now().Add(time.Hour), func(err error) { done("read", err) })
			write("second", 1, time.Hour)
			expect()

			var err error
			if stops {
				err = consensus.ErrStopped
				stop()
			} else {
				setUp.Store(true)
			}
			expect(result("first", err), result("read", err), result("second", err))
			write("later", 1, time.Hour)
			expect(result("later", err))
		})
	}
}
