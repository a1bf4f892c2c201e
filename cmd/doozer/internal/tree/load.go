package tree

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// Existing selects what a Loader does with a file that exists with another value.
type Existing int

const (
	// Refuse returns an *OtherError.
	Refuse Existing = iota
	// Keep leaves the file as it is.
	Keep
	// Replace gives the file the new value.
	Replace
)

// OtherError reports that the file at Path exists with another value.
type OtherError struct{ Path string }

func (e *OtherError) Error() string { return e.Path + " already exists with another value" }

// maxReads limits the files that are read concurrently. maxTries limits how often a
// transaction is rebuilt because another client has written one of its files.
const (
	maxReads = 32
	maxTries = 16
)

// Present describes what exists at a path.
type Present struct {
	Rev  int64        // of the file, or 0 if it does not exist
	Same bool         // the file has the expected value
	Err  error        // why the file can't exist: ErrIsDir or ErrBadPath
	File *client.File // after dropValue; nil if it does not exist
}

// Lookup looks up the paths of files, and compares the existing values with those in
// files.
func Lookup(ctx context.Context, db *client.Client, files []client.File) ([]Present, error) {
	found := make([]Present, len(files))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxReads)
	for i, f := range files {
		g.Go(func() error {
			now, err := db.Get(ctx, f.Path)
			switch {
			case errors.Is(err, client.ErrNotExist):
			case errors.Is(err, client.ErrIsDir), errors.Is(err, client.ErrBadPath):
				found[i].Err = err
			case err != nil:
				return err
			default:
				found[i] = Present{Rev: now.Rev, Same: bytes.Equal(now.Value, f.Value), File: &now}
				dropValue(&now)
			}
			return nil
		})
	}
	err := g.Wait()
	return found, err
}

// Loader writes files in transactions of limited size. It writes only files that
// differ, so a second run continues where the first one failed.
type Loader struct {
	db       *client.Client
	existing Existing
	message  string

	files []client.File // pending, for the next transaction
	bytes int           // total size of their values

	// Done counts the written files. Same counts files that already had the value,
	// and Kept files that kept another value.
	Done       Done
	Same, Kept int
}

// NewLoader returns a Loader for db.
func NewLoader(db *client.Client, existing Existing, message string) *Loader {
	return &Loader{db: db, existing: existing, message: message}
}

// AtOnce writes the files of p in one transaction, or returns ErrNeedsBatches. It must be
// called before Add, and p must have no deletions.
func (l *Loader) AtOnce(ctx context.Context, p Plan) error {
	done, err := p.AtOnce(ctx, l.db, l.message, Guard{})
	if errors.Is(err, ErrNeedsBatches) {
		return err
	}
	if !errors.Is(err, client.ErrRevMismatch) {
		l.Done = done
		return err
	}
	// The store has accepted the size, so Flush can compare all files again.
	for _, d := range p.Sorted() {
		l.files = append(l.files, *d.A)
	}
	return l.Flush(ctx)
}

// Add adds a file. Only its path and value are used.
func (l *Loader) Add(ctx context.Context, f client.File) error {
	if len(l.files) == maxChanges || l.bytes+len(f.Value) > maxBytes {
		if err := l.Flush(ctx); err != nil {
			return err
		}
	}
	l.files = append(l.files, f)
	l.bytes += len(f.Value)
	return nil
}

// Flush writes the pending files. If another client changes one of them at the same
// time, Flush reads them again and retries.
func (l *Loader) Flush(ctx context.Context) error {
	if len(l.files) == 0 {
		return nil
	}
	for range maxTries {
		found, err := Lookup(ctx, l.db, l.files)
		if err != nil {
			return err
		}
		t, same, kept, err := l.transaction(found)
		if err != nil {
			return err
		}
		var rev int64
		if len(t.Do) > 0 {
			rev, err = finishTxn(ctx, l.db, t)
		}
		if errors.Is(err, client.ErrRevMismatch) {
			continue
		}
		if err != nil {
			return err
		}
		if rev != 0 {
			l.Done.Add(len(t.Do), rev)
		}
		l.Same, l.Kept = l.Same+same, l.Kept+kept
		l.files, l.bytes = l.files[:0], 0
		return nil
	}
	return fmt.Errorf("gave up after %d attempts: other clients keep changing these files", maxTries)
}

// transaction returns a transaction that writes the files that differ, on the
// condition that they are still as found.
func (l *Loader) transaction(found []Present) (t client.Txn, same, kept int, err error) {
	t.Message = l.message
	for i, f := range l.files {
		cond := client.Unchanged(f.Path, found[i].Rev)
		switch {
		case found[i].Err != nil:
			return t, 0, 0, found[i].Err
		case found[i].Same:
			same++
			continue
		case found[i].Rev == 0:
			cond = client.Missing(f.Path)
		case l.existing == Refuse:
			return t, 0, 0, &OtherError{f.Path}
		case l.existing == Keep:
			kept++
			continue
		}
		t.If = append(t.If, cond)
		t.Do = append(t.Do, client.SetOp(f.Path, f.Value))
	}
	return t, same, kept, nil
}
