// Package liveness (internal to doozer) implements sessions: the heartbeats of an owner, and the
// rules by which others end its session. Package session documents the part for programs. Recipes
// reach the rest with a conversion, (*liveness.Session)(s).
package liveness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Package session explains the exported errors.
var (
	ErrLost   = errors.New("session lost")
	ErrClosed = errors.New("session is closed")
	ErrBadTTL = errors.New("bad ttl")

	// errKept means that the session does not expire. See Session.Keep.
	errKept = errors.New("session is kept and does not expire")
	// errOtherHost means that this process can't observe the exit of the owner's
	// processes.
	errOtherHost = errors.New("not a process of this host")
	// errOtherWriter means that another process rewrote the session's file.
	errOtherWriter = errors.New("another process wrote the session's file")
	// errRestored means that the store was restored from a backup, so nothing the
	// session held can be relied on.
	errRestored = fmt.Errorf("%w: the store was restored from a backup", ErrLost)
	// errNewIdentity means that the session belongs to the identity of an earlier key.
	errNewIdentity = fmt.Errorf("%w: the key file now has another identity", ErrLost)
)

// Store is the part of a client that recipes use.
//
// Get and Walk must be linearizable unless an option says otherwise. Txn must be
// atomic and applied at most once. Wait returns the first change with rev >= from
// to a file that matches glob. Await need not be linearizable, but its result must
// describe the state at a single rev.
type Store interface {
	Reader
	Txn(ctx context.Context, t client.Txn) (int64, error)
	Await(ctx context.Context, a client.Await) (client.Awaited, error)
	Wait(ctx context.Context, glob string, from int64) (client.Event, error)
	Watch(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Event, error]
}

// Reader is the part of a Store that only reads, and never waits for a change.
type Reader interface {
	Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error)
	Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error]
	Rev(ctx context.Context, opts ...client.ReadOption) (int64, error)
}

// restoreNotifier is implemented by stores that can report that they were restored from
// a backup. The channel is closed when that happens.
type restoreNotifier interface {
	Restored() <-chan struct{}
}

// failoverCounter is implemented by stores whose nodes can stop; see revClock.
type failoverCounter interface {
	Failovers() uint64
}

var (
	_ failoverCounter = (*client.Client)(nil)
	_ Store           = (*client.Client)(nil)
	_ restoreNotifier = (*client.Client)(nil)
)

// Session runs one Generation after another until Close. It is safe for concurrent use.
type Session struct {
	st  Store
	cfg Config

	// Close cancels heartbeatCtx at once. It cancels ctx when everything has been
	// deleted, or after closeTimeout.
	ctx            context.Context
	cancel         context.CancelFunc
	heartbeatCtx   context.Context
	stopHeartbeats context.CancelFunc
	once           sync.Once
	wg             sync.WaitGroup
	// spanChanged wakes watchDeadline.
	spanChanged chan struct{}

	mu      sync.Mutex  // guards the fields below, except discards
	current *Generation // the latest generation, which may have ended
	changed sleep.Broadcast
	closed  bool
	note    []byte // see SetNote
	// full is the result of Full, and setFull cancels it.
	full    context.Context
	setFull context.CancelCauseFunc
	// The arguments of AtClose, AfterSweep, Value and Remember, by key.
	atClose  map[string]func(context.Context)
	cleaners map[string]func(context.Context, Store) error
	values   map[string]any
	cache    map[string]any

	discards discardQueue
}

