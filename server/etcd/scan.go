package etcd

import (
	"context"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// scan calls visit with each key of r at rev, until visit fails. It visits in path order,
// which may differ from key order. key is valid only during the call. r must not be single.
func (s *Server) scan(ctx context.Context, r keyRange, rev int64, visit func(key []byte, e *store.Event) error) error {
	return s.runScan(ctx, &scanner{keys: r}, rev, visit)
}

// runScan is like scan for sc.keys. visit may lower their end, but can still get some keys beyond it.
func (s *Server) runScan(ctx context.Context, sc *scanner, rev int64, visit func(key []byte, e *store.Event) error) error {
	glob, err := store.CompileGlob(sc.keys.glob())
	if err != nil {
		return err
	}
	if err := s.scans.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.scans.Release(1)

	sc.glob = glob
	sc.at = store.Scan{Rev: rev, Visits: scanStep}
	sc.more = true
	for sc.more {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.view(sc.step); err != nil {
			return err
		}
		for _, f := range sc.found {
			if err := visit(f.key, f.event); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanner finds the keys of a range in steps, between which the node can apply writes.
type scanner struct {
	keys keyRange
	glob *store.Glob
	at   store.Scan
	more bool

	// If counting is set, keys that need no decoding are added to count instead of found.
	counting bool
	count    int64

	found []foundKey // by the last step
	buf   []byte     // has their keys
}

type foundKey struct {
	key   []byte
	event *store.Event
}

// step finds the next keys. It ends early at a key outside the range, and skips the neighbors of
// that key. So the last page of a directory doesn't visit the earlier ones.
func (sc *scanner) step(st *store.Store) (err *store.Error) {
	sc.found = sc.found[:0]
	sc.buf = sc.buf[:0]
	gap := ""
	sc.more, err = st.Find(sc.glob, &sc.at, func(e *store.Event) bool {
		if sc.counting && sc.keys.hasPlain(e.Path()) {
			sc.count++
			return true
		}
		buf, ok := etcdfile.AppendKey(sc.buf, e.Path())
		if !ok {
			return true
		}
		key := buf[len(sc.buf):]
		if !sc.keys.has(key) {
			gap = sc.keys.stemOutside(key)
			return gap == ""
		}
		sc.buf = buf
		sc.found = append(sc.found, foundKey{key, e})
		return true
	})
	if gap != "" {
		sc.at.After = gap + "\xff" // no path has this byte
	}
	return err
}
