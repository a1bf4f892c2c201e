package liveness

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// sendHeartbeats sends heartbeats until the generation ends, and returns the reason. It
// returns nil when ctx is done and errKept when the session is kept.
//
// A node may delay a regular heartbeat by a tenth of the interval, so that many share
// a log entry and a sync. The deadline still counts from the moment it was sent.
func (g *Generation) sendHeartbeats(ctx context.Context) error {
	cfg := &g.s.cfg
	t := time.NewTimer(g.untilHeartbeat())
	defer t.Stop()
	regular := true // the next heartbeat is neither requested nor a retry
	denials := backoff.Backoff{Min: cfg.times.Retry, Max: cfg.times.MaxRetry}
	for {
		select {
		case <-t.C:
		case <-g.heartbeatRequested:
			regular = false
		case <-g.restored:
			return errRestored
		case <-ctx.Done():
			return nil
		}
		var maxDelay time.Duration
		if regular {
			maxDelay = cfg.times.Delay
		}
		err := g.tryHeartbeat(ctx, maxDelay)
		g.mu.Lock()
		g.heartbeatErr = err
		g.mu.Unlock()
		regular = err == nil
		switch {
		case err == nil:
			denials.Reset()
			t.Reset(g.untilHeartbeat())
		case errors.Is(err, ErrLost), errors.Is(err, errKept):
			return err
		default:
			if ctx.Err() == nil {
				cfg.Logger.Warn("session heartbeat failed", "session", g.id, "err", err)
			}
			pause := cfg.times.Retry
			if errors.Is(err, client.ErrDenied) { // a program may run for months with a revoked key
				pause = max(pause, denials.Fail())
			}
			t.Reset(pause)
		}
	}
}

// untilHeartbeat returns the time until the next regular heartbeat. The interval counts from the
// moment that the last acknowledged write was sent. After an outage, that may be an earlier attempt.
func (g *Generation) untilHeartbeat() time.Duration {
	cfg := &g.s.cfg
	g.mu.Lock()
	defer g.mu.Unlock()
	age := cfg.clock() - (g.deadline - cfg.times.Lasts)
	return max(cfg.nextHeartbeat(time.Now().Add(-age))-age, time.Millisecond)
}

// tryHeartbeat sends one heartbeat. It times out at the end of the span, but not
// before the usual timeout of a call.
func (g *Generation) tryHeartbeat(ctx context.Context, maxDelay time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(g.s.cfg.times.Timeout, g.Deadline()-g.s.cfg.clock()))
	defer cancel()
	return g.heartbeat(ctx, maxDelay)
}

// nextHeartbeat returns the time from a heartbeat that was sent at the time sent to
// the next one. Waking a node costs more than a heartbeat, so sessions send only at a
// few phases of the wall clock. With InStep, the sessions of a group use the same
// phase. A clock that is wrong or changes does no harm: the result is never longer than
// the interval and the jitter.
func (c *Config) nextHeartbeat(sent time.Time) time.Duration {
	interval := c.times.Interval
	if c.group == "" {
		// The last phase before the interval ends.
		return interval - time.Duration(sent.Add(interval).UnixNano())%max(interval/phases, 1)
	}
	h := fnv.New64a()
	h.Write([]byte(c.group))
	phase := int64(h.Sum64()%phases) * int64(interval) / phases
	latest := interval + c.times.Jitter
	return latest - time.Duration((sent.Add(latest).UnixNano()-phase)%int64(interval))
}

// prepareHeartbeat updates the record for the next heartbeat. It returns the time
// from which the deadline counts, which is just before the heartbeat is sent.
func (g *Generation) prepareHeartbeat() (sent time.Duration, mark string) {
	g.record.Beat++
	// The mark shrinks as the number grows, because a full store rejects a longer file.
	g.record.Mark = randomText()[len(strconv.FormatInt(g.record.Beat, 10))-1:]
	g.s.mu.Lock()
	g.record.Note = g.s.note
	g.s.mu.Unlock()
	g.mu.Lock()
	g.lastSent = g.record.Beat
	if g.keepRequested {
		g.record.TTLms = 0
		g.record.Boot = ""
		g.record.NS = ""
		g.record.Procs = nil
	}
	g.mu.Unlock()
	sent = g.s.cfg.clock()
	g.pending[g.record.Mark] = sent
	return sent, g.record.Mark
}

