package line

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// Place is an entry that holds the lock. It is safe for concurrent use.
type Place struct {
	life  *session.Life
	st    session.Store
	entry Entry
	span  context.Context

	ctx    context.Context
	cancel context.CancelCauseFunc
	detach func() bool

	mu sync.Mutex // held during Release
	// released is closed by the first call of Release.
	released chan struct{}
}

// newPlace returns the Place for the waiter's entry, which holds the lock during the given
// span.
func (q *waiter) newPlace(span context.Context) *Place {
	s := q.s
	discards := !q.sp.OutlastsOutage
	p := &Place{life: q.life, st: q.st, entry: q.entry, span: span, released: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancelCause(context.Background())
	p.detach = context.AfterFunc(span, func() {
		p.cancel(context.Cause(span))
		if discards {
			s.Go(func(ctx context.Context) { p.discardAfter(ctx, s.TTL()) })
		}
	})
	return p
}

// discardAfter deletes the entry of a lost lock after d, unless the caller releases it first. The
// session may outlast an outage, and the entry would then block the queue for good.
func (p *Place) discardAfter(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
		if !p.life.Kept() {
			p.life.Discard(p.entry.Path, p.entry.Rev)
		}
	case <-p.released:
	case <-p.life.Dead(): // the session deletes the entry
	case <-ctx.Done():
	}
}

// Context returns a context that is cancelled when the lock is released or may be
// lost. Its cause wraps session.ErrLost, session.ErrClosed or ErrReleased.
func (p *Place) Context() context.Context { return p.ctx }

// Token returns the entry's rev. It is larger than the token of every earlier
// holder.
func (p *Place) Token() int64 { return p.entry.Rev }

// Path returns the path of the entry's file.
func (p *Place) Path() string { return p.entry.Path }

// Cond returns a condition for writes. It makes the store reject a write if the
// lock was lost, even if the client has not noticed yet.
func (p *Place) Cond() client.Cond { return client.Unchanged(p.entry.Path, p.entry.Rev) }

// Valid reports whether the lock is held now, according to this machine's clock. It
// makes no request and does not depend on timers.
func (p *Place) Valid() bool { return p.ctx.Err() == nil && p.life.Safe(p.span) }

// Deadline returns the time on the session's clock until which the lock is held if
// no further heartbeat is acknowledged. It returns 0 if the lock is not held.
func (p *Place) Deadline() time.Duration {
	if !p.Valid() {
		return 0
	}
	return p.life.Deadline()
}

// Check asks the store whether the lock is held. If it returns nil, the lock was
// held at some moment during the call. If the error wraps session.ErrLost, the lock
// is not held.
func (p *Place) Check(ctx context.Context) error {
	f, err := p.st.Get(ctx, p.entry.Path)
	if err == nil && f.Rev != p.entry.Rev || errors.Is(err, client.ErrNotExist) {
		return p.lost("its entry is gone")
	}
	if err != nil {
		return err
	}
	if _, err := p.st.Get(ctx, p.life.Path()); errors.Is(err, client.ErrNotExist) {
		p.life.Poke()
		return p.lost("its file was deleted") // as the next heartbeat would say
	} else if err != nil {
		return err
	}
	if !p.Valid() {
		return context.Cause(p.ctx)
	}
	return nil
}

// lost cancels the context after the store has shown that the lock is not held.
func (p *Place) lost(what string) error {
	err := fmt.Errorf("%w: %s", session.ErrLost, what)
	p.cancel(err)
	if cause := context.Cause(p.ctx); errors.Is(cause, ErrReleased) {
		return cause
	}
	return err
}

// Txn executes t only if the lock is still held. The store checks this, so the
// result does not depend on clocks. If the lock was lost, the error wraps
// session.ErrLost. If a condition of t failed, the error wraps a
// *client.RevMismatchError, whose Index refers to t.If.
func (p *Place) Txn(ctx context.Context, t client.Txn) (int64, error) {
	// The place's own condition is first, so that a lost lock is reported even if
	// other conditions fail too.
	t.If = append([]client.Cond{p.Cond()}, t.If...)
	rev, err := p.st.Txn(ctx, t)
	if p.conditionFailed(err) {
		return 0, p.lost("its entry is gone")
	}
	mismatch, isMismatch := errors.AsType[*client.RevMismatchError](err)
	failed, ok := errors.AsType[*client.TxnError](err)
	switch {
	case isMismatch:
		own := *mismatch
		own.Index--
		err = &client.OpError{Op: "txn", Err: &client.TxnError{Index: own.Index, Path: own.Path, Err: &own}}
	case ok && !failed.Op:
		own := *failed
		own.Index--
		err = &client.OpError{Op: "txn", Err: &own}
	}
	return rev, err
}

// conditionFailed reports whether err means that the entry no longer exists.
func (p *Place) conditionFailed(err error) bool {
	var mismatch *client.RevMismatchError
	return errors.As(err, &mismatch) && mismatch.Index == 0 && mismatch.Path == p.entry.Path
}

// Release releases the lock and executes ops in the same transaction. Stop all work
// that uses Context before you call Release. ctx may be Context or derived from it.
// Further calls do nothing.
//
// If the entry is already gone, the error wraps session.ErrLost, and ops were not
// executed. After any other error the lock is released in the background, and ops
// may or may not have been executed.
func (p *Place) Release(ctx context.Context, ops ...client.Op) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.released:
		return nil
	default:
		close(p.released)
	}
	p.detach()
	closed := errors.Is(context.Cause(p.ctx), session.ErrClosed)
	ctx, cancel := outliveRelease(ctx)
	defer cancel()
	p.cancel(ErrReleased)
	_, err := p.st.Txn(ctx, client.Txn{
		If: []client.Cond{p.Cond()},
		Do: append([]client.Op{client.DelOp(p.entry.Path)}, ops...),
	})
	switch {
	case err == nil, p.conditionFailed(err) && closed: // Close has already deleted the entry
		p.life.Detach(p.entry.Path)
		return nil
	case p.conditionFailed(err):
		p.life.Detach(p.entry.Path)
		return fmt.Errorf("%w: its entry is gone", session.ErrLost)
	}
	p.life.Discard(p.entry.Path, p.entry.Rev)
	return fmt.Errorf("release failed and is retried in the background: %w", err)
}

// outliveRelease returns a context that is done when ctx is done, unless the
// release of a lock has cancelled ctx. This lets a function that runs under a lock
// release the lock with its own context.
func outliveRelease(ctx context.Context) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if deadline, ok := ctx.Deadline(); ok {
		out, cancel = context.WithDeadline(context.WithoutCancel(ctx), deadline)
	}
	follow := func() {
		if errors.Is(ctx.Err(), context.Canceled) && !errors.Is(context.Cause(ctx), ErrReleased) {
			cancel()
		}
	}
	follow() // in case ctx is already done
	stop := context.AfterFunc(ctx, follow)
	return out, func() { stop(); cancel() }
}
