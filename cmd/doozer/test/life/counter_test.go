package life

import (
	"strconv"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const countFile = "/app/count"

// For hurryTime after a fault, the counter writes every hurriedTick. So the time of its
// slowest write is the pause of all writes, give or take one such tick.
const (
	hurryTime   = 30 * time.Second
	hurriedTick = 50 * time.Millisecond
)

// maxPause is the time that the manual allows for a hung leader or a broken link.
const maxPause = 5 * time.Second

// counter is the state of the program that counts 1, 2, 3 in countFile.
type counter struct {
	wake chan struct{} // signaled by hurry

	mu         sync.Mutex
	hurryUntil time.Time
	value      int
	// ackedAt has the times at which the last values were acknowledged, by value modulo its length.
	ackedAt [4096]time.Time
}

func (w *world) startCounter() {
	c := &w.counter
	c.wake = make(chan struct{}, 1)
	db := w.apps[0]
	rev, err := db.Set(w.ctx, countFile, []byte("0"))
	w.must(err)
	w.programs.Go(func() {
		for n := 1; w.ctx.Err() == nil; n++ {
			began := time.Now()
			value := strconv.Itoa(n)
			// The client repeats a write until its timeout, which outlasts each event.
			rev, err = db.Set(w.ctx, countFile, []byte(value), client.IfRev(rev))
			if !w.ok("count", err) {
				w.cancel()
				return
			}
			w.book.acknowledged(countFile, value, rev)
			took := time.Since(began)
			w.record.wrote(took)
			if took > maxPause {
				w.failf("a write took %v", took)
			}
			select {
			case <-time.After(c.advance(n, w.tick)):
			case <-c.wake:
			case <-w.ctx.Done():
			}
		}
	})
}

// advance records that n was acknowledged, and returns the time until the next write.
func (c *counter) advance(n int, tick time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value = n
	c.ackedAt[n%len(c.ackedAt)] = time.Now()
	if time.Now().Before(c.hurryUntil) {
		return min(tick, hurriedTick)
	}
	return tick
}

// hurry makes the counter write often for a while. The operator calls it before each fault.
func (c *counter) hurry() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hurryUntil = time.Now().Add(hurryTime)
	sleep.Wake(c.wake)
}

// valueBefore returns the last value that was acknowledged before t, or 0 if that is too long ago.
func (c *counter) valueBefore(t time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n := c.value; n > max(0, c.value-len(c.ackedAt)); n-- {
		if c.ackedAt[n%len(c.ackedAt)].Before(t) {
			return n
		}
	}
	return 0
}
