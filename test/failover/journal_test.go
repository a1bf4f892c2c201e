package failover

import (
	"slices"
	"sync"
	"time"
)

// write is one attempt of a client to write a unique id.
type write struct {
	id     int64
	sent   time.Time
	done   time.Time
	server string // the server that acknowledged it; "" if none did
	// stuck reports that the client writes only to the server that was the master
	// at the start.
	stuck bool
	// waited is the result of WAIT, or -1 if it was not called.
	waited int
	err    string // error of a write that was not acknowledged
}

// journal records the writes of the clients in one trial. It is safe for concurrent
// use.
type journal struct {
	mu     sync.Mutex
	last   int64   // guarded by mu
	writes []write // guarded by mu
}

// next returns an unused id.
func (j *journal) next() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last++
	return j.last
}

// add records a write when its outcome is known.
func (j *journal) add(w write) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.writes = append(j.writes, w)
}

// all returns all writes so far, in the order in which they completed.
func (j *journal) all() []write {
	j.mu.Lock()
	defer j.mu.Unlock()
	all := slices.Clone(j.writes)
	slices.SortStableFunc(all, func(a, b write) int { return a.done.Compare(b.done) })
	return all
}

// idle is the shortest gap between two writes that counts as a wait.
const idle = 500 * time.Millisecond

// writingTime returns the time in which one of the two clients made the given writes, without
// its waits. The writes are in the order in which they completed.
func writingTime(writes []write, stuck bool) (sum time.Duration) {
	var last time.Time
	for _, w := range writes {
		if w.stuck != stuck {
			continue
		}
		if gap := w.done.Sub(last); gap < idle {
			sum += gap
		}
		last = w.done
	}
	return sum
}

// lastError returns why the last write of a client that follows the master was not
// acknowledged, or "" if it was.
func (j *journal) lastError() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range slices.Backward(j.writes) {
		if !w.stuck {
			return w.err
		}
	}
	return ""
}

// acked returns how many writes of clients that follow the master were sent after
// since and acknowledged.
func (j *journal) acked(since time.Time) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := 0
	for _, w := range j.writes {
		if w.server != "" && !w.stuck && !w.sent.Before(since) {
			n++
		}
	}
	return n
}
