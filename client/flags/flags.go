package flags

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/sys/cachefile"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// ErrBadName means that the name is not valid for a flag or a group. A valid name
// has no slash and none of the characters *?[]{}\.
var ErrBadName = lockqueue.ErrBadName

// Dir contains one file for each flag.
const Dir = "/flag"

// Path returns the path of a flag's file. To change the flag, write its new value
// to the file as text. To reset it to the default value of each program, delete the
// file.
func Path(name string) (string, error) {
	if err := owned.CheckName(name); err != nil {
		return "", fmt.Errorf("flag: %w", err)
	}
	return Dir + "/" + name, nil
}

// defaultPatience is the default of Config.Patience.
const defaultPatience = time.Second

// Config configures Flags. A zero field means its default.
type Config struct {
	// Snapshot is the path of a local file that keeps a copy of the values. With it
	// the program can start while the store is down. Each program needs its own
	// file. If Snapshot is empty, no copy is kept.
	Snapshot string
	// Patience is the time that Open waits for the store before it uses the local
	// copy. The default is one second.
	Patience time.Duration
	// TTL is the TTL of the session. Await waits up to this long for a program that
	// is dead or disconnected. The default is session.DefaultTTL.
	TTL time.Duration
	// Logger receives messages about invalid values, the session and the local
	// copy. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// Flags holds the flags of a program. It is safe for concurrent use.
type Flags struct {
	st    session.Store
	group string
	cfg   Config
	cache cachefile.File // its name is empty, because all groups have the same flags

	stop context.CancelFunc
	wg   sync.WaitGroup // for run and its helpers
	// conn is the current connection to the store, or nil.
	conn atomic.Pointer[connection]
	// reportDue wakes sendReports.
	reportDue chan struct{}

	mu     sync.Mutex // guards the fields below and all settingStates
	rev    int64      // all changes up to this rev were seen
	texts  map[string]storedText
	known  bool  // texts were read from the store or the local copy
	err    error // permanent error of the store, or nil
	states []*settingState
	// settings holds the settings that flags share, by settingKey.
	settings map[any]any
	changed  sleep.Broadcast // notified after each change
}

// storedText is the value of a flag in the store.
type storedText struct {
	text string
	rev  int64
}

// A connection is one span of the session: a period in which other clients know that this program
// is alive. During it, callers of Await wait until the program has seen their change.
type connection struct {
	gen  *liveness.Generation
	span context.Context
}

// Open reads all flags and keeps them up to date until Close. The program becomes a
// member of the given group.
//
// Open returns when it has read the values from the store. If the store does not
// respond within Config.Patience, Open uses the local copy instead; Connected then
// returns false. Without a local copy, Open waits for the store until ctx is done.
//
// To let the program start while the store is down, open the client with
// client.WithoutWait. Don't close the client before the Flags.
func Open(ctx context.Context, st session.Store, group string, cfg Config) (*Flags, error) {
	if err := owned.CheckName(group); err != nil {
		return nil, fmt.Errorf("open flags: %w", err)
	}
	if cfg.Patience <= 0 {
		cfg.Patience = defaultPatience
	}
	cfg.TTL = cmp.Or(cfg.TTL, session.DefaultTTL)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	f := &Flags{st: st, group: group, cfg: cfg, reportDue: make(chan struct{}, 1), settings: make(map[any]any)}
	f.cache = cachefile.New(cfg.Snapshot, "", st)
	lifetime, stop := context.WithCancel(context.Background())
	f.stop = stop
	f.wg.Go(func() { f.run(lifetime) })
	if err := f.await(ctx); err != nil {
		f.Close()
		return nil, fmt.Errorf("open flags: %w", err)
	}
	return f, nil
}

// await waits for the first values.
func (f *Flags) await(ctx context.Context) error {
	patience := time.NewTimer(f.cfg.Patience)
	defer patience.Stop()
	for {
		f.mu.Lock()
		changed, known, err := f.changed.Next(), f.known, f.err
		f.mu.Unlock()
		if known || err != nil && f.loadSnapshot() {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-patience.C:
			f.loadSnapshot()
		case <-ctx.Done():
			return fmt.Errorf("the store did not respond, and there is no local copy: %w", ctx.Err())
		}
	}
}

// Close closes the session and waits for all goroutines. Flags with WhenCutOff
// switch to their safe values, and the others keep their values. Further calls do
// nothing.
func (f *Flags) Close() error {
	f.stop()
	f.wg.Wait()
	return nil
}

// Connected reports whether the program is connected to the store. While it is,
// callers of Await wait until the program has seen their change.
func (f *Flags) Connected() bool { return f.conn.Load().valid() }

func (c *connection) valid() bool { return c != nil && c.gen.InSpan(c.span) }

// Changed returns a channel that is closed at the next change of any flag or of
// Connected. Call it before Get, so that you don't miss a change.
func (f *Flags) Changed() <-chan struct{} { return f.changed.Next() }

// run opens the session and follows the flags. It starts again whenever the session
// is lost.
func (f *Flags) run(ctx context.Context) {
	s := f.openSession(ctx)
	if s == nil {
		return
	}
	defer s.Close()
	for ctx.Err() == nil {
		file, err := owned.Create(ctx, s, owned.FlagReports+"/"+f.group, recipe.JSON(f.report()))
		if err != nil {
			f.handleError(ctx, err)
			continue
		}
		whileOwned, cancel := context.WithCancel(ctx)
		f.wg.Go(func() {
			select {
			case <-file.Lost():
				cancel()
			case <-whileOwned.Done():
			}
		})
		f.follow(whileOwned, file)
		cancel()
	}
}

// openSession opens the session. It retries until it succeeds, and returns nil if
// ctx is done first.
func (f *Flags) openSession(ctx context.Context) *session.Session {
	for ctx.Err() == nil {
		s, err := session.Open(ctx, f.st, session.TTL(f.cfg.TTL), session.WithLogger(f.cfg.Logger))
		if err == nil {
			return s
		}
		f.handleError(ctx, err)
	}
	return nil
}

// handleError records an error and waits before the next attempt.
func (f *Flags) handleError(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if !recipe.Transient(err) && !errors.Is(err, session.ErrLost) {
		f.fail(err)
	}
	recipe.Pause(ctx)
}

// fail logs an error that is no outage, and passes it to Open.
func (f *Flags) fail(err error) {
	f.cfg.Logger.Warn("can't follow the flags", "group", f.group, "reason", err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.changed.Notify()
}

// follow applies changes until ctx is done or the session is lost. file is the file in
// which this program reports what it has seen. It exists before the first read of
// the flags. So if a caller of Await doesn't see this file, the first read includes
// the caller's change.
func (f *Flags) follow(ctx context.Context, file *owned.File) {
	var wg sync.WaitGroup
	var stop context.CancelFunc // of the goroutines in wg; nil while the program is disconnected
	disconnect := func() {
		if stop != nil {
			stop()
			wg.Wait()
			stop = nil
		}
	}
	defer disconnect()
	for v, err := range client.FollowViews(ctx, f.st, Dir+"/*") {
		switch {
		case err != nil:
			disconnect()
			f.fail(err)
			continue
		case stop != nil:
			f.use(v, nil)
			continue
		}
		span, err := file.Generation().Span(ctx)
		if err != nil {
			return
		}
		conn := &connection{file.Generation(), span}
		f.use(v, conn)
		connected, cancel := context.WithCancel(ctx)
		stop = cancel
		wg.Go(func() { f.connect(connected, conn) })
		wg.Go(func() { f.sendReports(connected, file) })
	}
}

// use applies and saves the flags in v. Unless conn is nil, it becomes the connection at the same
// time, so that Connected is true when Open returns.
func (f *Flags) use(v client.View, conn *connection) {
	texts := make(map[string]storedText, len(v.Files))
	for _, file := range v.Files {
		texts[file.Path[len(Dir)+1:]] = storedText{string(file.Value), file.Rev}
	}
	f.mu.Lock()
	f.apply(v.Rev, texts)
	if conn != nil {
		f.setConnection(conn)
	}
	f.mu.Unlock()
	f.saveSnapshot(v.Rev, texts)
}

// connect keeps f.conn up to date until ctx is done. conn is the first connection; each new
// span of the session gets a new connection.
func (f *Flags) connect(ctx context.Context, conn *connection) {
	join := func(conn *connection) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.setConnection(conn)
	}
	defer join(nil)
	for {
		select {
		case <-conn.span.Done():
			join(nil)
		case <-ctx.Done():
			return
		}
		span, err := conn.gen.Span(ctx)
		if err != nil {
			return
		}
		conn = &connection{conn.gen, span}
		join(conn)
	}
}

// setConnection replaces the connection, which may change the values of flags with WhenCutOff.
// The caller holds f.mu.
func (f *Flags) setConnection(conn *connection) {
	f.conn.Store(conn)
	f.changed.Notify()
}

// apply replaces the current texts and updates all flags. The caller holds f.mu.
func (f *Flags) apply(rev int64, texts map[string]storedText) {
	news := !f.known || !maps.Equal(texts, f.texts)
	f.rev = rev
	f.texts = texts
	f.known = true
	f.err = nil
	for _, c := range f.states {
		f.update(c)
	}
	if news {
		f.changed.Notify()
	}
	sleep.Wake(f.reportDue)
}
