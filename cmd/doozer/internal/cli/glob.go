package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// CheckGlob returns an error if glob is the name of a directory, because it then
// matches no file. It ignores errors of the store: the verb's own calls report them.
func CheckGlob(ctx context.Context, db *client.Client, glob string, opts ...client.ReadOption) error {
	if strings.ContainsAny(glob, "*?") {
		return nil
	}
	// Unlike Stat, Get needs no rights besides those for the glob.
	if _, err := db.Get(ctx, glob, opts...); errors.Is(err, client.ErrIsDir) {
		return fmt.Errorf("this is a directory; %s", useGlob(glob))
	}
	return nil
}

// useGlob returns the advice for a directory in the place of a glob.
func useGlob(dir string) string {
	return fmt.Sprintf("to match the files below it, use '%s/**'", strings.TrimRight(dir, "/"))
}