// Open creates the first generation, and starts its heartbeats.
func Open(ctx context.Context, st Store, opts ...Option) (*Session, error) {
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	s := &Session{
		st: st, cfg: cfg, spanChanged: make(chan struct{}, 1),
		atClose: map[string]func(context.Context){}, cleaners: map[string]func(context.Context, Store) error{},
		values: map[string]any{}, cache: map[string]any{},
		discards: discardQueue{added: make(chan struct{}, 1), done: make(chan struct{})},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.heartbeatCtx, s.stopHeartbeats = context.WithCancel(s.ctx)
	s.full, s.setFull = context.WithCancelCause(context.Background())
	s.discards.deniedPause = backoff.Backoff{Min: cfg.times.Retry, Max: maxDeniedPause}
	s.discards.start = sync.OnceFunc(func() { s.wg.Go(s.deleteDiscards) })
	first := newGeneration(s)
	err = first.create(ctx)
	s.setCurrent(first)
	if cfg.EvenIfFull && s.recordIfFull(err) {
		first.end(fmt.Errorf("%w: %w", ErrLost, err))
	} else if err != nil {
		s.cancel()
		return nil, fmt.Errorf("open session: %w", err)
	}
	s.wg.Go(func() { s.run(first) })
	s.wg.Go(s.watchDeadline)
	return s, nil
}

// Close ends the last generation, deletes its files, and waits for all goroutines of s.
func (s *Session) Close() error {
	var err error
	s.once.Do(func() {
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		s.discards.start()
		s.stopHeartbeats()
		limit := time.AfterFunc(closeTimeout(s.cfg.TTL), s.cancel)
		defer limit.Stop()
		s.wg.Wait()
		s.cancel()
		s.mu.Lock()
		err = s.current.err
		s.mu.Unlock()
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrLost) {
			err = nil
		}
	})
	return err
}

// Keep sends a last heartbeat, after which the session never expires.
func (s *Session) Keep(ctx context.Context) error {
	g, err := s.Generation(ctx)
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.keepRequested = true
	g.changed.Notify()
	g.mu.Unlock()
	err = g.Fence(ctx)
	if err != nil && errors.Is(err, ctx.Err()) {
		return fmt.Errorf("keep session: %w: %w", client.ErrUnknownOutcome, err)
	}
	return err
}

// SetNote puts v, as JSON, into the session's file, where all clients with sessions can read it.
// It doesn't wait: a heartbeat follows at once, and all later ones repeat the note.
func (s *Session) SetNote(v any) {
	note := recipe.JSON(v)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !bytes.Equal(note, s.note) {
		s.note = note
		s.current.RequestHeartbeat()
	}
}

// Store returns the store that the session uses.
func (s *Session) Store() Store { return s.st }

// TTL returns the session's TTL.
func (s *Session) TTL() time.Duration { return s.cfg.TTL }

// Interval returns the time between two heartbeats.
func (s *Session) Interval() time.Duration { return s.cfg.times.Interval }

// Now returns the current time on the session's clock, to compare with deadlines.
func (s *Session) Now() time.Duration { return s.cfg.clock() }

// ID returns the id of the latest generation, which may be lost or closed.
func (s *Session) ID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current.ID()
}

