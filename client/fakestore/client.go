package fakestore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// callLimit limits calls whose context has no deadline, like the default timeout of
// a client.Client. It also limits the wait for a lost request or response.
const callLimit = 10 * time.Second

// withLimit returns ctx with a deadline.
func withLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, callLimit)
}

// Fault determines how a call fails. A caller whose request or response is lost
// waits until its timeout, but at most 10 seconds.
type Fault int

// The faults.
const (
	// None: the call succeeds.
	None Fault = iota
	// LoseRequest: the request is lost.
	LoseRequest
	// LoseReply: the call is applied, but its response is lost.
	LoseReply
	// Late: the caller waits until its timeout. A write is applied Lateness after
	// that.
	Late
)

// Lateness is the delay of a Late write after its caller's timeout.
const Lateness = time.Millisecond

// Client is one program's connection to the store. It has the methods of
// client.Client for reads, writes and watches, and implements session.Store.
type Client struct {
	s *Store
	// author is the author of its writes in the history.
	author string
	// cuts is notified when the client is cut off.
	cuts sleep.Broadcast

	mu    sync.Mutex
	delay time.Duration
	// fault selects the fault for each call. If it is nil, no call fails.
	fault func(op, path string) Fault
	cut   chan struct{} // closed by Heal; nil unless the client is cut off
	// epoch is the latest epoch of the store that the client has seen. restored is
	// notified when it rises.
	epoch    uint64
	restored sleep.Broadcast
	// lateWrites counts the late writes that are not applied yet, and applied is signaled
	// when it falls. A WaitGroup would forbid a new write during WaitLate.
	lateWrites int
	applied    sync.Cond
}

// Client returns a new client of the store.
func (s *Store) Client() *Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &Client{s: s, author: fmt.Sprintf("client%d:0", len(s.clients)+1), epoch: s.tree.Config().Epoch}
	c.applied.L = &c.mu
	s.clients = append(s.clients, c)
	return c
}

// Fault makes fn select a fault for each later call. op is "get", "stat", "list",
// "walk", "log", "rev", "await" or, for all writes, "txn". path is the path of the
// call or of the transaction's first operation. A nil fn removes all faults.
func (c *Client) Fault(fn func(op, path string) Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fn
}

// Delay makes each later call take d.
func (c *Client) Delay(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = d
}

// Cut disconnects the client from the store until Heal is called.
func (c *Client) Cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut == nil {
		c.cut = make(chan struct{})
		c.cuts.Notify()
	}
}

// Heal reconnects the client after Cut.
func (c *Client) Heal() {
	c.mu.Lock()
	if c.cut != nil {
		close(c.cut)
		c.cut = nil
	}
	c.mu.Unlock()
	c.observeEpoch(c.s.epoch())
}

// WaitLate waits until all late calls have been applied.
func (c *Client) WaitLate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.lateWrites > 0 {
		c.applied.Wait()
	}
}

// applyLate calls write after Lateness, in the background.
func (c *Client) applyLate(write func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lateWrites++
	time.AfterFunc(Lateness, func() {
		write()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lateWrites--
		c.applied.Broadcast()
	})
}

// call describes a call to the store.
type call struct {
	// verb and path appear in the call's errors. op and on are the arguments of the
	// function set by Fault.
	verb, path string
	op, on     string
}

// readCall returns a read. Its verb and path are the same in errors and for Fault.
func readCall(verb, path string) call { return call{verb: verb, path: path, op: verb, on: path} }

// checkUTF8 rejects invalid UTF-8, which a real request can't contain.
func (k call) checkUTF8(texts ...string) error {
	kind := client.ErrBadRequest
	if !utf8.ValidString(k.path) {
		kind = client.ErrBadPath
	} else if !slices.ContainsFunc(texts, func(s string) bool { return !utf8.ValidString(s) }) {
		return nil
	}
	return errorOf(k.verb, strconv.Quote(k.path), fmt.Errorf("%w: text that is not UTF-8", kind))
}

// call runs fn, subject to the current faults. A write may have been applied even
// if call returns an error.
func (c *Client) call(ctx context.Context, k call, fn func(ctx context.Context) error) error {
	ctx, cancel := withLimit(ctx)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return errorOf(k.verb, k.path, err)
	}
	c.mu.Lock()
	delay := c.delay
	c.mu.Unlock()
	if delay > 0 {
		if err := sleep.For(ctx, delay); err != nil {
			return errorOf(k.verb, k.path, err)
		}
	}
	c.mu.Lock()
	cut, decide := c.cut, c.fault
	c.mu.Unlock()
	fault := None
	if cut != nil {
		select {
		case <-cut:
		case <-ctx.Done():
			fault = LoseRequest
		}
	} else if decide != nil {
		fault = decide(k.op, k.on)
	}
	if fault == None {
		return errorOf(k.verb, k.path, fn(ctx))
	}
	if fault == LoseReply {
		_ = fn(ctx)
	}
	lost, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	<-lost.Done()
	err := fmt.Errorf("%w: %w", client.ErrUnreachable, lost.Err())
	if k.op == write {
		err = fmt.Errorf("%w: %w", client.ErrUnknownOutcome, lost.Err())
		if fault == Late {
			c.applyLate(func() { _ = fn(ctx) })
		}
	}
	return errorOf(k.verb, k.path, err)
}
