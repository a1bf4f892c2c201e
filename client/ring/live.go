package ring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/cachefile"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Config configures a Live. A zero field means its default.
type Config struct {
	// Snapshot is the path of a local file that keeps a copy of the ring. With it
	// the program can start while the store is down. Programs on one host may share
	// the file. If Snapshot is empty, no copy is kept.
	Snapshot string
	// Patience is the time that Open waits for the store before it uses the local
	// copy. The default is one second.
	Patience time.Duration
	// OnChange, if not nil, is called after each change of the ring, in order.
	// Further changes wait until it returns. It must not call Close.
	OnChange func(old, new *Ring)
	// Logger receives messages about invalid ring files, and about local copies
	// that can't be read or written. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// Status describes the ring in use and how it differs from the store.
type Status struct {
	// Epoch is the epoch of the ring in use.
	Epoch int64
	// Saved is the time at which the local copy was written if the ring in use
	// comes from this copy, and otherwise zero.
	Saved time.Time
	// Err is the reason why the ring in use differs from the ring in the store:
	// ErrBadFile with the rev, client.ErrNotExist after the file was deleted, or an
	// error of the watch. An unreachable store is not an error, because the watch
	// waits for it.
	Err error
	// SaveErr is the reason why the local copy is out of date, or nil.
	SaveErr error
}

// Live follows a ring in the store. It is safe for concurrent use.
type Live struct {
	c     *client.Client
	name  string
	path  string
	cfg   Config
	cache cachefile.File

	ring atomic.Pointer[Ring]

	mu            sync.Mutex // guards the fields below
	status        Status
	changed       sleep.Broadcast // notified at each change of the ring
	statusChanged sleep.Broadcast // notified when ring or status.Err may have changed

	updates  chan fileUpdate
	state    liveState // owned by run
	lifetime context.Context
	stop     context.CancelFunc
	wg       sync.WaitGroup // for run and the followers
}

// Open opens the ring with the given name and keeps it up to date until Close. It
// returns as soon as it has a ring. The ring comes from the store or, if the store
// does not respond within Config.Patience, from the local copy. Without a copy Open
// waits for the store until ctx is done.
//
// If the ring doesn't exist, the error wraps client.ErrNotExist. If its file is
// invalid and there is no valid copy, the error wraps ErrBadFile.
//
// To let the program start while the store is down, open the client with
// client.WithoutWait. Don't close the client before the Live.
func Open(ctx context.Context, c *client.Client, name string, cfg Config) (*Live, error) {
	path, err := Path(name)
	if err != nil {
		return nil, err
	}
	if cfg.Patience <= 0 {
		cfg.Patience = defaultPatience
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	l := &Live{c: c, name: name, path: path, cfg: cfg, cache: cachefile.New(cfg.Snapshot, name, c), updates: make(chan fileUpdate)}
	l.lifetime, l.stop = context.WithCancel(context.Background())
	l.wg.Go(l.run)
	if err := l.await(ctx); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// await waits for the first ring.
func (l *Live) await(ctx context.Context) error {
	patience := time.NewTimer(l.cfg.Patience)
	defer patience.Stop()
	tried := false
	for {
		l.mu.Lock()
		statusChanged := l.statusChanged.Next()
		err := l.status.Err
		l.mu.Unlock()
		if l.ring.Load() != nil {
			return nil
		}
		if err != nil && !tried && !errors.Is(err, client.ErrNotExist) {
			tried = true
			l.request(fileUpdate{useSavedCopy: true})
			continue
		}
		if err != nil {
			return err
		}
		select {
		case <-statusChanged:
		case <-patience.C:
			tried = true
			l.request(fileUpdate{useSavedCopy: true})
		case <-ctx.Done():
			return fmt.Errorf("ring %s: the store did not respond, and there is no copy of the ring: %w", l.name, ctx.Err())
		}
	}
}

// request sends an update to run and waits until it was processed.
func (l *Live) request(u fileUpdate) {
	u.done = make(chan struct{})
	if l.send(l.lifetime, u) {
		select {
		case <-u.done:
		case <-l.lifetime.Done():
		}
	}
}

// Ring returns the current ring. A call costs a single atomic load. Call it once
// for each decision, so that all lookups of the decision use the same epoch.
func (l *Live) Ring() *Ring { return l.ring.Load() }

// Epoch returns the epoch of the current ring.
func (l *Live) Epoch() int64 { return l.Ring().Epoch() }

// Changed returns a channel that is closed at the next change of the ring. Call it
// before Ring, so that you don't miss a change.
func (l *Live) Changed() <-chan struct{} { return l.changed.Next() }

// Wait waits until the ring has the given epoch or a later one, and returns it. Use
// it when a server has rejected a request because the client's epoch was too old.
func (l *Live) Wait(ctx context.Context, epoch int64) (*Ring, error) {
	for {
		changed := l.Changed()
		if r := l.Ring(); r.Epoch() >= epoch {
			return r, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.lifetime.Done():
			return nil, client.ErrClosed
		}
	}
}

// Status returns the status of the ring.
func (l *Live) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

// Close stops the watch and waits for all goroutines. The last ring remains usable.
// Further calls do nothing.
func (l *Live) Close() error {
	l.stop()
	l.wg.Wait()
	return nil
}

// liveState is the data that run keeps between updates.
type liveState struct {
	// ring is the latest valid ring, without the addresses from refs. data is its
	// file.
	ring *Ring
	data []byte
	// texts contains the addresses from the files that nodes refer to, and received
	// marks the files that were read. refs contains the stop function of each
	// file's follower. The keys of all three are the paths that the current ring
	// refers to.
	texts    map[string]string
	received map[string]bool
	refs     map[string]context.CancelFunc
	// errs contains the errors of the ring file and of the files that nodes refer
	// to, by path.
	errs map[string]error
	// overdue fires when the ring must be published even though some texts are
	// missing. It is nil if the ring doesn't wait for texts.
	overdue <-chan time.Time
	// fromStore is set if the ring came from the store and not from the local copy.
	fromStore bool
}

// run owns the state. It processes updates, replaces the ring and starts the
// followers, until the Live is closed.
func (l *Live) run() {
	l.state = liveState{
		texts: make(map[string]string), received: make(map[string]bool),
		refs: make(map[string]context.CancelFunc), errs: make(map[string]error),
	}
	l.wg.Go(func() { l.follow(l.lifetime, l.path) })
	for {
		select {
		case u := <-l.updates:
			l.process(u)
			if u.done != nil {
				close(u.done)
			}
		case <-l.state.overdue:
			l.publish(true)
		case <-l.lifetime.Done():
			return
		}
	}
}

// process applies an update to the state.
func (l *Live) process(u fileUpdate) {
	s := &l.state
	switch {
	case u.useSavedCopy:
		if s.ring == nil {
			l.loadSaved()
		}
	case u.from.Err() != nil:
		// The ring no longer refers to this file.
	case u.err != nil:
		l.report(u.path, fmt.Errorf("%s: %w", u.path, u.err))
	case u.path != l.path:
		l.setText(u)
	case !u.exists:
		l.report(l.path, fmt.Errorf("%s: %w", l.path, client.ErrNotExist))
	case s.fromStore && s.ring.Epoch() == u.rev && string(s.data) == string(u.value):
		l.report(l.path, nil)
	default:
		l.setRing(u)
	}
}

// setText stores the content of a file that a node refers to. Content that is not
// an address counts as missing.
func (l *Live) setText(u fileUpdate) {
	s := &l.state
	addr, err := Address(u.value)
	if err != nil {
		err = fmt.Errorf("%s: %w", u.path, err)
	}
	if !s.received[u.path] || s.texts[u.path] != addr { // the follower reads the file again after a gap
		s.received[u.path] = true
		s.texts[u.path] = addr
		l.publish(false)
	}
	l.report(u.path, err)
}

// setRing builds a ring from a new file. If the file is invalid, the last valid
// ring remains in use.
func (l *Live) setRing(u fileUpdate) {
	s := &l.state
	f, err := Decode(u.value)
	if err == nil {
		var r *Ring
		if r, err = build(f, u.rev, s.ring); err == nil {
			s.ring = r
			s.data = u.value
			s.fromStore = true
			l.setRefs()
			l.publish(false)
			l.report(l.path, nil)
			return
		}
	}
	l.report(l.path, fmt.Errorf("%w (rev %d of %s)", err, u.rev, l.path))
}

// publish replaces the ring in use and saves it. Unless late is set, it does
// nothing while a file that the ring refers to has not been read; run then calls
// publish again after Config.Patience at the latest.
func (l *Live) publish(late bool) {
	s := &l.state
	for path := range s.refs {
		if !s.received[path] && !late {
			if s.overdue == nil {
				s.overdue = time.After(l.cfg.Patience)
			}
			return
		}
	}
	s.overdue = nil
	next := s.ring.withTexts(s.texts)
	old := l.ring.Swap(next)
	l.mu.Lock()
	l.status.Epoch = next.Epoch()
	if s.fromStore {
		l.status.Saved = time.Time{}
	}
	l.changed.Notify()
	l.statusChanged.Notify()
	l.mu.Unlock()
	if l.cfg.OnChange != nil {
		l.cfg.OnChange(old, next)
	}
	if s.fromStore {
		l.save()
	}
}

// report records the error of a file, or that it has none.
func (l *Live) report(path string, err error) {
	s := &l.state
	before := s.errs[path]
	delete(s.errs, path)
	if err != nil {
		s.errs[path] = err
	}
	if err != nil && (before == nil || before.Error() != err.Error()) {
		l.cfg.Logger.Warn("the ring in use differs from the store", "ring", l.name, "reason", err)
	}
	first := s.errs[l.path]
	for _, path := range slices.Sorted(maps.Keys(s.errs)) {
		first = cmp.Or(first, s.errs[path])
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status.Err = first
	l.statusChanged.Notify()
}
