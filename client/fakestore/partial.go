package fakestore

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// Gaps returns the files and directories of glob that can't be read at a rev.
func (c *Client) Gaps(ctx context.Context, glob string, opts ...client.ReadOption) (gaps []client.Gap, err error) {
	err = c.read(ctx, walkCall(glob), client.ReadConfigOf(opts...), func(rev int64) error {
		g, err := store.CompileGlob(glob)
		if err == nil {
			_, gaps, err = c.s.findPartial(g, rev)
		}
		return err
	})
	return gaps, err
}

// RevAt returns a rev at which all known files of glob are as they were at the time t.
func (c *Client) RevAt(ctx context.Context, glob string, t time.Time, opts ...client.ReadOption) (rev int64, err error) {
	cfg := client.ReadConfigOf(opts...)
	cfg.Rev = 0
	err = c.read(ctx, walkCall(glob), cfg, func(int64) error {
		g, err := store.CompileGlob(glob)
		if err != nil {
			return err
		}
		known, e := c.s.tree.RevAt(int64(t.Sub(time.Unix(0, 0))))
		if e != nil {
			return e
		}
		_, gaps, err := c.s.findPartial(g, known)
		if err != nil {
			return err
		}
		rev = known
		for _, gap := range gaps {
			if !gap.Since.After(t) {
				rev = max(rev, gap.Oldest)
			}
		}
		return nil
	})
	return rev, err
}

// findPartial is like find, but returns what is known at rev, and the gaps.
func (s *Store) findPartial(g *store.Glob, rev int64) (files []client.File, gaps []client.Gap, err error) {
	if err := s.readable(rev); err != nil {
		return nil, nil, err
	}
	addFile := func(e *store.Event) bool {
		files = append(files, fileOf(e))
		return true
	}
	_, e := s.tree.FindPartial(g, &store.Scan{Rev: rev}, addFile, func(gap store.Gap) {
		gaps = append(gaps, client.Gap{Path: gap.Path, Dir: gap.Dir, Oldest: gap.Oldest, Since: time.Unix(0, gap.Time)})
	})
	return files, gaps, asError(e)
}
