package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"go.etcd.io/bbolt"
)

// stagePartBytes limits a transaction of a Stage. It only appends and doesn't sync, so
// small transactions cost little, and their memory stays in the processor's cache.
const stagePartBytes = 512 << 10

// Stage is a database being built beside the current one. Only one goroutine may
// use it. It is closed by Install or Abort.
type Stage struct {
	db   *DB
	meta Meta
	b    *bbolt.DB
	file *os.File // of b, which closes it
	p    *partTx  // current transaction, or nil
	kept arena    // memory of p

	last      []byte // key of the last Put
	committed bool
	closed    bool // installed or aborted
	err       error
}

// Stage starts building a database for the state m. If another Stage is open, it
// returns ErrStaging. It overwrites the file of an interrupted Stage.
func (db *DB) Stage(m Meta) (*Stage, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil, ErrClosed
	}
	if db.staging {
		return nil, ErrStaging
	}
	if err := os.Remove(db.stagedPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("checkpoint: remove an old file: %w", err)
	}
	s := &Stage{db: db, meta: m.clone()}
	// Commit syncs the whole file, so the transactions before it need no sync. But
	// bbolt must still sync the file when it grows: on ext4, fdatasync alone may
	// not make the new size durable.
	b, file, err := openBolt(db.stagedPath(), db.o.MapSize, func(o *bbolt.Options) { o.NoSync = true })
	if err != nil {
		_ = os.Remove(db.stagedPath()) // best effort: the next Stage removes it
		return nil, err
	}
	s.b = b
	s.file = file
	if err := initialize(b, Meta{}); err != nil {
		return nil, errors.Join(fmt.Errorf("checkpoint: stage: %w", err), b.Close(), os.Remove(db.stagedPath()))
	}
	db.staging = true
	db.o.step("stage")
	return s, nil
}

// Meta describes the state that the stage will have.
func (s *Stage) Meta() Meta { return s.meta }

// Put adds a record. Keys must be in strictly ascending order. After an error, only
// Abort may follow. k and v may be reused.
func (s *Stage) Put(k, v []byte) error {
	if s.err == nil && (s.committed || s.closed) {
		return ErrClosed
	}
	if s.err == nil {
		s.err = s.put(k, v)
	}
	return s.err
}

func (s *Stage) put(k, v []byte) error {
	if len(k) == 0 || bytes.Compare(s.last, k) >= 0 {
		return fmt.Errorf("checkpoint: stage: key %q is not greater than %q", k, s.last)
	}
	if s.p == nil {
		p, err := newPartTx(s.b, &s.kept)
		if err != nil {
			return fmt.Errorf("checkpoint: stage: %w", err)
		}
		s.p = p
	}
	o := op{key: k, value: v}
	err := o.validate()
	if err == nil {
		err = s.p.apply(o)
	}
	if err != nil {
		return fmt.Errorf("checkpoint: stage: %w", err)
	}
	s.last = append(s.last[:0], k...)
	if s.p.e.bytes >= stagePartBytes {
		return s.flush()
	}
	return nil
}

// flush commits the current transaction.
func (s *Stage) flush() error {
	if s.p == nil {
		return nil
	}
	err := s.p.commit()
	s.p = nil
	if err != nil {
		return fmt.Errorf("checkpoint: stage: %w", err)
	}
	startWriting(s.file, 0, 0) // all of it, so that the syncs have little left to do
	releasePages(s.b)
	s.db.o.step("batch")
	return nil
}

// Commit makes the stage complete and durable. Only Install and Abort may follow.
func (s *Stage) Commit() error {
	if s.err == nil && (s.committed || s.closed) {
		return ErrClosed
	}
	if s.err == nil {
		s.err = s.commit()
	}
	return s.err
}

func (s *Stage) commit() error {
	if err := s.flush(); err != nil {
		return err
	}
	if err := initialize(s.b, s.meta); err != nil {
		return fmt.Errorf("checkpoint: stage: %w", err)
	}
	s.db.o.step("whole")
	if err := s.b.Sync(); err != nil {
		return fmt.Errorf("checkpoint: sync the stage: %w", err)
	}
	s.b.NoSync = false // because it will be the current database
	s.committed = true
	s.db.o.step("synced")
	return nil
}

// Load is like DB.Load for a committed stage, but does not use the Checker of DamageHooks.
func (s *Stage) Load(fn func(k, v []byte) error) error {
	s.db.mu.Lock()
	closed := s.db.closed
	s.db.mu.Unlock()
	if closed || s.closed || !s.committed {
		return ErrClosed
	}
	tx, err := s.b.Begin(false)
	if err != nil {
		return fmt.Errorf("checkpoint: read the stage: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	records, err := s.db.newScanner(new(boltFile), tx)
	if err != nil {
		return err
	}
	records.checker = nil
	return records.each(fn)
}

// Abort removes the stage. After Install or a previous Abort it does nothing.
func (s *Stage) Abort() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if s.p != nil {
		_ = s.p.rollback()
		s.p = nil
	}
	err := s.b.Close()
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.db.staging = false
	if s.db.closed {
		return err // another process may use the name now; Open removes the file
	}
	return errors.Join(err, os.Remove(s.db.stagedPath()))
}

// Install replaces the database with a committed stage, durably. The file of the
// stage stays open under its new name. An open Export continues to read the old
// state. If the rename fails, nothing has changed and the stage can be aborted. If
// the sync of the directory fails, the error is final.
func (db *DB) Install(s *Stage) error {
	if s.db != db || !s.committed || s.closed {
		return errors.New("checkpoint: install needs a committed stage of this database")
	}
	db.write.Lock()
	defer db.write.Unlock()
	db.mu.Lock()
	closed, failed, damage := db.closed, db.failed, db.cur.damage
	db.mu.Unlock()
	switch {
	case closed:
		return ErrClosed
	case failed != nil:
		return fmt.Errorf("checkpoint: disabled by an earlier failure: %w", failed)
	}
	h, err := newBoltFile(s.b, s.file)
	if err == nil && damage != nil {
		err = db.removeRedo() // of a commit that met the damage, if there was one
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(db.stagedPath(), db.path)
	}
	if err != nil {
		return fmt.Errorf("checkpoint: install: %w", err)
	}
	db.o.step("renamed")
	err = wholefile.SyncDir(filepath.Dir(db.path))
	if err != nil {
		err = fmt.Errorf("checkpoint: install: %w", err)
	}

	s.closed = true
	db.mu.Lock()
	old := db.cur
	db.cur = h
	db.meta = s.meta
	db.failed = err
	db.staging = false
	db.mu.Unlock()
	db.o.step("installed")
	_ = db.release(old) // the file has no name any more, so an error does not matter
	return err
}
