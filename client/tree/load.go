package tree

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// OverwritePolicy selects what a Loader does with a file that exists with another value.
type OverwritePolicy int

const (
	// RefuseExisting returns an *OtherValueError.
	RefuseExisting OverwritePolicy = iota
	// KeepExisting leaves the file as it is.
	KeepExisting
	// ReplaceExisting gives the file the new value.
	ReplaceExisting
)

// OtherValueError reports that the file at Path exists with another value.
type OtherValueError struct{ Path string }

func (e *OtherValueError) Error() string { return e.Path + " already exists with another value" }

// maxReads limits the files that are read concurrently. maxTries limits how often a
// transaction is rebuilt because another client has written one of its files.
const (
	maxReads = 32
	maxTries = 16
)

// LookupResult describes what exists at a path.
type LookupResult struct {
	Rev          int64        // of the file, or 0 if it does not exist
	HasSameValue bool         // the file has the expected value
	Err          error        // why the file can't exist: ErrIsDir or ErrBadPath
	File         *client.File // after dropValue; nil if it does not exist
}

// Lookup looks up the paths of files, and compares the existing values with those in
// files.
func Lookup(ctx context.Context, db *client.Client, files []client.File) ([]LookupResult, error) {
	found := make([]LookupResult, len(files))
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
				found[i] = LookupResult{Rev: now.Rev, HasSameValue: bytes.Equal(now.Value, f.Value), File: &now}
				dropValue(&now)
			}
			return nil
		})
	}
	err := g.Wait()
	return found, err
}

// Loader writes the files of a plan. If another client changes one of them meanwhile, it compares
// them again.
type Loader struct {
	db      *client.Client
	policy  OverwritePolicy
	message string

	// Done describes the files that were written.
	Done Outcome
	// Same counts the files to which another client has given the wanted value meanwhile.
	Same int
	// Kept counts the files that keep another value, because of KeepExisting.
	Kept int
}

// NewLoader returns a Loader for db.
func NewLoader(db *client.Client, policy OverwritePolicy, message string) *Loader {
	return &Loader{db: db, policy: policy, message: message}
}

// Write writes the files of p, in one transaction if possible. Otherwise it checks them all first,
// and calls progress after each batch. p must have no deletions.
func (l *Loader) Write(ctx context.Context, p Plan, progress func()) (err error) {
	l.Done, err = p.AtOnce(ctx, l.db, l.message, DirCondition{})
	if errors.Is(err, client.ErrRevMismatch) { // the store has accepted the size
		var files []client.File
		for step := range p.sorted {
			files = append(files, *step.Wanted)
		}
		return l.retry(ctx, files, l.message)
	}
	if !errors.Is(err, ErrNeedsBatches) {
		return err
	}
	op := Operation{"load", l.message}
	if err := changeSource(p.add).check(ctx, l.db, op); err != nil && !errors.Is(err, client.ErrRevMismatch) {
		return err
	}
	send := func(ctx context.Context, t client.Txn) (int64, error) {
		defer progress()
		sent := len(l.Done.Revs)
		if err := l.sendBatch(ctx, t); err != nil || len(l.Done.Revs) == sent {
			return nothingSent, err
		}
		return l.Done.Revs[sent], nil
	}
	_, err = changeSource(p.add).sendBatches(ctx, l.db, &batch{send: send, op: op})
	return err
}

// sendBatch sends t. After a conflict, it sends what remains of it.
func (l *Loader) sendBatch(ctx context.Context, t client.Txn) error {
	if err := l.send(ctx, t); !errors.Is(err, client.ErrRevMismatch) {
		return err
	}
	files := make([]client.File, len(t.Do))
	for i, op := range t.Do {
		files[i] = client.File{Path: op.Path, Value: op.Value}
	}
	return l.retry(ctx, files, t.Message)
}

// send sends t, and counts its files.
func (l *Loader) send(ctx context.Context, t client.Txn) error {
	rev, err := finishTxn(ctx, l.db, t)
	l.Done.FailedFiles = len(t.Do)
	if err == nil {
		l.Done.FailedFiles = 0
		l.Done.Add(len(t.Do), rev)
	}
	return err
}

// retry compares files with the store again, and writes those that differ in one transaction.
func (l *Loader) retry(ctx context.Context, files []client.File, message string) error {
	for range maxTries {
		found, err := Lookup(ctx, l.db, files)
		if err != nil {
			return err
		}
		t, same, kept, err := l.transaction(files, found)
		t.Message = message
		if err == nil && len(t.Do) > 0 {
			err = l.send(ctx, t)
		}
		if !errors.Is(err, client.ErrRevMismatch) {
			l.Same += same
			l.Kept += kept
			return err
		}
	}
	return fmt.Errorf("gave up after %d attempts: other clients keep changing these files", maxTries)
}

// transaction returns a transaction that writes the files that differ, on the
// condition that they are still as found.
func (l *Loader) transaction(files []client.File, found []LookupResult) (t client.Txn, same, kept int, err error) {
	for i, f := range files {
		cond := client.Unchanged(f.Path, found[i].Rev)
		switch {
		case found[i].Err != nil:
			return t, 0, 0, found[i].Err
		case found[i].HasSameValue:
			same++
			continue
		case found[i].Rev == 0:
			cond = client.Missing(f.Path)
		case l.policy == RefuseExisting:
			return t, 0, 0, &OtherValueError{f.Path}
		case l.policy == KeepExisting:
			kept++
			continue
		}
		t.If = append(t.If, cond)
		t.Do = append(t.Do, client.SetOp(f.Path, f.Value))
	}
	return t, same, kept, nil
}
