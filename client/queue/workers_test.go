package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// ledger counts the results of each job.
type ledger struct {
	mu          sync.Mutex
	rnd         *rand.Rand
	processed   map[string]int // the job was processed
	done, maybe map[string]int // Done succeeded, or its outcome is unknown
	kills       int
}

func (l *ledger) note(in map[string]int, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	in[id]++
}

func (l *ledger) intN(n int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rnd.IntN(n)
}

// work runs one worker with its own session. It returns when ctx is done, or when
// the worker is killed during a job or a call.
func (l *ledger) work(ctx context.Context, t *testing.T, st *fakestore.Store) {
	c := st.Client()
	s, err := session.Open(ctx, c, session.TTL(10*time.Second), session.Anonymous())
	if err != nil {
		return
	}
	defer c.WaitLate()
	defer s.Close() // has no effect if the worker was killed
	q, err := Open(c, "x")
	if err != nil {
		t.Error(err)
		return
	}
	for ctx.Err() == nil {
		job, err := q.Reserve(ctx, s)
		if err != nil {
			return
		}
		time.Sleep(time.Duration(l.intN(1000)) * time.Millisecond)
		l.note(l.processed, job.ID)
		if l.intN(10) == 0 {
			c.Cut()
			l.mu.Lock()
			l.kills++
			l.mu.Unlock()
			return
		}
		if l.intN(20) == 0 {
			c.Fault(func(op, _ string) fakestore.Fault {
				if op == "txn" {
					return fakestore.Fault(l.intN(4))
				}
				return fakestore.None
			})
		}
		err = job.Done(ctx)
		c.Fault(nil)
		switch {
		case err == nil:
			l.note(l.done, job.ID)
		case errors.Is(err, client.ErrUnknownOutcome):
			l.note(l.maybe, job.ID)
		case !errors.Is(err, session.ErrLost):
			t.Error(err)
		}
	}
}

// A hundred workers, many of which are killed, process each job at least once. Done
// succeeds at most once for each job, and no files remain.
func TestHundredWorkers(t *testing.T) {
	const workers = 100
	jobs := need.Size(200, 1000)
	seed := need.Seed()
	t.Logf("seed %d", seed)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		l := &ledger{rnd: rand.New(rand.NewPCG(seed, 0)), processed: map[string]int{}, done: map[string]int{}, maybe: map[string]int{}}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range workers {
			wg.Go(func() {
				for ctx.Err() == nil { // replace the worker if it was killed
					l.work(ctx, t, st)
				}
			})
		}
		q := open(t, st.Client())
		var ids []string
		for i := range jobs {
			id, err := q.Put(ctx, fmt.Append(nil, i), Priority(i%3), TTR(time.Minute))
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
			time.Sleep(10 * time.Millisecond)
		}
		began := time.Now()
		for len(st.Files("/queue/**")) > 0 {
			if time.Since(began) > 24*time.Hour {
				t.Fatalf("jobs remain: %v", st.Files("/queue/**"))
			}
			time.Sleep(time.Second)
		}
		cancel()
		wg.Wait()
		again := 0
		for _, id := range ids {
			if l.processed[id] == 0 || l.done[id] > 1 || l.done[id]+l.maybe[id] == 0 {
				t.Errorf("job %s: processed %d times, Done succeeded %d times and had an unknown outcome %d times",
					id, l.processed[id], l.done[id], l.maybe[id])
			}
			again += l.processed[id] - 1
		}
		t.Logf("%d jobs, %d kills, %d jobs processed again, last job done after %v", jobs, l.kills, again, time.Since(began))
	})
}
