package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// newIDs returns ids with a window of n, and a counter of registrations.
func newIDs(n uint32) (*idAllocator, *atomic.Int64) {
	var made atomic.Int64
	return &idAllocator{register: func(context.Context, time.Time) (*doozerpb.RegisterResponse, pipe.Timeline, error) {
		return &doozerpb.RegisterResponse{Client: uint64(made.Add(1)), Window: n}, 1, nil
	}}, &made
}

func acquire(t *testing.T, ids *idAllocator) *call {
	t.Helper()
	k := &call{Verb: pipe.VerbSet, Deadline: time.Now().Add(time.Minute)}
	if err := ids.acquire(t.Context(), k); err != nil {
		t.Fatal(err)
	}
	return k
}

func TestAckIsTheLowestOutstanding(t *testing.T) {
	ids, _ := newIDs(8)
	a, b, c := acquire(t, ids), acquire(t, ids), acquire(t, ids)
	if a.ID.Seq != 1 || c.ID.Seq != 3 || c.ID.Ack != 1 {
		t.Fatalf("seqs %d to %d, ack %d", a.ID.Seq, c.ID.Seq, c.ID.Ack)
	}
	ids.release(b)
	if k := acquire(t, ids); k.ID.Ack != 1 {
		t.Errorf("ack %d while 1 is pending", k.ID.Ack)
	}
	ids.release(a)
	if k := acquire(t, ids); k.ID.Ack != 3 || k.ID.Seq != 5 {
		t.Errorf("seq %d ack %d, want 5 and 3", k.ID.Seq, k.ID.Ack)
	}
	if a.clientID != nil {
		t.Error("a released call keeps its client id")
	}
}

// ids never assigns a number that the store would reject, in whatever order the
// writes complete.
func TestWindow(t *testing.T) {
	ids, made := newIDs(4)
	var out []*call
	for i := range 1000 {
		k := acquire(t, ids)
		if k.ID.Seq >= k.ID.Ack+4 {
			t.Fatalf("seq %d with ack %d", k.ID.Seq, k.ID.Ack)
		}
		out = append(out, k)
		if len(out) == 4 {
			for _, j := range []int{2, 0, 3, 1} {
				ids.release(out[j])
			}
			out = out[:0]
		}
		_ = i
	}
	if n := made.Load(); n != 1 {
		t.Errorf("%d ids", n)
	}
}

func TestFullWindowTakesAnotherID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids, made := newIDs(2)
		a := acquire(t, ids)
		acquire(t, ids)
		start := time.Now()
		k := acquire(t, ids)
		if k.clientID == a.clientID || made.Load() != 2 || time.Since(start) != windowWait {
			t.Errorf("after %v: client %d, seq %d", time.Since(start), k.clientID.id, k.ID.Seq)
		}
		// A write that already has the old id can still complete.
		ids.release(a)
	})
}

func TestFullWindowWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids, made := newIDs(2)
		a := acquire(t, ids)
		acquire(t, ids)
		go func() {
			time.Sleep(windowWait / 2)
			ids.release(a)
		}()
		if k := acquire(t, ids); k.ID.Seq != 3 || made.Load() != 1 {
			t.Errorf("client %d, seq %d", k.clientID.id, k.ID.Seq)
		}
	})
}

func TestRegisterOnceForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var made atomic.Int64
		ids := &idAllocator{register: func(context.Context, time.Time) (*doozerpb.RegisterResponse, pipe.Timeline, error) {
			<-release
			if made.Add(1) == 1 {
				return nil, 0, errors.New("no luck")
			}
			return &doozerpb.RegisterResponse{Client: 9, Window: 16}, 1, nil
		}}
		results := make(chan error, 10)
		for range 10 {
			go func() {
				results <- ids.acquire(t.Context(), &call{Verb: pipe.VerbSet, Deadline: time.Now().Add(time.Minute)})
			}()
		}
		synctest.Wait()
		close(release)
		failed := 0
		for range 10 {
			if err := <-results; err != nil {
				failed++
			}
		}
		if failed != 1 || made.Load() != 2 {
			t.Errorf("%d failed, %d registrations", failed, made.Load())
		}
	})
}
