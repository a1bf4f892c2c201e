package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

var (
	// ErrHeld means that the lock is held. Only Try returns it.
	ErrHeld = errors.New("held by another client")
	// ErrReleased is the cause of a Grant's context after Release.
	ErrReleased = errors.New("released")
	// ErrConf means that the queue is in use with another mode or limit.
	ErrConf = errors.New("used in another way")
	// ErrBadName means that the name is not valid for a queue.
	ErrBadName = errors.New("bad name")
	// ErrBadLimit means that the limit is out of range.
	ErrBadLimit = errors.New("bad limit")
)

// MaxLimit is the highest Limit of a queue. Enter rejects higher values.
const MaxLimit = 1000

// Spec describes a queue and how the caller uses it.
type Spec struct {
	// Name consists of one or more parts separated by slashes. Only the first may be
	// "e", "conf" or "val".
	Name string
	// Mode is the purpose of the queue, such as "mutex" or "election". All users of
	// a queue must have the same Mode and Limit.
	Mode string
	// Limit is the number of concurrent holders. Zero means 1.
	Limit int
	// Shared entries wait only for entries that are not shared. They require a
	// Limit of 1.
	Shared bool
	// Why is an optional reason. "doozer locks" shows it.
	Why string
	// OutlastsOutage keeps a holder's entry after an outage has cancelled its context, until
	// Release or the end of the session. It is for holders that ask the store before they act.
	OutlastsOutage bool
	// OnWait, if not nil, is called once for each entry that has to wait. It runs on
	// Enter's goroutine and must not block.
	OnWait func()
}

// check validates the spec and fills in defaults.
func (sp *Spec) check() error {
	sp.Limit = cmp.Or(sp.Limit, 1)
	return cmp.Or(checkLimit(sp.Limit), checkName(sp.Name))
}

func checkLimit(limit int) error {
	if limit < 1 || limit > MaxLimit {
		return fmt.Errorf("%w: %d is not between 1 and %d", ErrBadLimit, limit, MaxLimit)
	}
	return nil
}

func (sp *Spec) root() string { return livestate.LockDir + sp.Name }
func (sp *Spec) conf() Conf   { return Conf{V: entryVersion, Mode: sp.Mode, Limit: sp.Limit} }

// Enter adds an entry to the queue and waits until it holds the lock. If ctx is
// done first, Enter withdraws the entry and returns ctx's error. If the session is
// lost first, Enter adds a new entry, at the end of the queue, as soon as the
// session is alive again.
func Enter(ctx context.Context, s *session.Session, sp Spec) (*Grant, error) {
	if err := sp.check(); err != nil {
		return nil, err
	}
	for {
		gen, err := (*liveness.Session)(s).Generation(ctx)
		if err != nil {
			return nil, err
		}
		w := &waiter{s: (*liveness.Session)(s), st: s.Store(), gen: gen, sp: &sp, retriesTransient: true, usesAwait: !sp.Shared && sp.Limit == 1}
		g, err := w.enter(ctx, w.waitForChange)
		if err != nil && ctx.Err() != nil && w.entry.Rev != 0 {
			delayedReaperOf(w.s).reapLater(w)
		}
		if !errors.Is(err, session.ErrLost) {
			return g, err
		}
	}
}

// Try is like Enter but doesn't wait for other holders. If the lock is held, it
// returns ErrHeld, usually without a write. Try waits only if a holder's session
// has sent no heartbeat for half its TTL, to find out whether that session is
// alive.
func Try(ctx context.Context, s *session.Session, sp Spec) (*Grant, error) {
	if err := sp.check(); err != nil {
		return nil, err
	}
	gen, err := (*liveness.Session)(s).Generation(ctx)
	if err != nil {
		return nil, err
	}
	w := &waiter{s: (*liveness.Session)(s), st: s.Store(), gen: gen, sp: &sp}
	list, err := entries(ctx, w.st, sp.Name)
	if err != nil {
		return nil, err
	}
	if err := w.failIfHeld(ctx, blockingEntries(list, sp.Shared)); err != nil {
		return nil, err
	}
	return w.enter(ctx, w.failIfHeld)
}

