package tree

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// Sight describes the files that the caller can search for a rev. Nodes don't reveal whether a rev
// has other changes. But a caller can read each file that it may write, so it sees its own revs whole.
type Sight struct {
	// Globs match the files that undo searches. Dirs are the directories that the caller may read.
	Globs, Dirs []string
	Limited     bool // the caller may not read all files
	Excepts     bool // its rule may hide files that match Globs
	excepted    []string
}

// SightOf asks a node for the rights of the caller.
func SightOf(ctx context.Context, db *client.Client) (*Sight, error) {
	rights, err := db.Rights(ctx)
	if err != nil {
		return nil, err
	}
	s := &Sight{Globs: []string{"/**"}, Dirs: []string{"/"}, excepted: rights.Excepted}
	s.Excepts = len(rights.Excepted) > 0
	s.Limited = s.Excepts
	if !slices.Contains(rights.Readable, "/") {
		s.Limited = true
		s.Globs = rights.Writable
		s.Dirs = rights.Readable
	}
	return s, nil
}

// MayHide reports whether the rule may except a file at or below path.
func (s *Sight) MayHide(path string) bool {
	dir := strings.TrimSuffix(path, "/") + "/"
	return slices.ContainsFunc(s.excepted, func(glob string) bool {
		start := glob + "/"
		if i := strings.IndexAny(glob, "*?"); i >= 0 {
			start = glob[:i]
		}
		return strings.HasPrefix(start, dir) || strings.HasPrefix(dir, start)
	})
}

// IsExcepted reports whether err denies one of s.Globs, because the rule excepts all its files.
func (s *Sight) IsExcepted(err error) bool { return s.Excepts && errors.Is(err, client.ErrDenied) }
