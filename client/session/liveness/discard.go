package liveness

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// discardQueue is the queue of files that the session must still delete, because other
// clients may wait for their deletion. Such a file is the entry of a lock whose
// release got no reply, or of a caller that stopped waiting.
type discardQueue struct {
	mu   sync.Mutex
	list []pendingDiscard
	// roundDone is notified after each round of deletions.
	roundDone sleep.Broadcast
	added     chan struct{}
	start     func()        // starts deleteDiscards once; many sessions need it only in Close
	done      chan struct{} // closed when deleteDiscards returns

	// denied has the files that the session may not delete at present. They are retried after
	// deniedPause, since the right may return. They don't count for AwaitDiscardCapacity: without
	// the right, the program can create no more of them. The caller of deleteAll owns both fields.
	denied      []pendingDiscard
	deniedPause backoff.Backoff
}

// A pendingDiscard is a file in the discardQueue.
type pendingDiscard struct {
	gen  *Generation
	path string
	// rev is the file's rev. Zero means that it is unknown whether the file exists.
	rev int64
	// isDenied is set once the store has denied a request for the file.
	isDenied bool
}

// hasOldIdentity reports whether the file belongs to the identity of an earlier key. It then stays until
// its session expires, like a dead program's. Its deletion would be denied for ever.
func (d pendingDiscard) hasOldIdentity() bool {
	d.gen.mu.Lock()
	defer d.gen.mu.Unlock()
	return errors.Is(d.gen.err, errNewIdentity)
}

// Discard deletes the file at path in the background. It retries until the file is
// known to be gone or the session is closed. Files that are discarded at about the
// same time are deleted in one transaction.
//
// rev is the file's rev. If rev is 0, Discard deletes any file at path, even if its
// creation is still in flight. This requires that the creation depends on the
// session file: it must be conditional on a rev that the session file had before
// this call.
func (g *Generation) Discard(path string, rev int64) {
	g.s.discards.add(pendingDiscard{gen: g, path: path, rev: rev})
	g.Detach(path) // last, so that the file is always in one of the two lists if the generation ends meanwhile
}

func (q *discardQueue) add(items ...pendingDiscard) {
	q.mu.Lock()
	q.list = append(q.list, items...)
	q.mu.Unlock()
	q.start()
	sleep.Wake(q.added)
}

// Attach makes the session delete the file at path when the generation ends, unless
// Detach is called first. Call it before creating the file, and create the file on
// condition that the session file is unchanged.
func (g *Generation) Attach(path string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.attached[path] = struct{}{}
}

// Detach undoes Attach. Call it when the file is gone or was never created.
func (g *Generation) Detach(path string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.attached, path)
}

// discardAttached discards the files that are attached to a generation that is over.
func (g *Generation) discardAttached() {
	g.mu.Lock()
	var items []pendingDiscard
	for path := range g.attached {
		items = append(items, pendingDiscard{gen: g, path: path})
	}
	clear(g.attached)
	g.mu.Unlock()
	if len(items) > 0 {
		g.s.discards.add(items...)
	}
}

