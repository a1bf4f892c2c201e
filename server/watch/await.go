package watch

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// awaiter serves one Await call on its own goroutine. A wake-up only makes the
// awaiter check the state again. The result depends on the state alone, never on
// which changes caused the wake-up, so early, late and merged wake-ups do no harm.
//
// The awaiter subscribes to the paths of the conditions and to a single file: the
// newest of the files older than Before. While that file is unchanged, changes to
// the other files can't affect the result, unless some of them may remain. Then a second
// subscription counts down the files that must go first.
type awaiter struct {
	h      *Hub
	who    access.Caller
	req    *doozerpb.AwaitRequest
	glob   *store.Glob
	conds  []store.Condition
	before int64  // older files have a lower rev
	atMost uint64 // number of older files that may remain

	wake         chan struct{}        // has a token when the state may have changed
	cutOff       chan *doozerpb.Error // receives the error of a node that is cut off
	sub          *subscription        // nil until the first wait
	countdownSub *subscription        // to glob; nil unless the awaiter waits for few files
	share        *quota.Share         // share that the subscriptions count against
	weight       int                  // of sub in that share
	newest       *store.Event         // found by the last scan; nil if no older file exists
	older        uint64               // number of files found by the last scan
	rev          int64                // last rev at which the conditions held, and newest and older were correct
}

// Await waits until the request is satisfied or its time is up. If ctx is canceled
// earlier, the result is not sent.
func (h *Hub) Await(ctx context.Context, who access.Caller, req *doozerpb.AwaitRequest) (*doozerpb.AwaitResponse, *doozerpb.Error) {
	a := &awaiter{h: h, who: who, req: req, wake: make(chan struct{}, 1), cutOff: make(chan *doozerpb.Error, 1)}
	if e := a.parse(); e != nil {
		return nil, e
	}
	// Until a.before is applied, the state may lack some of the older files.
	if e := h.WaitRev(ctx, who, a.before); e != nil {
		return nil, e
	}
	if e := a.prepare(ctx); e != nil {
		return nil, e
	}
	a.share = h.Shares.Of(h.Machine.Permit(who))
	defer a.close()
	if a.atMost > 0 && req.WaitMs > 0 {
		if e := reserveWatch(a.share, a.glob); e != nil {
			return nil, e
		}
		a.countdownSub = h.subscribe(a.onWake, true, a.glob)
	}
	timeout := time.NewTimer(time.Duration(req.WaitMs) * time.Millisecond)
	defer timeout.Stop()
	if e := a.scan(ctx); e != nil || a.satisfied() || req.WaitMs == 0 {
		return a.response(false), e
	}
	for {
		if e := a.subscribe(); e != nil {
			return nil, e
		}
		// Check after subscribing: any later change wakes the awaiter.
		changed, e := a.changed()
		if changed && e == nil {
			e = a.scan(ctx)
			if e == nil && !a.satisfied() {
				continue // wait for the file that is now the newest
			}
		}
		if e != nil || a.satisfied() {
			return a.response(true), e
		}
		select {
		case <-a.wake:
		case <-timeout.C:
			return a.response(true), nil
		case <-ctx.Done():
			return a.response(true), nil
		case e := <-a.cutOff:
			return nil, e
		case <-h.Serving.Done():
			return nil, wire.Stopping()
		case <-h.Machine.QuarantineBegun():
			return nil, h.quarantineError()
		}
	}
}

// parse validates the request and sets the fields that describe it.
func (a *awaiter) parse() *doozerpb.Error {
	glob, err := store.CompileGlob(a.req.Glob)
	if err != nil {
		return wire.ErrorOf(err)
	}
	a.before = a.req.Before
	if few := a.req.Few; few != nil {
		a.before = few.Before
		a.atMost = few.AtMost
	}
	if a.before <= 0 {
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "before is a rev, above 0")
	}
	if a.req.Known != "" {
		if err := store.CheckPath(a.req.Known); err != nil {
			return wire.ErrorOf(err)
		}
	}
	a.glob = glob
	if len(a.req.Conditions) == 0 {
		return nil
	}
	var cmd store.Command
	cmd.Kind = store.Write
	wire.FillTxn(&cmd, &doozerpb.TxnRequest{Conditions: a.req.Conditions})
	if cmd.NeedsPrepare() {
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "await takes up to %d conditions, and none on a directory", store.MaxConds)
	}
	a.conds = cmd.Conds
	return wire.ErrorOf(cmd.Validate(store.Options{MaxValue: a.h.Limits.MaxValue, MaxCommand: a.h.Limits.MaxCommand}))
}

