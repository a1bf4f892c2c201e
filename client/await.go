package client

import (
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Await describes what Client.Await waits for: no file that matches Glob has a rev
// lower than Before.
type Await struct {
	Glob string
	// Before is a rev. Only files with a lower rev are waited for.
	Before int64
	// If lists conditions that must hold during the whole wait.
	If []Cond
	// Known is the path of the newest file with a rev lower than Before, as far as
	// the caller knows. If it is set, the wait also ends when the newest such file
	// has another path.
	Known string
	// For is the maximum duration of the wait. If it is zero, Await returns the
	// current state at once.
	For time.Duration
	// AtMost is the number of such files that may remain.
	AtMost int
}

// endsWith reports whether res ends the wait before its time is up.
func (a *Await) endsWith(res Awaited) bool {
	return res.Newest == nil || a.AtMost > 0 && res.Older <= a.AtMost || a.Known != "" && res.Newest.Path != a.Known
}

// Awaited is the result of an Await.
type Awaited struct {
	// Rev is at least Before. At this rev, the conditions held and Newest was
	// correct. If Newest is nil, no file can get a rev lower than Before later,
	// because revs only grow.
	Rev int64
	// Newest is the newest file with a rev lower than Before, without its value. It
	// is nil if there is no such file.
	Newest *Info
	// Waited reports whether the call had to wait.
	Waited bool
	// Older is an upper bound for the number of files with a rev lower than Before.
	Older int
}

// Await waits until no file that matches a.Glob has a rev lower than a.Before, or only
// a.AtMost files do. It also returns after a.For, or when a.Known is set and is no longer
// the newest file with such a rev. The result is the state at that time. For example,
// the waiters of a lock use Await to wait for the entries before their own.
//
// The call costs one request and one response, however long it takes. The node
// evaluates the request again only when a file named in a condition or the newest
// file with a rev lower than a.Before changes, or when only a.AtMost may remain.
//
// Await may return early, as if a.For had passed: after one minute, or if 2048
// other Awaits of the client are pending. With a.AtMost, that limit is 1024.
//
// The result was correct at a rev that is at least Before. It is not a linearizable
// read, since other clients may have made later changes. Await returns a
// *RevMismatchError or ErrIsDir if a condition fails, and context.DeadlineExceeded
// if the store does not reach Before in time.
func (c *Client) Await(ctx context.Context, a Await) (Awaited, error) {
	wait := min(a.For, maxAwaitTime)
	waits := wait > 0 && c.reserveAwait(&a)
	if !waits {
		wait = 0
	}
	res, err := c.await(ctx, &a, wait)
	switch {
	case waits && (err == nil || errors.Is(err, ErrBadRequest)):
		c.releaseAwait()
	case waits:
		// The node may keep the request until wait has passed.
		time.AfterFunc(wait, c.releaseAwait)
	case err == nil && !a.endsWith(res):
		_ = c.sleep(ctx, min(a.For, awaitPause), nil)
	}
	return res, err
}

// await sends the request. The node responds after at most wait.
func (c *Client) await(ctx context.Context, a *Await, wait time.Duration) (Awaited, error) {
	conds, err := conditionsOf(a.If)
	if err != nil {
		return Awaited{}, &OpError{Op: "await", Path: a.Glob, Err: err}
	}
	k := c.calls.get(pipe.VerbAwait, a.Glob)
	defer c.calls.put(k)
	k.SetDeadline(ctx, time.Now(), c.cfg.timeout+wait)
	req := &doozerpb.AwaitRequest{Glob: a.Glob, Before: a.Before, Known: a.Known, WaitMs: uint32(wait.Milliseconds()), Conditions: conds}
	if a.AtMost > 0 {
		// Few replaces Before, so that a node that doesn't know Few rejects the request.
		req.Before = 0
		req.Few = &doozerpb.AwaitRequest_Few{Before: a.Before, AtMost: uint64(a.AtMost)}
	}
	var res doozerpb.AwaitResponse
	if err := c.doProto(ctx, k, req, &res); err != nil {
		return Awaited{}, err
	}
	out := Awaited{Rev: res.GetRev(), Waited: res.GetWaited(), Older: int(res.GetOlder())}
	if f := res.GetNewest(); f != nil {
		info := infoOf(f)
		out.Newest = &info
	}
	return out, nil
}

// reserveAwait acquires one of the maxAwaits tokens. It returns false if none is free. An Await
// with AtMost may take only half of them. Such Awaits come from the waiters of a semaphore in the
// store, which can use a watch instead.
func (c *Client) reserveAwait(a *Await) bool {
	if a.AtMost > 0 && len(c.awaits) >= maxAwaits/2 {
		return false
	}
	select {
	case c.awaits <- struct{}{}:
		return true
	default:
		return false
	}
}

func (c *Client) releaseAwait() { <-c.awaits }