// AwaitDiscardCapacity blocks while 1024 or more deletions are pending. Call it before creating a
// file that may have to be discarded. This bounds the queue while the store is
// unreachable, however often callers give up.
func (g *Generation) AwaitDiscardCapacity(ctx context.Context) error {
	q := &g.s.discards
	for {
		q.mu.Lock()
		full := len(q.list) >= maxDiscards
		room := q.roundDone.Next()
		q.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-room:
		case <-g.dead:
			return nil // the generation is over, so the store will reject the creation
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// deleteDiscards runs on its own goroutine and deletes discarded files. When the
// session is closed it makes one last attempt.
func (s *Session) deleteDiscards() {
	defer close(s.discards.done)
	for last := false; !last; {
		var deniedDue <-chan time.Time
		if len(s.discards.denied) > 0 {
			deniedDue = time.After(s.discards.deniedPause.Left())
		}
		select {
		case <-s.discards.added:
		case <-deniedDue:
		case <-s.heartbeatCtx.Done():
			last = true
		}
		for s.deleteAll(last) && !last {
			last = sleep.For(s.heartbeatCtx, s.cfg.times.Retry) != nil
		}
	}
}

// deleteAll tries once to delete every discarded file that is due. It reports whether
// any remain, apart from denied ones.
func (s *Session) deleteAll(last bool) (left bool) {
	q := &s.discards
	q.mu.Lock()
	list := q.list
	q.mu.Unlock()
	failed := s.deleteFiles(list, last)
	isDue := last || q.deniedPause.Left() == 0
	if isDue {
		q.denied = s.deleteFiles(q.denied, last)
	}
	var remaining []pendingDiscard
	for _, item := range failed {
		if item.isDenied {
			q.denied = append(q.denied, item)
		} else {
			remaining = append(remaining, item)
		}
	}
	if len(q.denied) == 0 {
		q.deniedPause.Reset()
	} else if isDue {
		q.deniedPause.Fail()
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.list = append(remaining, q.list[len(list):]...)
	q.roundDone.Notify()
	return len(q.list) > 0
}

// deleteFiles deletes the files of list in batches. It returns those that may still exist.
func (s *Session) deleteFiles(list []pendingDiscard, last bool) (failed []pendingDiscard) {
	for rest := slices.DeleteFunc(slices.Clone(list), pendingDiscard.hasOldIdentity); len(rest) > 0; {
		var batch []pendingDiscard
		batch, rest = nextBatch(rest)
		failed = append(failed, s.deleteBatch(batch, last)...)
	}
	return failed
}

// nextBatch splits list into a batch for one transaction, which may contain each
// path only once, and the rest.
func nextBatch(list []pendingDiscard) (batch, rest []pendingDiscard) {
	paths := make(map[string]bool)
	for i, item := range list {
		if len(batch) == deleteBatchSize {
			return batch, append(rest, list[i:]...)
		}
		if paths[item.path] {
			rest = append(rest, item)
			continue
		}
		paths[item.path] = true
		batch = append(batch, item)
	}
	return batch, rest
}

// deleteBatch deletes files in one transaction. It returns those that may still
// exist.
func (s *Session) deleteBatch(batch []pendingDiscard, last bool) (failed []pendingDiscard) {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.times.Timeout)
	defer cancel()
	list, failed := s.resolveRevs(ctx, batch, last)
	for len(list) > 0 {
		var t client.Txn
		for _, item := range list {
			t.If = append(t.If, client.Unchanged(item.path, item.rev))
			t.Do = append(t.Do, client.DelOp(item.path))
		}
		_, err := s.st.Txn(ctx, t)
		if err == nil {
			return failed
		}
		if i := deniedFile(list, err); i >= 0 { // it must not hold up the others
			list[i].isDenied = true
			failed = append(failed, list[i])
			list = slices.Delete(list, i, i+1)
			continue
		}
		if !errors.Is(err, client.ErrRevMismatch) {
			return append(failed, list...)
		}
		// Some files are already gone, for example because an earlier attempt
		// succeeded but its reply was lost.
		var unread []pendingDiscard
		list, unread = s.readExisting(ctx, list)
		failed = append(failed, unread...)
	}
	return failed
}

// deniedFile returns the index of the file in list whose deletion err denies, or -1.
func deniedFile(list []pendingDiscard, err error) int {
	e, ok := errors.AsType[*client.TxnError](err)
	if !ok || !errors.Is(err, client.ErrDenied) {
		return -1
	}
	return slices.IndexFunc(list, func(d pendingDiscard) bool { return d.path == e.Path })
}

// resolveRevs looks up the revs that are unknown. If the creation of a file got no
// reply, the request may still be in flight until the next heartbeat or the end of
// the generation. During Close there are no more heartbeats, so such a file may appear
// until the session file is deleted. It stays in the queue, and Close tries again
// after deleting the session file.
func (s *Session) resolveRevs(ctx context.Context, batch []pendingDiscard, last bool) (found, failed []pendingDiscard) {
	var unknown []pendingDiscard
	var live *Generation // at most one generation has not ended
	for _, item := range batch {
		if item.rev != 0 {
			found = append(found, item)
			continue
		}
		unknown = append(unknown, item)
		if !item.gen.ended() {
			live = item.gen
		}
	}
	if live != nil && !last && s.fenceUntilClose(ctx, live) != nil {
		return found, unknown
	}
	existing, failed := s.readExisting(ctx, unknown)
	if live != nil && last {
		failed = unknown
	}
	return append(found, existing...), failed
}

// fenceUntilClose is like g.Fence, but fails as soon as Close stops the heartbeats.
// Close waits for the caller before it ends the generation.
func (s *Session) fenceUntilClose(ctx context.Context, g *Generation) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.heartbeatCtx, cancel)()
	return g.Fence(ctx)
}

// readExisting reads the files of list concurrently. It returns those that exist at
// the expected rev, and those that could not be read.
func (s *Session) readExisting(ctx context.Context, list []pendingDiscard) (existing, failed []pendingDiscard) {
	files := make([]client.File, len(list))
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, item := range list {
		wg.Go(func() { files[i], errs[i] = s.st.Get(ctx, item.path) })
	}
	wg.Wait()
	for i, item := range list {
		switch {
		case errs[i] == nil && (item.rev == 0 || item.rev == files[i].Rev):
			item.rev = files[i].Rev
			existing = append(existing, item)
		case errs[i] != nil && !errors.Is(errs[i], client.ErrNotExist):
			item.isDenied = errors.Is(errs[i], client.ErrDenied)
			failed = append(failed, item)
		}
	}
	return existing, failed
}
