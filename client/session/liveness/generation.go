package liveness

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A Generation is one session file, from its creation to its deletion. A Session outlasts its file:
// when a Generation ends, the Session begins the next one, with a new file and a new id. Ids are
// never reused, so the deletion of a session file is final.
//
// A span is a period in which no other client can have deleted the file. A Generation has one or
// more of them. A span ends at its deadline: one TTL, less a safety margin, after the last
// acknowledged heartbeat was sent. This time is measured on a clock that continues while the
// machine is suspended.
//
// A new span starts if a later heartbeat finds that the file still exists. So an outage of the
// store ends a span, but not the Generation. A lock that was held in one span is not held in the
// next, but a queue position lasts as long as the Generation.
type Generation struct {
	s        *Session
	id       string
	path     string
	record   Record // owned by Session.run
	revClock revClock

	// dead is closed when the file is gone, or after Close has tried to delete it.
	dead chan struct{}
	// heartbeatRequested requests an immediate heartbeat.
	heartbeatRequested chan struct{}
	// restored is closed when the store is restored from a backup. This ends the
	// generation, because the file is now missing or outdated. It is nil if the store
	// doesn't report restores.
	restored <-chan struct{}

	mu sync.Mutex // guards the fields below
	// rev is the last acknowledged rev of the file.
	rev int64
	// deadline is the end of the span on the session's clock.
	deadline time.Duration
	// span is the context of the current span, or nil between spans.
	span       context.Context
	cancelSpan context.CancelCauseFunc
	// lastSent is the number of the last heartbeat sent.
	lastSent int64
	// lastAcked is the number of the last heartbeat acknowledged.
	lastAcked int64
	err       error // why the generation is over, or nil
	// heartbeatErr is the error of the last heartbeat, or nil if it was acknowledged.
	heartbeatErr error
	// keepRequested makes the next heartbeat the last one: it marks the session as kept, so that it
	// never expires.
	keepRequested bool
	// kept is set when that heartbeat is acknowledged.
	kept bool
	// attached holds the paths of files to delete when the generation ends.
	attached map[string]struct{}
	// changed is notified when a heartbeat is acknowledged, when a span starts or ends,
	// and when keepRequested is set.
	changed sleep.Broadcast

	// pending holds the heartbeats with an unknown outcome: the time at which each
	// was sent, by mark. Owned by Session.run.
	pending map[string]time.Duration
}

func newGeneration(s *Session) *Generation {
	id := randomText()
	g := &Generation{
		s: s, id: id, path: PathOf(id), record: s.cfg.record(), revClock: revClock{Store: s.st},
		dead: make(chan struct{}), heartbeatRequested: make(chan struct{}, 1),
		attached: make(map[string]struct{}), pending: make(map[string]time.Duration),
	}
	if st, ok := s.st.(restoreNotifier); ok {
		g.restored = st.Restored()
	}
	return g
}

// randomText returns 128 random bits in hex.
func randomText() string {
	var b [16]byte
	rand.Read(b[:]) // never fails: see crypto/rand
	return hex.EncodeToString(b[:])
}

// ID returns the session's id, which is the name of its file.
func (g *Generation) ID() string { return g.id }

// Path returns the path of the session file.
func (g *Generation) Path() string { return g.path }

// Store returns the session's store, wrapped so that it remembers when it has seen which rev. Given
// this store, AwaitDeath, AwaitOwner and Challenge also count the time for which a session was
// silent before they were called.
func (g *Generation) Store() Store { return &g.revClock }

// Rev returns the last acknowledged rev of the session file.
func (g *Generation) Rev() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rev
}

// Dead returns a channel that is closed when the generation ends.
func (g *Generation) Dead() <-chan struct{} { return g.dead }

// Kept reports whether Session.Keep was called for this generation. The store may not have
// confirmed that yet.
func (g *Generation) Kept() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.keepRequested
}

