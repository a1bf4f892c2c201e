package stall

import (
	"errors"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// Limit is the time after which a call counts as stalled. A disk that is faster is only slow.
	Limit = 10 * time.Second
	// writePatience bounds the wait for a write. A healthy disk is faster, so its files keep up
	// with the program.
	writePatience = 100 * time.Millisecond
	// readPatience bounds the wait for a read. It is longer, because a program with a slow
	// disk makes few reads that miss the cache.
	readPatience = 500 * time.Millisecond
	// urgencyPoll is the interval at which a Worker asks whether to give up a stalled call.
	urgencyPoll = 100 * time.Millisecond
)

// ErrStalled means that a call has taken longer than Limit. It may still succeed.
var ErrStalled = errors.New("the disk does not respond")

// call is a function that runs on its own goroutine. A nil call has ended.
type call struct {
	began time.Time
	done  chan struct{} // closed when the function has returned
}

func start(fn func()) *call {
	c := &call{began: time.Now(), done: make(chan struct{})}
	go func() {
		defer close(c.done)
		fn()
	}()
	return c
}

func (c *call) running() bool {
	if c == nil {
		return false
	}
	return !sleep.IsClosed(c.done)
}

func (c *call) stalled() bool { return c.running() && time.Since(c.began) >= Limit }

// await waits until c has ended, or has run for d.
func (c *call) await(d time.Duration) {
	t := time.NewTimer(d - time.Since(c.began))
	defer t.Stop()
	select {
	case <-c.done:
	case <-t.C:
	}
}
