package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// pathHistory describes the history at and below a path, which forget erases.
type pathHistory struct {
	path    string
	info    *client.Info   // of the current file or directory; nil if there is none
	changes map[string]int // the number in the history, by file
	// thinned means that the history has dropped changes. The log then omits some that remain.
	thinned bool
}

// readPathHistory reads the history at and below path.
func readPathHistory(ctx context.Context, db *client.Client, path string) (*pathHistory, error) {
	ph := &pathHistory{path: path, changes: map[string]int{}}
	switch info, err := db.Stat(ctx, path); {
	case err == nil:
		ph.info = &info
	case !errors.Is(err, client.ErrNotExist) && !errors.Is(err, client.ErrNotDir):
		return nil, err
	}
	thinned := client.Thinned(func(oldest int64) { ph.thinned = ph.thinned || oldest > 0 })
	for ev, err := range fileset.Of(path).Log(ctx, db, client.NoValues(), thinned) {
		if err != nil {
			return nil, err
		}
		if ev.Path != store.ForgetFile { // the store keeps the record of who forgot what
			ph.changes[ev.Path]++
		}
	}
	return ph, nil
}

// known reports whether the path exists or has a past. If not, it is probably misspelled.
func (ph *pathHistory) known() bool { return ph.info != nil || len(ph.changes) > 0 }

// hasOldValue reports whether the history has more of the file at the path than its current value.
func (ph *pathHistory) hasOldValue() bool {
	return ph.changes[ph.path] > 1 || ph.changes[ph.path] == 1 && ph.info == nil
}

// String describes the past as the object of "erase".
func (ph *pathHistory) String() string {
	total := 0
	for _, n := range ph.changes {
		total += n
	}
	text := "the past of " + ph.path + ": "
	if ph.path == "/" {
		text = "the past of the whole store: "
	}
	switch {
	case total == 0:
		return text + "no changes are listed in the history"
	case ph.thinned && total > ph.changes[ph.path]: // the log of a single file omits nothing
		text += "at least "
	}
	return text + cli.Count(total, "change") + " of " + cli.Count(len(ph.changes), "file")
}

// pathHistoryJSON is a line of forget --dry-run.
type pathHistoryJSON struct {
	Path    string `json:"path"`
	Changes int    `json:"changes"`
}

// printPathHistory prints the result of --dry-run.
func (c *command) printPathHistory(ph *pathHistory) error {
	for _, path := range slices.Sorted(maps.Keys(ph.changes)) {
		if err := c.Print(fmt.Sprint(ph.changes[path], " ", path), pathHistoryJSON{path, ph.changes[path]}); err != nil {
			return err
		}
	}
	if err := c.Stdout.Flush(); err != nil {
		return err
	}
	c.Warn("would erase " + ph.String())
	var above []string
	for dir := ph.path; dir != "/"; {
		dir = path.Dir(dir)
		above = append(above, dir)
	}
	if above != nil && len(ph.changes) > 0 {
		c.Warn("revert, diff and find would then reach back only to the last of these changes, also for " + strings.Join(above, " and "))
	}
	return nil
}

// checkKeys returns an error if the user has probably meant an etcd key, whose past would stay.
// It only warns if the path is clearly meant too: it has a past, and was written as a directory
// or is outside of /etcd.
func (c *command) checkKeys(ctx context.Context, db *client.Client, named *pathHistory, asDir bool) error {
	inEtcd := strings.HasPrefix(named.path, etcdfile.KeyDir)
	files := etcdfile.MeantPaths(named.path)
	if !inEtcd && named.path != "/" {
		files = etcdfile.MeantPaths(etcdfile.KeyDir + named.path[1:])
	}
	if !named.known() {
		return missedKey(ctx, db, named.path, files)
	}
	if len(files) == 0 || files[0] == named.path {
		return nil
	}
	key, err := readPathHistory(ctx, db, files[0])
	if err != nil || !key.hasOldValue() {
		return nil // the forget itself reports a lack of rights or of a majority
	}
	text := fmt.Sprintf("the past of the etcd key %s is not in %s; to erase it, run: %s forget %s",
		etcdfile.Key(key.path), named.path, c.Invocation(), cli.ShellQuote(key.path))
	if asDir || !inEtcd {
		c.Warn(text)
		return nil
	}
	return fmt.Errorf("nothing was erased: write %s for only the keys below it; %s", cli.ShellQuote(named.path+"/**"), text)
}

// missedKey returns an error if one of the files of keys, or the directory beside it, is known.
func missedKey(ctx context.Context, db *client.Client, path string, files []string) error {
	for _, file := range files {
		for _, meant := range []string{file, strings.TrimSuffix(file, "=")} {
			if ph, err := readPathHistory(ctx, db, meant); err == nil && ph.known() {
				return cli.Exit(cli.StatusNoFile, fmt.Errorf("%s does not exist and has no past; "+
					"etcd keys have encoded paths: you may want %s", path, cli.ShellQuote(meant)))
			}
		}
	}
	return nil
}
