package session

import (
	"context"
	"errors"
	"hash/fnv"
	"time"
)

// sendHeartbeats sends heartbeats until the life ends, and returns the reason. It
// returns nil when ctx is done and ErrKept when the session is kept.
func (l *Life) sendHeartbeats(ctx context.Context) error {
	cfg := &l.s.cfg
	t := time.NewTimer(cfg.nextHeartbeat(time.Now()))
	defer t.Stop()
	regular := true // the next heartbeat is neither requested nor a retry
	for {
		select {
		case <-t.C:
		case <-l.poke:
			regular = false
		case <-l.restored:
			return errRestored
		case <-ctx.Done():
			return nil
		}
		var maxDelay time.Duration
		if regular {
			maxDelay = cfg.times.Delay
		}
		began := time.Now()
		err := l.tryHeartbeat(ctx, maxDelay)
		l.mu.Lock()
		l.failure = err
		l.mu.Unlock()
		regular = err == nil
		switch {
		case err == nil:
			t.Reset(max(cfg.nextHeartbeat(began)-time.Since(began), time.Millisecond))
		case errors.Is(err, ErrLost), errors.Is(err, ErrKept):
			return err
		default:
			if ctx.Err() == nil {
				cfg.log.Warn("session heartbeat failed", "session", l.id, "err", err)
			}
			t.Reset(cfg.times.Retry)
		}
	}
}

// tryHeartbeat sends one heartbeat. It times out at the end of the span, but not
// before the usual timeout of a call.
func (l *Life) tryHeartbeat(ctx context.Context, maxDelay time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(l.s.cfg.times.Timeout, l.Deadline()-l.s.cfg.clock()))
	defer cancel()
	return l.heartbeat(ctx, maxDelay)
}

// nextHeartbeat returns the time from a heartbeat that was sent at the time sent to
// the next one. With InStep, the sessions of a group send at the same times of the
// wall clock. If that clock is wrong or changes, they only don't share entries: the
// result is never longer than the interval and the jitter.
func (c *config) nextHeartbeat(sent time.Time) time.Duration {
	interval := c.times.Interval
	if c.group == "" {
		return interval
	}
	h := fnv.New64a()
	h.Write([]byte(c.group))
	phase := int64(h.Sum64()%phases) * int64(interval) / phases
	latest := interval + c.times.Jitter
	return latest - time.Duration((sent.Add(latest).UnixNano()-phase)%int64(interval))
}
