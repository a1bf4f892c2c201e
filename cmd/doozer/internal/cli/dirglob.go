package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// GlobOf returns the glob of the files below arg if that is a directory, or ends with a slash
// and is no file. Otherwise it returns arg. It ignores errors of the store: the verb's own calls
// report them.
func GlobOf(ctx context.Context, db *client.Client, arg string) string {
	glob, _ := globOf(ctx, db, arg)
	return glob
}

// PastGlobOf is like GlobOf, but also recognizes a deleted directory, unless the history also has
// a file of that name.
func PastGlobOf(ctx context.Context, db *client.Client, arg string, local bool) string {
	logs := []client.LogOption{client.NoValues(), client.Thinned(func(int64) {})}
	if local {
		logs = append(logs, client.Local())
	}
	hasChanges := func(glob string) bool {
		for _, err := range db.Log(ctx, glob, logs...) {
			return err == nil
		}
		return false
	}
	glob, missing := globOf(ctx, db, arg)
	if missing && hasChanges(arg+"/**") && !hasChanges(arg) {
		return arg + "/**"
	}
	return glob
}

// globOf is GlobOf. It also reports whether arg is a path at which nothing exists.
func globOf(ctx context.Context, db *client.Client, arg string) (glob string, missing bool) {
	if strings.ContainsAny(arg, "*?") {
		return arg, false
	}
	info, err := db.Stat(ctx, DirPath(arg), client.Local()) // without a majority, the verb must get the error
	switch {
	case err == nil && !info.IsDir:
		return arg, false
	case strings.HasSuffix(arg, "/"):
		return arg + "**", false
	case err == nil:
		return arg + "/**", false
	}
	return arg, errors.Is(err, client.ErrNotExist)
}