// waiter manages one entry, in one generation of the session, until the entry holds the
// lock. Only the goroutine of Enter changes its fields.
type waiter struct {
	s   *liveness.Session
	st  session.Store
	gen *liveness.Generation
	sp  *Spec
	// retriesTransient makes the waiter retry after transient errors once its entry exists. Enter
	// sets it, and Try does not.
	retriesTransient bool
	// cached is what the session remembers about the queue from earlier calls.
	cached queueCache

	// monitors has a function that stops the monitor of each watched session, by id.
	monitors map[string]context.CancelFunc
	// monitorGroup counts the monitors' goroutines.
	monitorGroup sync.WaitGroup
	// monitorErrs receives a monitor's error if that is not transient. The wait then fails.
	monitorErrs chan error

	entry Entry // Rev is 0 until the entry is created
	// justCreated is set from the entry's creation until the first checkTurn. The entry's rev is
	// then recent, so a local read of the queue is enough.
	justCreated bool
	// createdFirst is set if the queue was empty at the entry's creation, so that the entry holds
	// the lock at once. checkTurn clears it.
	createdFirst bool
	// watchFrom is the rev at which a watch must start to miss nothing since the
	// last read.
	watchFrom int64
	// clearedAt is the rev that deleted the last entry ahead, or 0.
	clearedAt int64
	// granted is set when a node has reported a rev at which the entry held the lock. checkTurn
	// clears it.
	granted bool
	// usesAwait selects Await, which waits until no entry is ahead. Shared entries,
	// and entries of queues with several holders, may hold the lock before that, so
	// they use a watch. Try does not wait.
	usesAwait bool
	// waited is set after the first wait. The delay before sessions are watched is then over; see
	// watchDelay.
	waited bool
	// awaitedHeartbeat is set when acquire has waited for a heartbeat. It does so only once, because
	// on a very slow store every span is short.
	awaitedHeartbeat bool
	// onWaitCalled is set when Spec.OnWait was called, which happens only once.
	onWaitCalled bool
	// contended is set when other entries were ahead. The session's next entry then doesn't try to
	// be the first in an empty queue; see create.
	contended bool
}

// enter creates an entry and checks repeatedly whether it holds the lock. Between
// two checks it calls wait with the entries ahead. It withdraws the entry if wait
// fails or a callback panics.
func (w *waiter) enter(ctx context.Context, wait func(context.Context, []Entry) error) (g *Grant, err error) {
	if err := w.create(ctx); err != nil {
		return nil, err
	}
	w.monitors = make(map[string]context.CancelFunc)
	w.monitorErrs = make(chan error)
	defer func() {
		w.monitor(0)
		w.monitorGroup.Wait()
		if g == nil {
			w.withdraw(err)
		}
	}()
	w.watchFrom = w.entry.Rev + 1
	for {
		grant, ahead, err := w.checkTurn(ctx)
		if err == nil && grant != nil {
			w.cached.contended = w.contended
			w.remember()
			return grant, nil
		}
		if err == nil {
			w.contended = w.contended || len(ahead) > 0
			err = wait(ctx, ahead)
		}
		if w.retriesTransient && Transient(err) {
			err = Pause(ctx)
		}
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
	}
}

// withdraw deletes the entry in the background. If the generation is over, the session
// deletes the entry anyway.
func (w *waiter) withdraw(why error) {
	if !errors.Is(why, session.ErrLost) {
		w.gen.Discard(w.entry.Path, w.entry.Rev)
	}
}