// Generation returns the current generation. Between two generations it waits for the next one.
func (s *Session) Generation(ctx context.Context) (*Generation, error) {
	for {
		s.mu.Lock()
		g, changed, closed := s.current, s.changed.Next(), s.closed
		s.mu.Unlock()
		if closed {
			return nil, ErrClosed
		}
		if !g.ended() {
			return g, nil
		}
		select {
		case <-changed:
		case <-s.heartbeatCtx.Done():
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Full returns a context that is cancelled when the next generation can't begin, because the
// store has no room for its file. The cause is the store's error. The session keeps
// trying. When it has succeeded, Full returns a new context.
func (s *Session) Full() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.full
}

// recordIfFull cancels the context of Full if err means that the store is full, and reports
// whether it does.
func (s *Session) recordIfFull(err error) bool {
	if !errors.Is(err, client.ErrTooLarge) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setFull(err)
	return true
}

func (s *Session) setCurrent(g *Generation) {
	s.mu.Lock()
	s.current = g
	if !bytes.Equal(g.record.Note, s.note) { // SetNote's heartbeat went to the previous generation
		g.RequestHeartbeat()
	}
	if s.full.Err() != nil {
		s.full, s.setFull = context.WithCancelCause(context.Background())
	}
	s.changed.Notify()
	s.mu.Unlock()
	sleep.Wake(s.spanChanged)
}

// run sends heartbeats for one generation after another until the session is closed or
// kept.
func (s *Session) run(g *Generation) {
	for {
		if g.ended() {
			g = s.createNext()
			if g == nil {
				return
			}
			s.setCurrent(g)
		}
		err := g.sendHeartbeats(s.heartbeatCtx)
		if errors.Is(err, errKept) {
			return // Close must not delete the file
		}
		if err == nil {
			s.closeGeneration(g)
			return
		}
		if g.storeRestored() {
			err = errRestored
			g.Attach(g.path) // the backup may contain the session file
		}
		s.cfg.Logger.Warn("session lost", "session", g.id, "err", err)
		g.end(err)
		g.discardAttached()
	}
}

// createNext creates the next generation. It retries until it succeeds, and returns nil
// if the session is closed first.
func (s *Session) createNext() *Generation {
	for {
		g := newGeneration(s)
		ctx, cancel := context.WithTimeout(s.heartbeatCtx, s.cfg.TTL)
		err := g.create(ctx)
		cancel()
		if err == nil {
			return g
		}
		s.recordIfFull(err)
		if sleep.For(s.heartbeatCtx, s.cfg.times.Retry) != nil {
			return nil
		}
	}
}

// closeGeneration ends the last generation and deletes all files that depend on it.
func (s *Session) closeGeneration(g *Generation) {
	err := s.deleteFile(g)
	g.end(err)
	if err != ErrClosed || g.errIfKept() != nil {
		return // the file may still exist, or the session is kept
	}
	g.discardAttached()
	s.deleteAll(true)
	s.runAtClose()
}

// deleteFile cancels the current span of g and deletes its file. It returns the
// reason why g is over: ErrClosed, or an error if the file may still exist.
func (s *Session) deleteFile(g *Generation) error {
	g.mu.Lock()
	g.endSpan(ErrClosed)
	g.mu.Unlock()
	<-s.discards.done
	for {
		_, err := s.st.Txn(s.ctx, recipe.Delete(g.path, g.Rev()))
		if errors.Is(err, client.ErrRevMismatch) {
			// Either a heartbeat was applied but its reply was lost, or another
			// client has deleted the file.
			err = g.reconcile(s.ctx)
			if err == nil {
				continue
			}
		}
		if err == nil || errors.Is(err, ErrLost) || errors.Is(err, errKept) {
			return ErrClosed
		}
		return fmt.Errorf("close session %s: its file remains until it expires: %w", g.id, err)
	}
}

// watchDeadline ends spans at their deadlines, even while the goroutine that sends
// heartbeats waits for the store. Heartbeats don't wake it: it finds the new deadline
// when the old one has come.
func (s *Session) watchDeadline() {
	alarm := s.cfg.newAlarm()
	defer alarm.Close()
	for {
		s.mu.Lock()
		g := s.current
		s.mu.Unlock()
		g.mu.Lock()
		g.expireSpan()
		live := g.span != nil && !g.kept
		deadline := g.deadline
		g.mu.Unlock()
		if live {
			alarm.Set(deadline)
		}
		select {
		case <-alarm.Rings():
		case <-s.spanChanged:
		case <-s.heartbeatCtx.Done():
			return
		}
	}
}

// AtClose registers fn to run when the session is closed. Close calls fn after it
// has deleted the session's files, so that fn can delete other files that are no
// longer used. Close runs all registered functions concurrently, and cancels their
// contexts when the time limit of Close expires. A later call with the same key
// replaces the function.
//
// AtClose ignores fn if 256 functions are already registered. fn does not run if
// Close can't reach the store.
func (s *Session) AtClose(key string, fn func(ctx context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.atClose[key]; known || len(s.atClose) < maxAtClose {
		s.atClose[key] = fn
	}
}

// Go runs fn on a new goroutine, unless s is closed. Close cancels fn's context and waits for it.
func (s *Session) Go(fn func(ctx context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.wg.Go(func() { fn(s.heartbeatCtx) })
	}
}

// Value returns the value that the session keeps under key. The first call gets it from create,
// which must not use the session.
func (s *Session) Value(key string, create func() any) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[key] == nil {
		s.values[key] = create()
	}
	return s.values[key]
}

// runAtClose runs the functions registered with AtClose and waits for them.
func (s *Session) runAtClose() {
	s.mu.Lock()
	fns := maps.Clone(s.atClose)
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, fn := range fns {
		wg.Go(func() { fn(s.ctx) })
	}
	wg.Wait()
}

// Remember caches value under key. It may drop older values to make room. Recipes use
// it to save requests.
func (s *Session) Remember(key string, value any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cache) >= maxCached {
		clear(s.cache)
	}
	s.cache[key] = value
}

// Recall returns the value that Remember cached under key, or nil.
func (s *Session) Recall(key string) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cache[key]
}
