package checkpoint

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// Options configure Open. A zero field means its default.
type Options struct {
	// LockTimeout limits the wait for another process that has the database open.
	// The default is 1 s.
	LockTimeout time.Duration
	// MapSize is the address space reserved for the file, on 64-bit systems. The
	// default is 16 GiB. A file that outgrows it must be mapped again, and the
	// Commit that does so waits until no Load or Export is running.
	MapSize int64

	// smallOps is the maximum number of operations of a commit in one transaction.
	// partOps limits each transaction of a larger commit. The defaults are the
	// constants smallCommitOps and maxPartOps.
	smallOps, partOps int
	// step is called by tests after each step that changes the state that a crash
	// would leave.
	step func(name string)
}

func (o Options) withDefaults() Options {
	o.LockTimeout = cmp.Or(o.LockTimeout, time.Second)
	o.MapSize = cmp.Or(o.MapSize, 16<<30)
	o.smallOps = cmp.Or(o.smallOps, smallCommitOps)
	o.partOps = cmp.Or(o.partOps, maxPartOps)
	if o.step == nil {
		o.step = func(string) {}
	}
	return o
}

// DB is an open checkpoint database. Its methods may be called from any goroutine.
type DB struct {
	path string
	o    Options
	lock *os.File // locked from Open to Close

	write sync.Mutex // held by Commit, Install and Close; acquired before fileMu
	// fileMu is locked while a commit changes the file, and read-locked while a reader
	// starts its transaction. It is acquired before mu.
	fileMu sync.RWMutex

	partTime atomic.Int64 // nanoseconds for each transaction of the last commit

	mu      sync.Mutex
	cur     *boltFile   // the file at path; guarded by mu
	meta    Meta        // of cur; guarded by mu
	failed  error       // final error of a commit; guarded by mu
	staging bool        // a Stage exists; guarded by mu
	closed  bool        // guarded by mu
	hooks   DamageHooks // guarded by mu
}

// boltFile is an open bbolt file with a reference count. The DB has a reference to
// the current file, and so has each running Load, Commit and Export. The last
// release closes it.
type boltFile struct {
	b        *bbolt.DB
	file     *os.File // of b, which closes it
	pageSize int64
	refs     int // guarded by DB.mu
	// headSum is the checksum of the file's head after the last commit. Guarded by DB.fileMu.
	headSum uint32
	// damage is the first damage that was found in the file, or nil. Guarded by DB.mu.
	damage error
}

// Open opens the database at path, or creates it. It completes an interrupted large
// commit and removes the file of an interrupted Stage. Errors are ErrInUse,
// ErrNewerFormat, *CorruptError, and those of system calls.
func Open(path string, o Options) (*DB, error) {
	o = o.withDefaults()
	lock, err := lockFile(path+".lock", o.LockTimeout)
	if err != nil {
		return nil, err
	}
	db := &DB{path: path, o: o, lock: lock}
	if err := db.open(); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return db, nil
}

func (db *DB) open() error {
	if err := os.Remove(db.stagedPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("checkpoint: remove an old file: %w", err)
	}
	fi, err := os.Stat(db.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := db.create(); err != nil {
			return fmt.Errorf("checkpoint: create %s: %w", db.path, err)
		}
	case err != nil:
		return fmt.Errorf("checkpoint: %w", err)
	case fi.Size() < 2*pageSize:
		// bbolt would initialize an empty file, but this package never creates one.
		return &CorruptError{Path: db.path, Reason: fmt.Sprintf("file has only %d bytes", fi.Size())}
	}
	b, file, err := openBolt(db.path, db.o.MapSize, nil)
	if err != nil {
		return err
	}
	if err := db.completeRedo(b); err != nil {
		return errors.Join(err, b.Close())
	}
	if db.meta, err = readMeta(b, db.path); err != nil {
		if errors.Is(err, errUnfinished) {
			err = &CorruptError{Path: db.path, Reason: "it holds a part of a commit, but the file with the rest is missing: " + db.redoPath()}
		}
		return errors.Join(err, b.Close())
	}
	if db.cur, err = newBoltFile(b, file); err != nil {
		return errors.Join(err, b.Close())
	}
	return nil
}

