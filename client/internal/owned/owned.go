// Package owned provides files that exist as long as the session that created them.
// Packages such as registry and barrier are built on them.
//
// The name of such a file is <session>-<n>, so a list of names shows which session
// owns each file. The session deletes its files when it is closed or lost. If the
// program crashes, the Reaper of another program waits until the session has expired
// and then deletes them. If no program runs a Reaper, any other session that owns
// files deletes them with DeleteOrphans.
package owned

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/random"
)

// CheckName rejects names that can't be a single element of a path. The error
// matches lockqueue.ErrBadName.
func CheckName(name string) error {
	switch {
	case strings.Contains(name, "/"):
		return fmt.Errorf("%w: %q has a slash", lockqueue.ErrBadName, name)
	case !lockqueue.ValidName(name):
		return fmt.Errorf("%w: %q is empty, has only dots, or has one of *?[]{}\\", lockqueue.ErrBadName, name)
	}
	return nil
}

// CheckLockName is CheckName for names that also become part of a lock's name.
func CheckLockName(name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if !lockqueue.ValidName("x/" + name) {
		return fmt.Errorf("%w: %q is reserved for files of locks", lockqueue.ErrBadName, name)
	}
	return nil
}

// File is a file that one generation of a session owns.
type File struct {
	Path string
	Rev  int64

	st  session.Store
	gen *liveness.Generation
}

// Create creates a file in dir, which is a directory in Services, Barriers or FlagReports.
// After the end of the session, the store rejects delayed requests to create the
// file, so the file can't outlive its session for long.
func Create(ctx context.Context, s *session.Session, dir string, value []byte) (*File, error) {
	for {
		f, err := TryCreate(ctx, s, dir, value)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, session.ErrLost) {
			return nil, err
		}
	}
}

// TryCreate is like Create, but does not try again if the session is lost in the
// meantime. The error then matches session.ErrLost, and the returned File has only
// a path. A file may have existed at this path.
func TryCreate(ctx context.Context, owner *session.Session, dir string, value []byte) (*File, error) {
	s := (*liveness.Session)(owner)
	s.AfterSweep("owned files", DeleteOrphans)
	if path.Dir(dir) == FlagReports {
		// It has no Reaper, and the caller's rights may end with it.
		s.AfterSweep(dir, func(ctx context.Context, st liveness.Store) error { return deleteOrphans(ctx, st, dir+"/*") })
	}
	gen, err := s.Generation(ctx)
	if err != nil {
		return nil, err
	}
	f := &File{Path: dir + "/" + gen.ID() + "-" + random.Hex(4), st: s.Store(), gen: gen}
	return f, f.create(ctx, value)
}

func (f *File) create(ctx context.Context, value []byte) error {
	sessionRev := f.gen.Rev()
	if err := f.gen.AwaitDiscardCapacity(ctx); err != nil {
		return err
	}
	f.gen.Attach(f.Path)
	for {
		rev, err := f.st.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged(f.gen.Path(), sessionRev), client.Missing(f.Path)},
			Do: []client.Op{client.SetOp(f.Path, value)},
		})
		switch mismatch, isMismatch := errors.AsType[*client.RevMismatchError](err); {
		case err == nil:
			f.Rev = rev
			return nil
		case isMismatch && mismatch.Path == f.gen.Path() && mismatch.Rev != 0:
			sessionRev = mismatch.Rev // a heartbeat came in between
			continue
		case isMismatch && mismatch.Path == f.gen.Path():
			f.gen.RequestHeartbeat()
			select {
			case <-f.gen.Dead():
				return session.ErrLost
			case <-ctx.Done():
				return ctx.Err()
			}
		case errors.Is(err, client.ErrUnknownOutcome):
			return f.resolve(ctx, err)
		}
		f.gen.Detach(f.Path)
		return err
	}
}

// resolve determines whether a request without a response has created the file. If
// ctx is done first, the session continues in the background and deletes the file.
func (f *File) resolve(ctx context.Context, unknown error) error {
	err := f.gen.Fence(ctx)
	if err == nil { // a request that is still in transit will be rejected
		var there client.File
		there, err = f.st.Get(ctx, f.Path)
		if err == nil {
			f.Rev = there.Rev
			return nil
		}
	}
	if errors.Is(err, client.ErrNotExist) {
		f.gen.Detach(f.Path)
		return unknown
	}
	if !errors.Is(err, session.ErrLost) {
		f.gen.Discard(f.Path, 0)
	}
	return err
}

// Lost returns a channel that is closed at the end of the file's session.
func (f *File) Lost() <-chan struct{} { return f.gen.Dead() }

// Generation returns the generation of the session that owns the file.
func (f *File) Generation() *liveness.Generation { return f.gen }

// Set replaces the file's value. Only the owner writes the file, so an unexpected
// rev comes from an earlier Set that got no response. The error matches
// session.ErrLost if the file no longer exists.
func (f *File) Set(ctx context.Context, value []byte) error {
	for {
		rev, err := f.st.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged(f.Path, f.Rev)},
			Do: []client.Op{client.SetOp(f.Path, value)},
		})
		if err == nil {
			f.Rev = rev
			return nil
		}
		mismatch, ok := errors.AsType[*client.RevMismatchError](err)
		if !ok {
			return err
		}
		if mismatch.Rev == 0 {
			return session.ErrLost
		}
		f.Rev = mismatch.Rev
	}
}

