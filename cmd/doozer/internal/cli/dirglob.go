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
	glob, _ := globOf(ctx, db, arg, client.Local())
	return glob
}

// PastGlobOf is like GlobOf for a verb that reads the history. It also recognizes a deleted
// directory. If the history has a file of that name, arg means that file, so that the verb
// can't overlook its changes.
//
// If the store is unavailable, PastGlobOf returns that error beside the glob.
func PastGlobOf(ctx context.Context, db *client.Client, arg string, local bool) (string, error) {
	var reads []client.ReadOption
	logs := []client.LogOption{client.NoValues(), client.Thinned(func(int64) {})}
	if local {
		reads = append(reads, client.Local())
		logs = append(logs, client.Local())
	}
	hasChanges := func(glob string) bool {
		for _, err := range db.Log(ctx, glob, logs...) {
			return err == nil
		}
		return false
	}
	glob, err := globOf(ctx, db, arg, reads...)
	if client.Unavailable(err) { // Log would wait without a time limit
		return glob, err
	}
	below := arg + "/**"
	if errors.Is(err, client.ErrNotExist) && hasChanges(below) {
		glob = below
	}
	if glob == below && hasChanges(arg) {
		return arg, nil
	}
	return glob, nil
}

// globOf is GlobOf. It also returns the error of looking up arg.
func globOf(ctx context.Context, db *client.Client, arg string, opts ...client.ReadOption) (string, error) {
	if strings.ContainsAny(arg, "*?") {
		return arg, nil
	}
	info, err := db.Stat(ctx, DirPath(arg), opts...)
	switch {
	case err == nil && !info.IsDir, errors.Is(err, client.ErrBadPath):
		return arg, err
	case strings.HasSuffix(arg, "/"):
		return arg + "**", err
	case err == nil:
		return arg + "/**", nil
	}
	return arg, err
}
