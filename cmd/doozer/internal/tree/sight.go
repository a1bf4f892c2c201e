package tree

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// Sight describes the files that the caller can search for a rev. Nodes don't reveal whether a rev
// has other changes. But a caller can read each file that it may write, so it sees its own revs whole.
type Sight struct {
	// Globs match the files that undo searches. Dirs are the directories that the caller may read.
	Globs, Dirs []string
	Limited     bool // the caller may not read all files
	Excepts     bool // its rule may hide files that match Globs
	// Unknown reports that the caller is limited, and that the node is too old to say how.
	Unknown bool
}

// SightOf asks a node for the rights of the caller.
func SightOf(ctx context.Context, db *client.Client) (*Sight, error) {
	rights, err := db.Rights(ctx)
	if err != nil {
		return nil, err
	}
	s := &Sight{Globs: []string{"/**"}, Dirs: []string{"/"}}
	if rights == nil {
		return s, s.probe(ctx, db)
	}
	s.Excepts = len(rights.Excepted) > 0
	s.Limited = s.Excepts
	if !slices.Contains(rights.Readable, "/") {
		s.Limited = true
		s.Globs = rights.Writable
		s.Dirs = rights.Readable
	}
	return s, nil
}

// probe finds out whether the caller may read the root, on a node that doesn't report rights.
func (s *Sight) probe(ctx context.Context, db *client.Client) error {
	switch root, err := db.Stat(ctx, "/"); {
	case errors.Is(err, client.ErrDenied):
		s.Limited = true
		s.Unknown = true
	case err != nil:
		return err
	case root.Len == 0: // the root always has /ctl, so the node has withheld the number
		s.Limited = true
		s.Excepts = true
	}
	return nil
}

// IsExcepted reports whether err denies one of s.Globs, because the rule excepts all its files.
func (s *Sight) IsExcepted(err error) bool { return s.Excepts && errors.Is(err, client.ErrDenied) }

// UndoFlagsFor returns the flags that the caller needs to undo its own changes of the files that
// paths name. Call it before the first change, because an outage may stop the verb.
func UndoFlagsFor(ctx context.Context, db *client.Client, paths ...string) (UndoFlags, error) {
	s, err := SightOf(ctx, db)
	if err != nil || !s.Unknown {
		return UndoFlags{}, err
	}
	return UndoFlags{Only: paths}, nil
}

// UndoFlags is like UndoFlagsFor, for the files of p. It names them by the widest directories that
// the caller may read.
func (p Plan) UndoFlags(ctx context.Context, db *client.Client) (UndoFlags, error) {
	s, err := SightOf(ctx, db)
	if err != nil || !s.Unknown {
		return UndoFlags{}, err
	}
	denied := map[string]bool{"/": true}
	only := map[string]bool{}
	for _, d := range p {
		widest := d.Name
		for _, dir := range slices.Backward(slices.Collect(parents(d.Name))) {
			if !denied[dir] && !only[dir] {
				_, err := db.Stat(ctx, dir) // the writes report other errors
				denied[dir] = errors.Is(err, client.ErrDenied)
			}
			if !denied[dir] {
				widest = dir
				break
			}
		}
		only[widest] = true
	}
	return UndoFlags{Only: slices.Sorted(maps.Keys(only))}, nil
}