// Delete deletes the file. If the store is unavailable, Delete returns an error and
// the session retries in the background. It is not an error if the file is already
// gone.
func (f *File) Delete(ctx context.Context) error {
	_, err := f.st.Txn(ctx, recipe.Delete(f.Path, f.Rev))
	if err == nil || errors.Is(err, client.ErrRevMismatch) {
		f.gen.Detach(f.Path)
		return nil
	}
	f.gen.Discard(f.Path, f.Rev)
	return fmt.Errorf("delete (retrying in the background): %w", err)
}

// Discard deletes the file in the background. rev is its current rev.
func (f *File) Discard(rev int64) { f.gen.Discard(f.Path, rev) }

// SessionOf returns the session in a file's name. It returns "" for a file that was
// created by hand, which is never deleted.
func SessionOf(path string) string { return livestate.SessionOf(path) }

// AwaitEnd waits for the end of a file's session and then deletes the file. It
// fails only with the error of ctx.
func AwaitEnd(ctx context.Context, st session.Store, path string) error {
	for {
		if err := session.AwaitDeath(ctx, st, SessionOf(path)); err != nil {
			return err
		}
		if gone, err := removeDead(ctx, st, path); gone || err != nil {
			return err
		}
	}
}

// Challenge waits until the owner of a file sends a heartbeat. If the owner's session
// expires first, Challenge deletes the file.
func Challenge(ctx context.Context, st session.Store, path string) error {
	dead, err := liveness.Challenge(ctx, st, SessionOf(path))
	if dead && err == nil {
		_, err = removeDead(ctx, st, path)
	}
	return err
}

// removeDead calls remove and retries while the store is unavailable. gone is false
// if the session exists again because the store was restored from a backup.
func removeDead(ctx context.Context, st session.Store, path string) (gone bool, err error) {
	err = recipe.Retry(ctx, func() error { return remove(ctx, st, path) })
	if err != nil && ctx.Err() != nil {
		return false, ctx.Err()
	}
	return !errors.Is(err, errAlive), nil
}

// errAlive means that a session still exists.
var errAlive = errors.New("the session is still alive")

// remove deletes the file of a session that no longer exists. It accepts any rev of
// the file, because revs change when the store is restored from a backup. It is not
// an error if the file does not exist.
func remove(ctx context.Context, st session.Store, path string) error {
	alive := session.PathOf(SessionOf(path))
	_, err := st.Txn(ctx, client.Txn{
		If:      []client.Cond{client.Missing(alive), client.Exists(path)},
		Do:      []client.Op{client.DelOp(path)},
		Message: "its session has ended",
	})
	mismatch, ok := errors.AsType[*client.RevMismatchError](err)
	switch {
	case ok && mismatch.Path == alive:
		return errAlive
	case ok:
		return nil
	}
	return err
}

// The directories of owned files, such as /service/<name>/<session>-<n>.
const (
	Services    = "/service"
	Barriers    = "/barrier"
	FlagReports = "/flag-seen"
)

// DeleteOrphans deletes files in directories where no file has a live session.
// Reapers take care of other directories. It deletes only a third of the files in a
// directory, because a network problem may expire many sessions at once; the next
// sweeps delete the rest. Files below FlagReports have no reapers, and each describes only
// its own session, so all orphans there are deleted at once.
//
// It skips each of Services, Barriers and FlagReports unless the caller may read all of it.
func DeleteOrphans(ctx context.Context, st liveness.Store) error {
	return deleteOrphans(ctx, st, livestate.OwnedSweeps()...)
}

// deleteOrphans is like DeleteOrphans, for the files that match the globs.
func deleteOrphans(ctx context.Context, st session.Store, globs ...string) error {
	dirs := make(map[string][]client.File)
	for _, glob := range globs {
		files, err := recipe.List(ctx, st, glob)
		if err != nil && !errors.Is(err, client.ErrDenied) {
			return err
		}
		for _, f := range files {
			if livestate.OwnerOf(f.Path, f.Value) != "" {
				dirs[path.Dir(f.Path)] = append(dirs[path.Dir(f.Path)], f)
			}
		}
	}
	// Read the sessions after the files: a session that is missing now will never
	// exist again.
	sessions, err := recipe.List(ctx, st, liveness.Dir+"/*", client.NoValues())
	if err != nil {
		return err
	}
	alive := make(map[string]bool)
	for _, f := range sessions {
		alive[f.Path] = true
	}
	isAlive := func(f client.File) bool { return alive[session.PathOf(SessionOf(f.Path))] }
	for dir, files := range dirs {
		if path.Dir(dir) == FlagReports {
			files = slices.DeleteFunc(files, isAlive)
		} else if slices.ContainsFunc(files, isAlive) {
			continue
		} else {
			files = files[:(len(files)+2)/3]
		}
		for _, f := range files {
			if err := remove(ctx, st, f.Path); recipe.StopsSweep(err) || ctx.Err() != nil {
				return err
			}
		}
	}
	return nil
}