// write writes the record, ahead of the client's large values. The node may delay the
// write by up to maxDelay.
func (g *Generation) write(ctx context.Context, cond client.Cond, maxDelay time.Duration) (int64, error) {
	if g.s.cfg.times.Outage() < minForwardedOutage {
		ctx = route.ViaLeader(ctx)
	}
	return g.revClock.Txn(route.Urgent(ctx), client.Txn{
		If:       []client.Cond{cond},
		Do:       []client.Op{client.SetOp(g.path, recipe.JSON(&g.record))},
		MaxDelay: maxDelay,
	})
}

// heartbeat rewrites the file once. If the error wraps ErrLost the generation is over;
// after other errors except errKept the caller retries.
func (g *Generation) heartbeat(ctx context.Context, maxDelay time.Duration) error {
	sent, mark := g.prepareHeartbeat()
	rev, err := g.write(ctx, client.Unchanged(g.path, g.Rev()), maxDelay)
	if errors.Is(err, client.ErrDenied) && !errors.Is(err, client.ErrUnknownOutcome) {
		delete(g.pending, mark)
	}
	switch {
	case err == nil:
		g.acknowledge(g.record.Beat, rev, sent, g.record.Kept())
		return g.errIfKept()
	case errors.Is(err, client.ErrRevMismatch):
		return g.reconcile(ctx)
	case errors.Is(err, client.ErrDenied) && recipe.IdentityChanged(route.Urgent(ctx), g.s.st, g.path):
		return errNewIdentity
	}
	return err
}

// reconcile is called when the file is not at the last acknowledged rev. Either an
// earlier heartbeat was applied but its reply was lost, or the generation is over.
func (g *Generation) reconcile(ctx context.Context) error {
	f, err := g.s.st.Get(route.Urgent(ctx), g.path)
	if errors.Is(err, client.ErrNotExist) {
		return fmt.Errorf("%w: its file was deleted", ErrLost)
	}
	if err != nil {
		return err
	}
	r, err := ParseRecord(f.Value)
	sent, mine := g.pending[r.Mark]
	if err != nil || !mine {
		// A copy of this process, for example on a cloned machine, uses the same
		// session. It is unknown which of the two holds the locks, so both lose
		// them.
		return fmt.Errorf("%w: %w", ErrLost, errOtherWriter)
	}
	g.acknowledge(r.Beat, f.Rev, sent, r.Kept())
	return g.errIfKept()
}

// errIfKept returns errKept if the session is kept and needs no more heartbeats.
func (g *Generation) errIfKept() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.kept {
		return errKept
	}
	return nil
}

// acknowledge records that a heartbeat sent at the time sent was applied and left
// the file at rev. The outcome of all other pending heartbeats is now known too:
// they can't be applied any more, because they required an older rev. If the latest
// heartbeat is one of them, Fence waits for the next one.
func (g *Generation) acknowledge(beat, rev int64, sent time.Duration, kept bool) {
	clear(g.pending)
	g.mu.Lock()
	g.expireSpan()
	g.rev, g.lastAcked, g.kept = rev, beat, kept
	g.deadline = max(g.deadline, sent+g.s.cfg.times.Lasts)
	deadline := g.deadline
	if g.span == nil && g.err == nil && g.s.cfg.clock() < deadline {
		g.span, g.cancelSpan = context.WithCancelCause(context.Background())
		sleep.Wake(g.s.spanChanged)
	}
	g.changed.Notify()
	g.mu.Unlock()
	if g.s.cfg.onBeat != nil {
		g.s.cfg.onBeat(g.id, deadline)
	}
}
