package proxy

import (
	"sync"
	"time"
)

const (
	// A limited link forwards up to pieceSize bytes at a time, so that bytes arrive
	// steadily and connections take turns.
	pieceSize = 4 << 10
	// A limited link may catch up on this much unused time. Otherwise every late timer
	// would lower its rate.
	burstTime = 20 * time.Millisecond
)

// limiter limits the rate of one direction of a link. The zero value has no limit.
type limiter struct {
	mu   sync.Mutex
	rate int       // bits per second; guarded by mu
	free time.Time // when all reserved bytes have passed; guarded by mu
}

func (l *limiter) set(rate int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = rate
}

// reserve returns how many of size bytes may be forwarded next, and when. A zero time
// means at once.
func (l *limiter) reserve(size int) (n int, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate <= 0 {
		return size, time.Time{}
	}
	if earliest := time.Now().Add(-burstTime); l.free.Before(earliest) {
		l.free = earliest
	}
	n = min(size, pieceSize)
	l.free = l.free.Add(time.Duration(8*n) * time.Second / time.Duration(l.rate))
	return n, l.free
}
