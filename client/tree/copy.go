package tree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// Copy copies files from one Side to another. It writes only files that differ, and
// only if they have not changed since they were read. It leaves files that exist
// only in to.
//
// It neither copies nor overwrites an etcd key with a lease. In a directory it omits and
// counts those, and for a single file it fails.
func Copy(ctx context.Context, db *client.Client, from, to Side, message string) (Outcome, error) {
	var leased int
	done, err := copyChanges(db, from, to, &leased).run(ctx, db, Operation{"cp", message})
	done.LeasedKeys = leased
	return done, err
}

// CheckLease returns an error if f is an etcd key with a lease, which no write of a file can keep.
// f may be nil.
func CheckLease(f *client.File) error {
	if f == nil || !livestate.IsLeasedKey(f.Path, f.Message, f.Rev) {
		return nil
	}
	return fmt.Errorf("%s is an etcd key with a lease, and would then never expire: wait until it is gone, or write it with 'doozer set'", f.Path)
}

// copyChanges returns the changes of Copy. It counts the omitted etcd keys in leased.
func copyChanges(db *client.Client, from, to Side, leased *int) changeSource {
	return func(ctx context.Context, b *batch) error {
		*leased = 0
		b.dirCond = DirCondition{Dir: to.Path, Rev: to.Rev}
		differences := compare(fileSource{from.base(), from.files(ctx, db)}, fileSource{to.base(), to.changingFiles(ctx, db)})
		if from.Rev < to.Rev && b.singleTxnLimit == 0 {
			// The first batches may push the earlier versions out of the history.
			differences = readAhead(differences, maxReadAhead)
		}
		for d, err := range differences {
			if err != nil {
				return err
			}
			leaseErr := cmp.Or(CheckLease(d.A), CheckLease(d.B))
			switch {
			case d.A == nil:
				b.dirCond = DirCondition{} // the target has other files, which may change
			case leaseErr != nil && d.Name == "":
				return leaseErr
			case leaseErr != nil:
				b.dirCond = DirCondition{}
				*leased++
			default:
				path := to.Path + d.Name
				if err := b.add(ctx, []client.Cond{b.expect(path, d.B)}, client.SetOp(path, d.A.Value)); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// ExistsError reports that Move would have to overwrite the file at Path.
type ExistsError struct{ Path string }

func (e *ExistsError) Error() string {
	return e.Path + " already exists, and mv never overwrites a file"
}

// Move moves the file or directory from.Path to the path in to. It writes each file
// to its new path and deletes the old one in the same transaction, if the file has
// not changed since it was read and its new path is free. It refuses an etcd key with a lease.
func Move(ctx context.Context, db *client.Client, from Side, to, message string) (Outcome, error) {
	done, err := moveChanges(db, from, to).run(ctx, db, Operation{"mv", message})
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok && strings.HasPrefix(mismatch.Path+"/", to+"/") {
		err = &ExistsError{mismatch.Path}
	}
	return done, err
}

// moveChanges returns the changes of Move.
func moveChanges(db *client.Client, from Side, to string) changeSource {
	return func(ctx context.Context, b *batch) error {
		b.dirCond = DirCondition{Dir: from.Path, Rev: from.Rev}
		for f, err := range from.changingFiles(ctx, db) {
			if err := cmp.Or(err, CheckLease(&f)); err != nil {
				return err
			}
			path := to + f.Path[len(from.Path):]
			conds := []client.Cond{b.expect(f.Path, &f), client.Missing(path)}
			if err := b.add(ctx, conds, client.SetOp(path, f.Value), client.DelOp(f.Path)); err != nil {
				return err
			}
		}
		return nil
	}
}

// deletionCost is about what the history needs for a deletion, in bytes, besides the deleted file
// and the path and message of the deletion. docs/reference/store.md has the figures.
const deletionCost = 600

// RemovedFiles describes the files that Remove has found.
type RemovedFiles struct {
	// HistoryBytes is about the bytes that the history needs to keep them.
	HistoryBytes int64
	// HasUnrestorable reports that some can't be restored: see IsUnrestorable.
	HasUnrestorable bool
	// HasRestorable reports that an undo can restore some.
	HasRestorable bool
}

// IsUnrestorable reports whether dir names sessions or locks. Those can't be restored, because a
// restored entry has another token.
func IsUnrestorable(dir string) bool {
	return livestate.Requested(dir+"/**", livestate.Sessions) || livestate.Requested(dir+"/**", livestate.Locks)
}

// Remove deletes all files that exist below dir at one rev. It stops at a file that was written
// since that rev. A new file stops it too if it uses a DirCondition, and otherwise remains.
func Remove(ctx context.Context, db *client.Client, dir, message string) (Outcome, error) {
	rev, err := db.Rev(ctx)
	if err != nil {
		return Outcome{}, err
	}
	var found RemovedFiles
	done, err := removeChanges(db, Side{dir, rev}, message, &found).run(ctx, db, Operation{"del", message})
	done.RemovedFiles = found
	return done, err
}

// removeChanges returns the changes of Remove. It describes the removed files in found.
func removeChanges(db *client.Client, dir Side, message string, found *RemovedFiles) changeSource {
	var opts []client.ReadOption
	mayBeUnrestorable := IsUnrestorable(dir.Path)
	if !mayBeUnrestorable { // only its value shows whether a file is a session or a lock
		opts = append(opts, client.NoValues())
	}
	return func(ctx context.Context, b *batch) error {
		b.dirCond = DirCondition{Dir: dir.Path, Rev: dir.Rev}
		*found = RemovedFiles{}
		for f, err := range walkChanging(ctx, db, dir.Below(), dir.Rev, opts...) {
			if err == nil {
				if mayBeUnrestorable && livestate.KindOf(f.Path, f.Value) != livestate.None {
					found.HasUnrestorable = true
				} else {
					found.HasRestorable = true
				}
				found.HistoryBytes += store.FileSize(f.Path, f.Message, f.Len) + int64(len(f.Path)+len(message)) + deletionCost
				err = b.add(ctx, []client.Cond{b.expect(f.Path, &f)}, client.DelOp(f.Path))
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}
