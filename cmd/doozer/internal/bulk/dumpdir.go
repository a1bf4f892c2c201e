package bulk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// dumpDirHelp is the part of dump's help about --dir.
const dumpDirHelp = `With --dir, dump writes the files below a directory as plain files, for
'doozer apply'. The local directory must be new or empty, and only you can read
the files. Dump omits files in a directory .git, because git would obey them.`

// dumpDir is dump --dir.
func (c *command) dumpDir(ctx context.Context, path string, flags *dumpFlags) error {
	dir, err := dirOf(path)
	switch {
	case err != nil:
		return cli.AsUsage(err)
	case flags.follow:
		return cli.Usagef("--dir and --follow can't be combined; to keep a local file up to date, use 'doozer render'")
	}
	return c.WithCalls(ctx, func(ctx context.Context, db *client.Client) error {
		w, err := newDirWriter(flags.dir)
		if err != nil {
			return err
		}
		defer w.root.Close()
		prefix := strings.TrimSuffix(dir, "/") + "/"
		err = c.dump(ctx, db, prefix+"**", flags, func(f client.File) error {
			name := f.Path[len(prefix):]
			if inGit(name) {
				c.Warn(f.Path + " is omitted, because git would obey it")
				return nil
			}
			return w.write(name, f.Value)
		})
		if err == nil {
			return nil
		}
		// Apply would delete the files that an incomplete directory lacks.
		if left := w.discard(); left != nil {
			c.Warn(fmt.Sprintf("%s is incomplete, and can't be removed: %v", flags.dir, left))
		} else if len(w.top) > 0 {
			c.Warn("removed the files written so far")
		}
		return err
	})
}

// dirWriter fills a local directory with files that only their owner can read.
type dirWriter struct {
	root    *os.Root // no name leads out of it
	created bool     // the directory is new
	top     []string // the names that write has put into it
	parent  string   // of the last file
}

// newDirWriter opens an empty directory, and creates it if it is missing.
func newDirWriter(name string) (*dirWriter, error) {
	entries, err := os.ReadDir(name)
	if len(entries) > 0 {
		return nil, cli.Usagef("%s is not empty: name a new or empty directory", name)
	}
	w := &dirWriter{created: errors.Is(err, fs.ErrNotExist)}
	if w.created {
		err = os.MkdirAll(name, 0o700)
	}
	if err != nil {
		return nil, err
	}
	w.root, err = os.OpenRoot(name)
	return w, err
}

// write creates a file. It never replaces one: the file system may ignore the case of names.
func (w *dirWriter) write(name string, value []byte) error {
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%s is not a name within %s", name, w.root.Name())
	}
	top, _, _ := strings.Cut(name, "/")
	if len(w.top) == 0 || w.top[len(w.top)-1] != top {
		w.top = append(w.top, top)
	}
	if parent := filepath.Dir(name); parent != w.parent {
		if err := w.root.MkdirAll(parent, 0o700); err != nil {
			return err
		}
		w.parent = parent
	}
	f, err := w.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(value)
	return errors.Join(err, f.Close())
}

// discard removes what w has created.
func (w *dirWriter) discard() error {
	for _, name := range w.top {
		if err := w.root.RemoveAll(name); err != nil {
			return err
		}
	}
	if w.created {
		return os.Remove(w.root.Name())
	}
	return nil
}
