package etcd

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// Each page of a range reports the number of all remaining keys. Counting them for each page
// would take quadratic time. But the keys at a rev never change, so a page can subtract from the
// count of an earlier one. That also works if other nodes have served the pages in between.
//
// A program that polls the first key of a range needs the same count at ever newer revs. It gets
// the previous count, plus the keys that were created since, minus those that were deleted.

// count returns the number of keys of r at rev. r must not be single.
func (s *Server) count(ctx context.Context, r keyRange, rev int64) (int64, error) {
	if earlier, ok := s.counts.before(r, rev); ok {
		passed, err := s.countByScan(ctx, keyRange{earlier.keys.key, r.key}, rev)
		if !errors.Is(err, client.ErrTooLate) { // the history of r may be longer than that of the passed keys
			return earlier.n - passed, err
		}
	}
	if earlier, ok := s.counts.latest(r, rev); ok {
		if gained, ok := s.gainedKeys(r, earlier.rev, rev); ok {
			return earlier.n + gained, nil
		}
	}
	return s.countByScan(ctx, r, rev)
}

// gainedKeys returns the growth in the number of keys of r between two revs. It is negative if the
// range has shrunk. ok is false if there are many changes in between, or if the history lacks some.
func (s *Server) gainedKeys(r keyRange, from, to int64) (n int64, ok bool) {
	glob, bad := store.CompileGlob(r.glob())
	if bad != nil {
		return 0, false
	}
	stopped := false
	err := s.view(func(st *store.Store) (err *store.Error) {
		span := store.Span{From: from + 1, To: to, Visits: maxCountChanges}
		changes := 0 // Visits doesn't limit the changes of a single rev
		stopped, err = st.Events(glob, &span, func(e *store.Event) bool {
			gain, known := keyGain(st, r, e)
			n += gain
			changes++
			return known && changes <= maxCountChanges
		})
		return err
	})
	return n, err == nil && !stopped
}

// keyGain returns 1 if e has created a key of r, -1 if it has deleted one, and otherwise 0.
func keyGain(st *store.Store, r keyRange, e *store.Event) (gain int64, known bool) {
	key := etcdfile.Key(e.Path())
	if key == nil || !r.has(key) {
		return 0, true
	}
	if e.Del() {
		return -1, true
	}
	_, err := st.Get(e.Path(), e.Rev-1)
	if err == nil {
		return 0, true
	}
	return 1, err.Code == store.NoEnt
}

func (s *Server) countByScan(ctx context.Context, r keyRange, rev int64) (int64, error) {
	sc := scanner{keys: r, counting: true}
	err := s.runScan(ctx, &sc, rev, func([]byte, *store.Event) error {
		sc.count++
		return nil
	})
	return sc.count, err
}

// rangeCount is the number of keys that a range has at a rev.
type rangeCount struct {
	keys   keyRange
	rev, n int64
}

// recentCounts has the counts of the latest pages. It is safe for concurrent use.
type recentCounts struct {
	mu   sync.Mutex // guards the fields below
	ring [maxCounts]rangeCount
	next int
}

// add records that r has n keys at rev.
func (c *recentCounts) add(r keyRange, rev, n int64) {
	if len(r.key)+len(r.end) > maxCountBytes {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ring[c.next] = rangeCount{keyRange{bytes.Clone(r.key), bytes.Clone(r.end)}, rev, n}
	c.next = (c.next + 1) % len(c.ring)
}

// before returns the count of the shortest range that begins before r, and has the same end.
func (c *recentCounts) before(r keyRange, rev int64) (best rangeCount, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range &c.ring {
		covers := known.rev == rev && bytes.Equal(known.keys.end, r.end) && known.keys.has(r.key)
		nearer := bytes.Compare(known.keys.key, best.keys.key) > 0
		if covers && nearer && !bytes.Equal(known.keys.key, r.key) {
			best, ok = known, true
		}
	}
	return best, ok
}

// latest returns the newest count of r up to rev.
func (c *recentCounts) latest(r keyRange, rev int64) (best rangeCount, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range &c.ring {
		same := bytes.Equal(known.keys.key, r.key) && bytes.Equal(known.keys.end, r.end)
		if same && best.rev < known.rev && known.rev <= rev {
			best, ok = known, true
		}
	}
	return best, ok
}
