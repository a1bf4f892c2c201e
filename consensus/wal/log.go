package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Options configure a Log. A zero field means its default, if it has one.
type Options struct {
	Dir         string   // created if it does not exist; the caller ensures that only one Log uses it
	BootstrapID [16]byte // of the cluster; Open returns ErrForeign if the log has another one
	Node        uint64   // raft id; Open returns ErrForeign if the log has another one
	SegmentSize int64    // bytes of a segment, including its header; 0 means DefaultSegmentSize
	CacheBytes  int64    // limit of the cache of the newest entries; 0 means DefaultCacheBytes
	FS          FS       // nil means the operating system's file system
	// Foreground disables the background goroutine: each segment is prepared by the
	// call that needs it. File operations then have a deterministic order and
	// content, for simulations.
	Foreground bool
	// OnSync, if set, is called after each fdatasync of batches with its duration
	// and the number of bytes it covered. The log is locked for writing during the
	// call.
	OnSync func(d time.Duration, bytes int)
	// NewestSegment is the sequence number of a segment that the log is known to have had.
	// If the log ends before it, that is damage. Zero means that none is known.
	NewestSegment uint64
	// OnSegment, if set, is called with the sequence number of a new segment, when
	// the segment is durable and still empty. It saves the number outside the log,
	// for NewestSegment. An error is final. Open does not call it; see Log.NewestSegment.
	OnSegment func(seq uint64) error
	// Checkpoint, if set, lets Open repair damage in entries that a checkpoint
	// covers. Open calls it only if it finds damage. It returns the last entry of the
	// checkpoint, or an error unless the checkpoint is durable and intact.
	Checkpoint func() (Position, error)
}

func (o Options) withDefaults() (Options, error) {
	o.SegmentSize = roundUp(cmp.Or(o.SegmentSize, DefaultSegmentSize))
	o.CacheBytes = cmp.Or(o.CacheBytes, DefaultCacheBytes)
	if o.FS == nil {
		o.FS = osFS{}
	}
	if o.Dir == "" {
		return o, errors.New("wal: Options.Dir is empty")
	}
	if o.SegmentSize < minSegmentSize || o.SegmentSize > maxSegmentSize {
		return o, fmt.Errorf("wal: segment size %d is not between %d and %d", o.SegmentSize, minSegmentSize, maxSegmentSize)
	}
	if o.CacheBytes < 0 {
		return o, fmt.Errorf("wal: cache size %d is negative", o.CacheBytes)
	}
	return o, nil
}

// Log is a Raft log on disk. Its methods may be called from any goroutine.
//
// It has three locks, which are acquired in this order: rmu, wmu, mu. No file
// operation runs under mu.
type Log struct {
	o Options

	rmu sync.Mutex // held while segments are removed, and by Close

	wmu       sync.Mutex        // held by a writer during write and fdatasync; protects the fields below
	buf       []byte            // encoding buffer
	zeros     []byte            // buffer of zeroAhead
	written   uint64            // sequence number of the last batch
	durable   uint64            // sequence number of the last synced batch
	unsynced  int               // bytes of batches above durable
	metaDirty bool              // HardState or base changed only in memory; the next batch stores them
	sealed    bool              // the last batch has no entries, and confirms all others as durable
	next      chan preparedFile // delivers the segment being prepared; nil if not in progress

	size     atomic.Int64  // bytes of headers and batches, for Size
	torn     *TornTail     // set by Open, never changed
	repaired *CorruptError // set by Open, never changed

	mu       sync.RWMutex // protects the fields below; writers also hold wmu or rmu
	index    entryIndex
	cache    entryCache
	segments []*segment // by seq, consecutive; the last is active
	active   *segment   // writers also hold wmu, so wmu is enough to read it
	err      error      // first failure, or ErrClosed; every later change returns it
}

// HardState returns the last appended HardState, or nil before the first. Its
// Commit is at least FirstIndex-1.
func (l *Log) HardState() *raftpb.HardState {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.index.hs.proto()
}

// TornTail describes the remains of an interrupted write that Open cleared.
type TornTail struct {
	Segment       string // file name, without its directory
	Offset, Bytes int64  // from the end of the last complete batch to the end of the last nonzero sector
}

// TornTail returns what Open cleared, or nil if there was nothing to clear. An
// interrupted write of which no byte reached the disk leaves no trace.
func (l *Log) TornTail() *TornTail { return l.torn }