// AwaitKeep waits until Kept reports true. It fails only if ctx is done first.
func (g *Generation) AwaitKeep(ctx context.Context) error {
	for {
		changed := g.changed.Next()
		if g.Kept() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ended reports whether the generation is over.
func (g *Generation) ended() bool {
	select {
	case <-g.dead:
		return true
	default:
		return false
	}
}

// storeRestored reports whether the store was restored from a backup during the
// generation.
func (g *Generation) storeRestored() bool {
	select {
	case <-g.restored:
		return true
	default:
		return false
	}
}

// Deadline returns the time on the session's clock at which the current span ends
// if no further heartbeat is acknowledged. It returns 0 between spans.
func (g *Generation) Deadline() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.span == nil {
		return 0
	}
	return g.deadline
}

// Span returns the context of the current span. At the span's deadline it is
// cancelled with a cause that wraps ErrLost. Between spans, Span waits for the next
// one. It fails if the generation is over, with an error that wraps ErrLost or ErrClosed,
// or if ctx is done.
func (g *Generation) Span(ctx context.Context) (context.Context, error) {
	for {
		g.mu.Lock()
		g.expireSpan()
		span, changed, err := g.span, g.changed.Next(), g.err
		g.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if span != nil {
			return span, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// InSpan reports whether span is the current span. It checks the clock, so it returns
// false as soon as the deadline has passed, even if no timer has fired yet.
func (g *Generation) InSpan(span context.Context) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expireSpan()
	return span == g.span && span.Err() == nil
}

// Fence sends a heartbeat and returns when it is acknowledged. After that, the
// store rejects every write that is conditional on a rev that the session file had
// before the call.
func (g *Generation) Fence(ctx context.Context) error {
	g.mu.Lock()
	want := g.lastSent + 1
	g.mu.Unlock()
	for {
		g.mu.Lock()
		acked, changed, err := g.lastAcked, g.changed.Next(), g.err
		g.mu.Unlock()
		if err != nil {
			return err
		}
		if acked >= want {
			return nil
		}
		g.RequestHeartbeat()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// RequestHeartbeat has a heartbeat sent at once, to find out whether the file still exists. It
// doesn't wait for the result.
func (g *Generation) RequestHeartbeat() { sleep.Wake(g.heartbeatRequested) }

// expireSpan ends the span if its deadline has passed. The caller holds g.mu.
func (g *Generation) expireSpan() {
	if g.span == nil || g.kept || g.s.cfg.clock() < g.deadline {
		return
	}
	g.s.cfg.Logger.Warn("session deadline passed: no heartbeat was acknowledged in time", "session", g.id)
	cause := fmt.Errorf("%w: no heartbeat was acknowledged in time", ErrLost)
	if g.heartbeatErr != nil {
		cause = fmt.Errorf("%w: %v", cause, g.heartbeatErr)
	}
	g.endSpan(cause)
}

// endSpan cancels the current span, if there is one. The caller holds g.mu.
func (g *Generation) endSpan(cause error) {
	if g.span == nil {
		return
	}
	g.cancelSpan(cause)
	g.span, g.cancelSpan = nil, nil
	g.changed.Notify()
}

// create creates the file. After an error the file may exist, so the generation must not
// be used.
func (g *Generation) create(ctx context.Context) error {
	sent, mark := g.prepareHeartbeat()
	rev, err := g.write(ctx, client.Missing(g.path), 0)
	if err == nil {
		g.acknowledge(g.record.Beat, rev, sent, false)
		return nil
	}
	if !errors.Is(err, client.ErrUnknownOutcome) {
		return err
	}
	if f, getErr := g.s.st.Get(ctx, g.path); getErr == nil {
		if r, parseErr := ParseRecord(f.Value); parseErr == nil && r.Mark == mark {
			g.acknowledge(r.Beat, f.Rev, sent, false)
			return nil
		}
	}
	return err
}

// end marks the generation as ended because of err.
func (g *Generation) end(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil {
		return
	}
	g.err = err
	g.endSpan(err)
	g.changed.Notify()
	close(g.dead)
}