// create creates the entry. It requires the session file to be unchanged, so that
// the store rejects a delayed request after the next heartbeat. Otherwise an entry
// without an owner could block the queue.
//
// If the queue was empty last time, create also requires it to be empty now. If
// this succeeds, the entry holds the lock at the rev of its creation.
func (w *waiter) create(ctx context.Context) error {
	w.entry = newEntry(w.sp, w.gen.ID())
	sessionRev := w.gen.Rev()
	w.cached, _ = w.s.Recall(w.sp.root()).(queueCache)
	if err := w.gen.AwaitDiscardCapacity(ctx); err != nil {
		return err
	}
	name := w.sp.Name
	st := w.st
	w.s.AtClose(w.sp.root(), func(ctx context.Context) { _ = Tidy(ctx, st, name) })
	for {
		conf, confOps, err := w.checkConf(ctx)
		if err != nil {
			w.gen.Detach(w.entry.Path)
			return err
		}
		t := client.Txn{
			If: []client.Cond{client.Missing(w.entry.Path), client.Unchanged(w.gen.Path(), sessionRev), conf},
			Do: append([]client.Op{client.SetOp(w.entry.Path, recipe.JSON(w.entry.entryBody))}, confOps...),
		}
		w.gen.Attach(w.entry.Path)
		first := !w.cached.contended
		if first {
			// A directory exists only while it contains files.
			t.If = append(t.If, client.Missing(livestate.EntryDir(w.sp.Name)))
		}
		rev, err := w.st.Txn(ctx, t)
		switch mismatch, isMismatch := errors.AsType[*client.RevMismatchError](err); {
		case err == nil:
			w.entry.Rev = rev
			w.justCreated = true
			w.createdFirst = first
			if len(confOps) > 0 {
				w.cached.conf = w.sp.conf()
				w.cached.rev = rev
				w.remember()
			}
			return nil
		case first && errors.Is(err, client.ErrIsDir):
			w.cached.contended = true
		case isMismatch && mismatch.Path == w.gen.Path() && mismatch.Rev == 0:
			return w.awaitGenerationEnd(ctx)
		case isMismatch && mismatch.Path == w.gen.Path():
			sessionRev = mismatch.Rev // a heartbeat came in between
		case isMismatch && mismatch.Path == ConfPath(w.sp.Name):
			w.cached.rev = 0 // conf has changed, so read it again
		case errors.Is(err, client.ErrUnknownOutcome):
			return w.resolveCreation(ctx, err)
		case errors.Is(err, client.ErrDenied) && !w.gen.Kept() && recipe.IdentityChanged(ctx, w.st, w.gen.Path()):
			return w.awaitGenerationEnd(ctx)
		default:
			w.gen.Detach(w.entry.Path)
			return err
		}
	}
}

// awaitGenerationEnd waits until the session has noticed that its file is gone, or another identity's.
func (w *waiter) awaitGenerationEnd(ctx context.Context) error {
	w.gen.RequestHeartbeat()
	select {
	case <-w.gen.Dead():
		return session.ErrLost
	case <-ctx.Done():
		return ctx.Err()
	}
}

// resolveCreation finds out whether a creation without a reply was applied. If ctx
// is done first, the session finds out in the background and deletes the entry.
func (w *waiter) resolveCreation(ctx context.Context, unknown error) error {
	if err := w.gen.Fence(ctx); err != nil {
		if !errors.Is(err, session.ErrLost) {
			w.gen.Discard(w.entry.Path, 0)
		}
		return err
	}
	f, err := w.st.Get(ctx, w.entry.Path)
	switch {
	case errors.Is(err, client.ErrNotExist):
		w.gen.Detach(w.entry.Path)
		return unknown
	case err != nil:
		w.gen.Discard(w.entry.Path, 0)
		return err
	}
	if got := parseEntry(f); got.Nonce != w.entry.Nonce {
		return fmt.Errorf("%s belongs to another client: %w", f.Path, unknown)
	}
	w.entry.Rev = f.Rev
	return nil
}

// Transient reports whether err is likely to pass, for example because the store is
// unreachable or has no majority. Waiters keep their queue position and retry.
func Transient(err error) bool { return recipe.Transient(err) }

// Pause waits before a retry after a transient error. It returns ctx's error if ctx
// is done first.
func Pause(ctx context.Context) error { return recipe.Pause(ctx) }