// Repaired returns the first damage that Open found and repaired, or nil.
func (l *Log) Repaired() *CorruptError { return l.repaired }

// NewestSegment returns the sequence number of the newest segment.
func (l *Log) NewestSegment() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.active.seq
}

// Size returns the number of bytes that Open would replay. It excludes allocated
// space that was not written yet, and never waits for the disk.
func (l *Log) Size() int64 { return l.size.Load() }

// Close makes everything appended durable, waits for the preparation of the next
// segment and closes the files. A second call does nothing.
func (l *Log) Close() error {
	l.rmu.Lock()
	defer l.rmu.Unlock()
	l.wmu.Lock()
	defer l.wmu.Unlock()
	err := l.failure()
	if errors.Is(err, ErrClosed) {
		return nil
	}
	if err == nil {
		err = l.flush()
	}
	l.mu.Lock()
	l.err = ErrClosed
	l.mu.Unlock()
	return errors.Join(err, l.closeFiles())
}

// closeFiles closes all files, after the background goroutine has stopped. The
// caller holds wmu.
func (l *Log) closeFiles() error {
	errs := []error{l.dropPrepared()}
	for _, s := range l.segments {
		errs = append(errs, s.file.Close())
	}
	return errors.Join(errs...)
}

// dropPrepared waits for the background goroutine, and removes the file that it has
// prepared. It returns the error of closing the file. The caller holds wmu.
func (l *Log) dropPrepared() (err error) {
	if l.next == nil {
		return nil
	}
	if p := <-l.next; p.err == nil {
		err = p.file.Close()
		_ = l.o.FS.Remove(filepath.Join(l.o.Dir, p.name)) // best effort: Open removes leftovers
	}
	l.next = nil
	return err
}

// failure returns the error after which the log accepts no changes, or nil.
func (l *Log) failure() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.err
}

// fail makes the log reject all further changes, and returns the first failure.
// After a failed write or sync the content of the disk is unknown, and a retry
// proves nothing.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	return l.err
}

// Errors of Open.
var (
	// ErrForeign means that the directory has the log of another node or cluster.
	ErrForeign = errors.New("wal: the log belongs to another node or cluster")
	// ErrNewerFormat means that a newer version of this package wrote a segment.
	ErrNewerFormat = errors.New("wal: the log was written by a newer version")
)

// Errors of Append, Compact and Reset. The call wrote nothing, and the log remains
// usable.
var (
	// ErrGap means that the entries don't continue the log or are not consecutive.
	ErrGap = errors.New("wal: entries are not consecutive")
	// ErrCommitted means that an entry would replace a committed one of another
	// term.
	ErrCommitted = errors.New("wal: cannot replace a committed entry")
	// ErrNotInLog means that a commit or compaction index is not in the log.
	ErrNotInLog = errors.New("wal: index is beyond the last entry")
	// ErrTooLarge means that the entries exceed MaxBatch.
	ErrTooLarge = errors.New("wal: batch is too large")
)

// ErrClosed is returned by Append, Compact, Reset and Entries after Close.
var ErrClosed = errors.New("wal: log is closed")

// CorruptError reports damage other than the torn tail of an interrupted write.
// Durable entries may be lost, so Open or Entries fails instead of returning wrong
// data.
type CorruptError struct {
	Segment string // file name, without its directory
	Offset  int64  // byte in the file where reading failed
	Reason  string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("wal: segment %s is damaged at offset %d: %s", e.Segment, e.Offset, e.Reason)
}

// CheckFiles returns an error that wraps fs.ErrNotExist if the name of a segment no
// longer exists. An open file can still be written and synced after someone deleted
// it, so Append doesn't notice that its batches will be lost.
func (l *Log) CheckFiles() error {
	l.rmu.Lock() // the log removes no segment meanwhile
	defer l.rmu.Unlock()
	l.mu.RLock()
	segments := slices.Clone(l.segments)
	l.mu.RUnlock()
	names, err := l.o.FS.ReadDir(l.o.Dir)
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	for _, s := range segments {
		if !slices.Contains(names, s.name) {
			return fmt.Errorf("wal: %w", &fs.PathError{Op: "find", Path: filepath.Join(l.o.Dir, s.name), Err: fs.ErrNotExist})
		}
	}
	return nil
}
