package fakestore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// Store is the state that its Clients share.
type Store struct {
	mu      sync.Mutex
	tree    *store.Store
	index   uint64 // index of the last command
	log     []client.Event
	oldest  int64 // set by Forget, in addition to the history of the tree
	counts  Counts
	clients []*Client
	stamp   func() time.Time
	// waiting finds the waiters for a changed path. waiters has all waiters.
	waiting store.Index[*changeWaiter]
	waiters map[*changeWaiter]bool
	all     *store.Glob // matches every file
}

// changeWaiter waits for the next change of a file that matches one of its globs.
type changeWaiter struct {
	globs []*store.Glob
	woken chan struct{} // closed by that change
}

// Counts holds the number of requests to a store.
type Counts struct {
	Gets, Walks, Txns, Awaits int
	// Wakes counts the changes that were delivered to Wait and Watch, and the
	// Awaits that completed because of a change.
	Wakes int
}

// New returns an empty store with the default settings of a node.
func New() *Store {
	s := &Store{stamp: time.Now, tree: store.NewAt(store.NewestLevel), all: store.Below("/"), waiters: make(map[*changeWaiter]bool)}
	_, _ = s.command(&store.Command{Kind: store.Configure, Config: &store.Config{Epoch: 1, Volatile: livestate.SessionGlob()}})
	return s
}

// Rev returns the current rev.
func (s *Store) Rev() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tree.Rev()
}

// Log returns all changes so far, including those that are no longer in the
// history.
func (s *Store) Log() []client.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.log)
}

// Count returns the current counts.
func (s *Store) Count() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// count updates the counts.
func (s *Store) count(add func(*Counts)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	add(&s.counts)
}

// Forget removes the history before the current rev. Older revs can no longer be
// read or watched.
func (s *Store) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.oldest = s.tree.Rev()
}

// Limit limits the size of the store, in bytes. Writes that would grow it beyond that
// fail with client.ErrTooLarge.
func (s *Store) Limit(size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	config := s.tree.Config()
	config.Size = size
	_, _ = s.command(&store.Command{Kind: store.Configure, Config: &config}) // any size is valid
}

// Stamp makes fn the clock of the cluster's leader. fn can return any time, but the
// times of changes never decrease, as in a real cluster.
func (s *Store) Stamp(fn func() time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stamp = fn
}

