package render

import (
	"context"
	"iter"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// fileReader reads single files at one rev. If a template reads many paths that differ in only one
// name, such as /sites/a/host and /sites/b/host, it lists /sites/*/host instead. Each request for
// a single file pays for a part of that list, so a few paths in a huge directory remain cheap.
type fileReader struct {
	ctx context.Context
	db  *client.Client
	rev int64

	files map[string]cachedFile   // by path
	lists map[string]*globListing // by glob
}

// cachedFile is a file that a reader has read.
type cachedFile struct {
	value string
	glob  string // of the list that has it, or ""
}

// globListing is the progress of a reader in the files that match a glob.
type globListing struct {
	gets   int // single reads of such files
	credit int // in files
	next   func() (client.File, error, bool)
	stop   func()
}

func newFileReader(ctx context.Context, db *client.Client, rev int64) *fileReader {
	return &fileReader{ctx: ctx, db: db, rev: rev, files: map[string]cachedFile{}, lists: map[string]*globListing{}}
}

// get is like Client.Get. It asks the store for a path that no list has, because a list also
// omits directories and the files that the caller may not read.
func (r *fileReader) get(path string) (string, error) {
	if f, ok := r.files[path]; ok {
		return f.value, nil
	}
	f, err := r.db.Get(r.ctx, path, client.AtRev(r.rev))
	if err != nil {
		return "", err
	}
	r.files[path] = cachedFile{value: string(f.Value)}
	names := strings.Split(path, "/")
	for i := 1; i < len(names); i++ {
		name := names[i]
		names[i] = "*"
		if err := r.readAhead(strings.Join(names, "/")); err != nil {
			return "", err
		}
		names[i] = name
	}
	return string(f.Value), nil
}

// readAhead counts a single read of a file that matches glob, and continues the list of glob.
func (r *fileReader) readAhead(glob string) error {
	l := r.lists[glob]
	if l == nil {
		l = &globListing{}
		r.lists[glob] = l
	}
	l.gets++
	l.credit += filesPerGet
	if l.gets < minGets {
		return nil
	}
	if l.next == nil {
		l.next, l.stop = iter.Pull2(r.db.Walk(r.ctx, glob, client.AtRev(r.rev)))
	}
	for l.credit > 0 {
		f, err, ok := l.next()
		if cli.IsUnreachable(err) {
			return err
		}
		if !ok || err != nil { // the caller may have only the right to read single files
			return nil
		}
		r.files[f.Path] = cachedFile{string(f.Value), glob}
		l.credit -= 1 + len(f.Value)/bytesPerFile
	}
	return nil
}

// close ends the lists. r.files remains valid.
func (r *fileReader) close() {
	for _, l := range r.lists {
		if l.stop != nil {
			l.stop()
		}
	}
}
