package fakestore

import (
	"context"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// awaitMax limits how long one Await waits.
const awaitMax = time.Minute

// pendingAwait is one Await in progress.
type pendingAwait struct {
	s     *Store
	a     *client.Await
	glob  *store.Glob
	conds []store.Condition
}

// Await does the same as Client.Await of package client. Faults for the operation
// "await" apply to its request. If the client is cut off when the result is ready,
// Await waits for Heal before it returns, up to the limit of a call.
func (c *Client) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	k := readCall("await", a.Glob)
	if err := k.checkUTF8(); err != nil {
		return client.Awaited{}, err
	}
	w := &pendingAwait{s: c.s, a: &a}
	var out client.Awaited
	var wait *changeWaiter
	err := c.call(ctx, k, func(ctx context.Context) (err error) {
		c.s.count(func(n *Counts) { n.Awaits++ })
		if err = w.check(); err != nil {
			return err
		}
		if err = c.s.waitRev(ctx, a.Before); err != nil {
			return err
		}
		refusal := c.s.tree.Prepare(&store.Command{Kind: store.Write, Conds: w.conds})
		c.s.mu.Unlock()
		if refusal != nil {
			return refusal
		}
		out, wait, err = w.evaluate()
		return err
	})
	if err != nil {
		return client.Awaited{}, err
	}
	end := time.NewTimer(min(a.For, awaitMax))
	defer end.Stop()
	for err == nil && wait != nil {
		if a.For <= 0 {
			c.s.giveUp(wait)
			break
		}
		select {
		case <-wait.woken:
			out, wait, err = w.evaluate()
			if wait == nil {
				c.s.count(func(n *Counts) { n.Wakes++ })
			}
			out.Waited = true
		case <-end.C:
			c.s.giveUp(wait)
			wait = nil
			out.Waited = true
		case <-ctx.Done():
			c.s.giveUp(wait)
			return client.Awaited{}, errorOf("await", a.Glob, ctx.Err())
		}
	}
	if err == nil {
		err = c.awaitHealed(ctx)
	}
	if err != nil {
		return client.Awaited{}, errorOf("await", a.Glob, err)
	}
	return out, nil
}

// check validates the request and sets glob and conds.
func (w *pendingAwait) check() (err error) {
	if w.glob, err = store.CompileGlob(w.a.Glob); err != nil {
		return err
	}
	if w.a.Before <= 0 {
		return fmt.Errorf("%w: before must be positive", client.ErrBadRequest)
	}
	if w.a.Known != "" {
		if err := store.CheckPath(w.a.Known); err != nil {
			return err
		}
	}
	w.conds = conditionsOf(w.a.If)
	if len(w.conds) == 0 {
		return nil
	}
	return (&store.Command{Kind: store.Write, Conds: w.conds}).Validate(store.Options{})
}

// evaluate returns the current result. If the Await is not complete, it also
// returns a waiter for the changes that can complete it.
func (w *pendingAwait) evaluate() (out client.Awaited, wait *changeWaiter, err error) {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	if err := w.s.tree.Holds(w.conds); err != nil {
		return out, nil, err
	}
	out.Rev = w.s.tree.Rev()
	var newest *store.Event
	_, _ = w.s.tree.Find(w.glob, &store.Scan{}, func(e *store.Event) bool {
		if e.Rev < w.a.Before {
			out.Older++
			if newest == nil || e.Rev >= newest.Rev {
				newest = e
			}
		}
		return true
	})
	if newest == nil {
		return out, nil, nil
	}
	f := fileOf(newest)
	out.Newest = &client.Info{Path: f.Path, Rev: f.Rev, Len: f.Len, Time: f.Time, Author: f.Author, Message: f.Message}
	if out.Older <= w.a.AtMost || w.a.Known != "" && f.Path != w.a.Known {
		return out, nil, nil
	}
	paths := []string{f.Path}
	if w.a.AtMost > 0 {
		paths[0] = w.a.Glob
	}
	for _, c := range w.conds {
		paths = append(paths, c.Path)
	}
	globs := make([]*store.Glob, len(paths))
	for i, path := range paths {
		if globs[i], err = store.CompileGlob(path); err != nil {
			return out, nil, err
		}
	}
	return out, w.s.wait(globs...), nil
}

// awaitHealed waits until a response can reach the client.
func (c *Client) awaitHealed(ctx context.Context) error {
	ctx, cancel := withLimit(ctx)
	defer cancel()
	if _, err := c.waitHealed(ctx); err != nil {
		return fmt.Errorf("%w: %w", client.ErrUnreachable, err)
	}
	return nil
}

// waitHealed waits while the client is cut off, and reports whether it was.
func (c *Client) waitHealed(ctx context.Context) (was bool, err error) {
	for {
		c.mu.Lock()
		cut := c.cut
		c.mu.Unlock()
		if cut == nil {
			return was, nil
		}
		was = true
		select {
		case <-cut:
		case <-ctx.Done():
			return was, ctx.Err()
		}
	}
}