// create creates an empty database under a temporary name and renames it, so that a
// file at path is always complete.
func (db *DB) create() error {
	b, _, err := openBolt(db.stagedPath(), 0, nil)
	if err != nil {
		return err
	}
	db.o.step("create")
	if err := errors.Join(initialize(b, Meta{}), b.Close()); err != nil {
		return err
	}
	db.o.step("created")
	if err := os.Rename(db.stagedPath(), db.path); err != nil {
		return err
	}
	return wholefile.SyncDir(filepath.Dir(db.path))
}

func (db *DB) stagedPath() string { return db.path + ".staged" }

// acquire returns the current file with a new reference.
func (db *DB) acquire() (*boltFile, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil, ErrClosed
	}
	db.cur.refs++
	return db.cur, nil
}

// release drops a reference, and closes the file if it was the last one.
func (db *DB) release(h *boltFile) error {
	db.mu.Lock()
	h.refs--
	last := h.refs == 0
	db.mu.Unlock()
	if !last {
		return nil
	}
	return h.b.Close()
}

// Meta returns the meta of the last commit or installation. The caller must not
// change its ConfState.
func (db *DB) Meta() Meta {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.meta
}

// Size returns the size of the file in bytes, or 0 if it is unknown.
func (db *DB) Size() int64 {
	fi, err := os.Stat(db.path)
	if err != nil {
		return 0
	}
	return fi.Size()
}

// Load calls fn for all records in the order of their keys. It reads the state that
// was committed when it started. k and v are valid only until fn returns. Errors
// are those of fn, *CorruptError and ErrClosed.
func (db *DB) Load(fn func(k, v []byte) error) error {
	h, err := db.acquire()
	if err != nil {
		return err
	}
	tx, err := db.beginRead(h)
	if err == nil {
		stop := db.prefetch(tx.Size())
		err = db.load(h, tx, fn)
		stop()
	}
	return errors.Join(err, db.release(h))
}

// prefetch reads the first size bytes of the file sequentially, until stop is
// called. Load reads pages in the order of the records. In an old file, that order is random, so
// its window alone would need many small reads after a restart of the machine.
func (db *DB) prefetch(size int64) (stop func()) {
	f, err := os.Open(db.path)
	if err != nil {
		return func() {} // Load works without it
	}
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		readAhead(f, size, done)
	}()
	return func() {
		close(done)
		<-stopped
		_ = f.Close() // opened only for reading
	}
}

// beginRead starts a read transaction. It waits for a commit that is changing the file.
func (db *DB) beginRead(h *boltFile) (*bbolt.Tx, error) {
	db.fileMu.RLock()
	defer db.fileMu.RUnlock()
	if err := db.checkHead(h); err != nil {
		return nil, db.reportDamage(h, err)
	}
	tx, err := h.b.Begin(false)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: read %s: %w", db.path, err)
	}
	return tx, nil
}

// load reads all records and closes tx.
func (db *DB) load(h *boltFile, tx *bbolt.Tx, fn func(k, v []byte) error) error {
	defer func() { _ = tx.Rollback() }()
	s, err := db.newScanner(h, tx)
	if err != nil {
		return err
	}
	return s.each(fn)
}

// Close closes the database. It waits for a running Commit or Install. An open
// Export keeps the file open, so other processes get ErrInUse until it is closed. A
// second Close does nothing.
func (db *DB) Close() error {
	db.write.Lock()
	defer db.write.Unlock()
	db.mu.Lock()
	if db.closed {
		db.mu.Unlock()
		return nil
	}
	db.closed = true
	h := db.cur
	db.mu.Unlock()
	return errors.Join(db.release(h), db.lock.Close())
}