// prepare makes a condition fail if its rev is in the future. It asks a majority first,
// because this node may only lag.
func (a *awaiter) prepare(ctx context.Context) *doozerpb.Error {
	cmd := store.Command{Kind: store.Write, Conds: a.conds}
	if !cmd.Ahead(a.h.Machine.Rev()) {
		return nil
	}
	if e := a.h.ReadIndex(ctx); e != nil {
		return e
	}
	return wire.ErrorOf(a.h.Machine.Prepare(&cmd))
}

// scan reads the state, and starts the countdown for the files that are too many.
func (a *awaiter) scan(ctx context.Context) *doozerpb.Error {
	if a.countdownSub == nil {
		return a.read(ctx)
	}
	a.countdownSub.restartCountdown()
	e := a.read(ctx)
	if a.older > a.atMost {
		a.countdownSub.extendCountdown(int(a.older - a.atMost))
	}
	return e
}

// read finds the newest of the older files and checks the conditions at the same
// rev. If that rev drops out of the history meanwhile, read starts over.
func (a *awaiter) read(ctx context.Context) *doozerpb.Error {
	for {
		sc := store.Scan{}
		a.newest, a.older = nil, 0
		var e *store.Error
		more := true
		step := func() {
			a.h.Machine.ViewFor(a.who, func(v state.View) {
				if sc.Rev == 0 {
					a.rev = v.Rev()
					e = v.Permit.CheckGlob(a.glob)
					if e == nil {
						e = v.CheckConditions(a.conds)
					}
				}
				if e == nil {
					more, e = v.Find(a.glob, &sc, a.visit)
				}
			})
		}
		step() // most scans need no more
		for more && e == nil {
			if a.share.InTurn(ctx, step) != nil || ctx.Err() != nil {
				return wire.Errorf(doozerpb.Code_DEADLINE, "the deadline passed before the files were read")
			}
		}
		if e == nil || e.Code != store.TooLate {
			return wire.ErrorOf(e)
		}
	}
}

func (a *awaiter) visit(e *store.Event) bool {
	if e.Rev >= a.before {
		return true
	}
	a.older++
	if a.newest == nil || e.Rev >= a.newest.Rev {
		a.newest = e
	}
	return true
}

// changed reports whether the result of the last scan may be outdated. If not, the
// result also holds at the current rev, and changed updates a.rev.
func (a *awaiter) changed() (changed bool, err *doozerpb.Error) {
	var e *store.Error
	a.h.Machine.ViewFor(a.who, func(v state.View) {
		e = v.Permit.CheckGlob(a.glob)
		if e == nil {
			e = v.CheckConditions(a.conds)
		}
		if e != nil {
			return
		}
		f, gone := v.Get(a.newest.Path(), 0)
		changed = gone != nil || f.Rev != a.newest.Rev
		if !changed {
			a.rev = v.Rev()
		}
	})
	return changed || a.countdownSub != nil && a.countdownSub.countdownExpired(), wire.ErrorOf(e)
}

// satisfied reports whether the wait is over: few enough older files exist, or the newest
// one is no longer the file that the request names as Known.
func (a *awaiter) satisfied() bool {
	return a.older <= a.atMost || a.req.Known != "" && a.newest.Path() != a.req.Known
}

func (a *awaiter) response(waited bool) *doozerpb.AwaitResponse {
	r := &doozerpb.AwaitResponse{Rev: a.rev, Waited: waited, Older: a.older}
	if a.newest != nil {
		r.Newest = wire.FileOf(a.newest, false)
	}
	return r
}

// subscribe makes the awaiter wake up when newest or the file of a condition
// changes.
func (a *awaiter) subscribe() *doozerpb.Error {
	newest, err := store.CompileGlob(a.newest.Path())
	if err != nil {
		return wire.ErrorOf(err)
	}
	if a.sub != nil {
		a.sub.replaceGlob(newest)
		return nil
	}
	globs := []*store.Glob{newest}
	for i := range a.conds {
		g, err := store.CompileGlob(a.conds[i].Path)
		if err != nil {
			return wire.ErrorOf(err)
		}
		globs = append(globs, g)
	}
	weight := weightOf(globs...)
	if e := a.share.Reserve(quota.Watches, weight); e != nil {
		return e
	}
	a.weight = weight
	a.sub = a.h.subscribe(a.onWake, true, globs...)
	a.sub.onCutOff(func(e *doozerpb.Error) { a.cutOff <- e })
	return nil
}

func (a *awaiter) onWake() { sleep.Wake(a.wake) }

func (a *awaiter) close() {
	if a.sub != nil {
		a.share.Release(quota.Watches, a.weight)
		a.sub.close()
	}
	if a.countdownSub != nil {
		releaseWatch(a.share, a.glob)
		a.countdownSub.close()
	}
}
