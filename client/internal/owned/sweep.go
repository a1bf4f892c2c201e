package owned

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
)

// The directories of owned files, such as /service/<name>/<session>-<n>.
const (
	Services    = "/service"
	Barriers    = "/barrier"
	FlagReports = "/flag-seen"
)

// DeleteOrphans deletes files in directories where no file has a live session.
// Guards take care of other directories. It deletes only a third of the files in a
// directory, because a network problem may expire many sessions at once; the next
// sweeps delete the rest. Files below FlagReports have no guards, and each describes only
// its own session, so all orphans there are deleted at once.
func DeleteOrphans(ctx context.Context, st session.Store) error {
	dirs := make(map[string][]client.File)
	for _, root := range []string{Services, Barriers, FlagReports} {
		files, err := recipe.List(ctx, st, root+"/*/*", client.NoValues())
		if err != nil {
			return err
		}
		for _, f := range files {
			if SessionOf(f.Path) != "" {
				dirs[path.Dir(f.Path)] = append(dirs[path.Dir(f.Path)], f)
			}
		}
	}
	// Read the sessions after the files: a session that is missing now will never
	// exist again.
	sessions, err := recipe.List(ctx, st, session.Dir+"/*", client.NoValues())
	if err != nil {
		return err
	}
	alive := make(map[string]bool)
	for _, f := range sessions {
		alive[f.Path] = true
	}
	lives := func(f client.File) bool { return alive[session.PathOf(SessionOf(f.Path))] }
	for dir, files := range dirs {
		if path.Dir(dir) == FlagReports {
			files = slices.DeleteFunc(files, lives)
		} else if slices.ContainsFunc(files, lives) {
			continue
		} else {
			files = files[:(len(files)+2)/3]
		}
		for _, f := range files {
			if err := remove(ctx, st, f.Path); err != nil && !errors.Is(err, errAlive) {
				return err
			}
		}
	}
	return nil
}
