package tree

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// Visibility lists the files whose history the caller may read, to search them for the changes of a
// rev.
//
// Nodes don't reveal whether a rev has also changed other files. But a caller may read each file
// that it may write, so it sees all changes of its own revs.
type Visibility struct {
	// Globs match the files that undo searches: all files if the caller may read the root, and
	// otherwise those that it may write.
	Globs []string
	// Dirs are the directories that the caller may read.
	Dirs []string
	// ReadIsLimited reports that the caller may not read all files.
	ReadIsLimited bool
	// HasExceptions reports that the caller's access rule may hide files that match Globs.
	HasExceptions bool
	exceptions    []string // the globs of those files
}

// VisibilityOf asks a node for the rights of the caller.
func VisibilityOf(ctx context.Context, db *client.Client) (*Visibility, error) {
	rights, err := db.Rights(ctx)
	if err != nil {
		return nil, err
	}
	v := &Visibility{Globs: []string{"/**"}, Dirs: []string{"/"}, exceptions: rights.Excepted}
	v.HasExceptions = len(rights.Excepted) > 0
	v.ReadIsLimited = v.HasExceptions
	if !slices.Contains(rights.Readable, "/") {
		v.ReadIsLimited = true
		v.Globs = rights.Writable
		v.Dirs = rights.Readable
	}
	return v, nil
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