// Files returns the files that match glob, in order of their paths. It panics if
// glob is malformed.
func (s *Store) Files(glob string) []client.File {
	g, err := store.CompileGlob(glob)
	if err != nil {
		panic("fakestore: " + err.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list, _ := s.find(g, 0)
	return list
}

// find returns the files that match g at rev. The caller holds s.mu.
func (s *Store) find(g *store.Glob, rev int64) (list []client.File, err error) {
	if err := s.readable(rev); err != nil {
		return nil, err
	}
	_, e := s.tree.Find(g, &store.Scan{Rev: rev}, func(e *store.Event) bool {
		list = append(list, fileOf(e))
		return true
	})
	return list, asError(e)
}

// changes returns the changes of files that match g, from one rev to another, as
// far as the history has them. A rev of 0 means the start or end of the history.
// The caller holds s.mu.
func (s *Store) changes(g *store.Glob, from, to int64) (list []client.Event, err error) {
	switch {
	case from == 0:
		from = s.oldestOf(g) + 1
	case from > 0 && from <= s.oldest:
		return nil, &store.Error{Code: store.TooLate, Rev: s.oldest}
	}
	_, e := s.tree.Events(g, &store.Span{From: from, To: to}, func(e *store.Event) bool {
		list = append(list, eventOf(e))
		return true
	})
	return list, asError(e)
}

// waitRev waits until the store has reached rev. It returns nil with s.mu held. If
// ctx is done first, it returns an error and does not hold s.mu.
func (s *Store) waitRev(ctx context.Context, rev int64) error {
	for {
		s.mu.Lock()
		if s.tree.Rev() >= rev {
			return nil
		}
		w := s.wait(s.all)
		s.mu.Unlock()
		select {
		case <-w.woken:
		case <-ctx.Done():
			s.giveUp(w)
			return fmt.Errorf("rev %d does not exist yet: %w", rev, ctx.Err())
		}
	}
}

// oldestOf returns the oldest rev at which the files of g can be read. The caller holds s.mu.
func (s *Store) oldestOf(g *store.Glob) int64 { return max(s.tree.Reach(g).Oldest, s.oldest) }

// readable returns an error if the history no longer has rev. The caller holds
// s.mu.
func (s *Store) readable(rev int64) error {
	if rev != 0 && rev < s.oldest {
		return &store.Error{Code: store.TooLate, Rev: s.oldest}
	}
	return nil
}

// asError converts e to an error that is nil if e is nil.
func asError(e *store.Error) error {
	if e == nil {
		return nil
	}
	return e
}

// Set writes a file unconditionally. It panics if the store rejects the write.
func (s *Store) Set(path, value string) int64 {
	rev, err := s.apply("", client.Txn{Do: []client.Op{client.SetOp(path, []byte(value))}})
	if err != nil {
		panic("fakestore: " + path + ": " + err.Error())
	}
	return rev
}

// Del deletes a file if it exists.
func (s *Store) Del(path string) {
	_, _ = s.apply("", client.Txn{Do: []client.Op{client.DelOp(path)}})
}

// apply runs a transaction like a node: it validates the command, encodes it for
// the log and applies it.
func (s *Store) apply(author string, t client.Txn) (int64, error) {
	c := &store.Command{Kind: store.Write, Author: author, Message: t.Message, Conds: conditionsOf(t.If)}
	for _, op := range t.Do {
		c.Ops = append(c.Ops, store.Op{Path: op.Path, Value: op.Value, Del: op.Del})
	}
	if err := c.Validate(store.Options{}); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.tree.Prepare(c); err != nil {
		return 0, err
	}
	return s.command(c)
}

// command applies c and wakes the waiters for its changes. The caller holds s.mu,
// unless s is not shared yet.
func (s *Store) command(c *store.Command) (int64, error) {
	s.index++
	res, events := s.tree.Apply(s.index, s.stamp().UnixNano(), c.Append(nil))
	if res.Err != nil {
		return 0, res.Err
	}
	for _, e := range events {
		ev := eventOf(e)
		ev.More = !e.Last()
		s.log = append(s.log, ev)
		var woken []*changeWaiter
		s.waiting.Match(e.Path(), func(w *changeWaiter) { woken = append(woken, w) })
		for _, w := range woken {
			s.forget(w)
			close(w.woken)
		}
	}
	return res.Rev, nil
}

// wait returns a waiter for the next change to a file that matches one of globs.
// The caller holds s.mu, and must pass the waiter to forget if it stops waiting.
func (s *Store) wait(globs ...*store.Glob) *changeWaiter {
	w := &changeWaiter{globs: globs, woken: make(chan struct{})}
	s.waiters[w] = true
	for _, g := range globs {
		s.waiting.Add(g, w)
	}
	return w
}

// forget removes a waiter. The caller holds s.mu.
func (s *Store) forget(w *changeWaiter) {
	for _, g := range w.globs {
		s.waiting.Remove(g, w)
	}
	w.globs = nil
	delete(s.waiters, w)
}

// giveUp is forget for callers that don't hold s.mu.
func (s *Store) giveUp(w *changeWaiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(w)
}

// Restore returns the store to its state at rev, like 'doozerd restore' with a
// backup. The files of that time exist again, all revs are higher than any before,
// and watches fail or resync. Restore panics if the history does not have rev.
func (s *Store) Restore(rev int64) {
	s.mu.Lock()
	l := store.NewRestorer(store.Restore{Rev: rev})
	err := s.tree.Snapshot(l.Add)
	if err == nil {
		s.tree, err = l.Finish(s.index)
	}
	if err != nil {
		panic("fakestore: " + err.Error())
	}
	for w := range s.waiters {
		s.forget(w)
		close(w.woken)
	}
	clients := slices.Clone(s.clients)
	s.mu.Unlock()
	for _, c := range clients {
		c.observeEpoch(s.epoch())
	}
}

func (s *Store) epoch() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tree.Config().Epoch
}

// Restored returns a channel that is closed at the next Restore or, if the client
// is cut off at that time, by Heal.
func (c *Client) Restored() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.restored.Next()
}

// observeEpoch records the store's epoch, unless the client is cut off.
func (c *Client) observeEpoch(epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut == nil && epoch > c.epoch {
		c.epoch = epoch
		c.restored.Notify()
	}
}

// Bubble runs fn with a new store in a bubble of testing/synctest.
func Bubble(t *testing.T, fn func(t *testing.T, st *Store)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { fn(t, New()) })
}
