package etcd

import (
	"context"

	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// scan calls visit with each key of r at rev, until visit fails. It visits in path order,
// which may differ from key order. key is valid only during the call. r must not be single.
func (s *Server) scan(ctx context.Context, r keyRange, rev int64, visit func(key []byte, e *store.Event) error) error {
	glob, err := store.CompileGlob(r.glob())
	if err != nil {
		return err
	}
	if err := s.scans.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.scans.Release(1)

	sc := scanner{keys: r, glob: glob, at: store.Scan{Rev: rev, Visits: scanStep}, more: true}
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
		buf, ok := etcdfile.AppendKey(sc.buf, e.Path())
		if !ok {
			return true
		}
		key := buf[len(sc.buf):]
		if !sc.keys.has(key) {
			gap = sc.keys.gap(key)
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
