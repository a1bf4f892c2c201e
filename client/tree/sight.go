package tree

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// Visibility describes the files that the caller can search for a rev. Nodes don't reveal whether a rev
// has other changes. But a caller can read each file that it may write, so it sees its own revs whole.
type Visibility struct {
	// Globs match the files that undo searches. Dirs are the directories that the caller may read.
	Globs, Dirs   []string
	ReadIsLimited bool // the caller may not read all files
	HasExceptions bool // its rule may hide files that match Globs
	exceptions    []string
}

// VisibilityOf asks a node for the rights of the caller.
func VisibilityOf(ctx context.Context, db *client.Client) (*Visibility, error) {
	rights, err := db.Rights(ctx)
	if err != nil {
		return nil, err
	}
	s := &Visibility{Globs: []string{"/**"}, Dirs: []string{"/"}, exceptions: rights.Excepted}
	s.HasExceptions = len(rights.Excepted) > 0
	s.ReadIsLimited = s.HasExceptions
	if !slices.Contains(rights.Readable, "/") {
		s.ReadIsLimited = true
		s.Globs = rights.Writable
		s.Dirs = rights.Readable
	}
	return s, nil
}

// MayHide reports whether the rule may except a file at or below path.
func (v *Visibility) MayHide(path string) bool {
	dir := strings.TrimSuffix(path, "/") + "/"
	return slices.ContainsFunc(v.exceptions, func(glob string) bool {
		start := glob + "/"
		if i := strings.IndexAny(glob, "*?"); i >= 0 {
			start = glob[:i]
		}
		return strings.HasPrefix(start, dir) || strings.HasPrefix(dir, start)
	})
}

// IsExcepted reports whether err denies one of v.Globs, because the rule excepts all its files.
func (v *Visibility) IsExcepted(err error) bool {
	return v.HasExceptions && errors.Is(err, client.ErrDenied)
}
