package watch

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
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
// the other files can't affect the result.
type awaiter struct {
	h     *Hub
	who   access.Caller
	req   *doozerpb.AwaitRequest
	glob  *store.Glob
	conds []store.Condition

	wake   chan struct{}        // has a token when the state may have changed
	cutOff chan *doozerpb.Error // receives the error of a node that is cut off
	sub    *subscription        // nil until the first wait
	share  *quota.Share         // share that sub counts against
	weight int                  // of sub in that share
	newest *store.Event         // found by the last scan; nil if no older file exists
	older  uint64               // number of files found by the last scan
	rev    int64                // last rev at which the conditions held, and newest and older were correct
}

// Await waits until the request is satisfied or its time is up. If ctx is canceled
// earlier, the result is not sent.
func (h *Hub) Await(ctx context.Context, who access.Caller, req *doozerpb.AwaitRequest) (*doozerpb.AwaitResponse, *doozerpb.Error) {
	a := &awaiter{h: h, who: who, req: req, wake: make(chan struct{}, 1), cutOff: make(chan *doozerpb.Error, 1)}
	if e := a.parse(); e != nil {
		return nil, e
	}
	// Until req.Before is applied, the state may lack some of the older files.
	if e := h.WaitRev(ctx, who, req.Before); e != nil {
		return nil, e
	}
	defer a.close()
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
			return nil, h.quarantined()
		}
	}
}

// parse validates the request and sets glob and conds.
func (a *awaiter) parse() *doozerpb.Error {
	glob, err := store.CompileGlob(a.req.Glob)
	if err != nil {
		return wire.ErrorOf(err)
	}
	if a.req.Before <= 0 {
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

// scan finds the newest of the older files and checks the conditions at the same
// rev. If that rev drops out of the history during the scan, scan starts over.
func (a *awaiter) scan(ctx context.Context) *doozerpb.Error {
	for {
		sc := store.Scan{}
		a.newest, a.older = nil, 0
		var e *store.Error
		more := true
		read := func() {
			a.h.Machine.ViewFor(a.who, func(v state.View) {
				if sc.Rev == 0 {
					a.rev = v.Rev()
					e = v.Permit.Find(a.glob)
					if e == nil {
						e = v.Holds(a.conds)
					}
				}
				if e == nil {
					more, e = v.Find(a.glob, &sc, a.visit)
				}
			})
		}
		read() // most scans need no more
		for more && e == nil {
			if a.h.Shares.Of(a.h.Machine.Permit(a.who)).InTurn(ctx, read) != nil || ctx.Err() != nil {
				return wire.Errorf(doozerpb.Code_DEADLINE, "the deadline passed before the files were read")
			}
		}
		if e == nil || e.Code != store.TooLate {
			return wire.ErrorOf(e)
		}
	}
}

func (a *awaiter) visit(e *store.Event) bool {
	if e.Rev >= a.req.Before {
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
		e = v.Permit.Find(a.glob)
		if e == nil {
			e = v.Holds(a.conds)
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
	return changed, wire.ErrorOf(e)
}

// satisfied reports whether the wait is over: no older file exists, or the newest
// one is no longer the file that the request names as Known.
func (a *awaiter) satisfied() bool {
	return a.newest == nil || a.req.Known != "" && a.newest.Path() != a.req.Known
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
	h := a.h.Shares.Of(a.h.Machine.Permit(a.who))
	weight := weightOf(globs...)
	if e := h.Reserve(quota.Watches, weight); e != nil {
		return e
	}
	a.share = h
	a.weight = weight
	a.sub = a.h.subscribe(func() { sleep.Wake(a.wake) }, true, globs...)
	a.sub.onCutOff(func(e *doozerpb.Error) { a.cutOff <- e })
	return nil
}

func (a *awaiter) close() {
	a.share.Release(quota.Watches, a.weight)
	if a.sub != nil {
		a.sub.close()
	}
}
