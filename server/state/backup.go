package state

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/sys/memory"
	"github.com/doozer-store/doozer/internal/sys/spool"
	"github.com/doozer-store/doozer/store"
)

// A backup is made in three steps, while Apply keeps running:
//
//  1. It lists the versions of the store in an image, a thousand at a time.
//  2. It measures the image, because the header of a backup has its size.
//  3. It writes the image to a spool on the disk, at full speed. The reader follows.
//
// The image retains the versions that writes remove from the store, until they are written. If the
// disk has no room for a spool, step 3 has the speed of the reader. In both cases, the backup
// is aborted before it retains too much: see limitBackups.

const (
	// retainedShare is the fraction of the node's memory that backups may always retain together.
	retainedShare = 16
	// assumedMemory replaces an unknown size of the memory.
	assumedMemory = 1 << 30
)

// ErrImageDropped aborts a Backup if the node needs its memory. A new one may succeed.
var ErrImageDropped = errors.New("the store has changed too much, and the node needs the memory of this backup")

// BackupConfig configures a Backup.
type BackupConfig struct {
	// Omit, if not nil, reports the files that the backup omits, with their history.
	Omit func(path string) bool
	// Memory is the node's memory in bytes, or 0 if it is unknown.
	Memory int64
	// Spools provides the spool. May be nil.
	Spools *spool.Dir
}

// Backup is a stream of one state, like that of OpenSnapshot after a checkpoint. In its Meta,
// only the index is current.
type Backup struct {
	// Size is the length of the stream in bytes.
	Size int64
	// Summary describes the state.
	Summary store.Summary

	m      *Machine
	cfg    BackupConfig
	abort  context.CancelCauseFunc
	in     io.ReadCloser
	writer sync.WaitGroup

	image *store.Image // nil unless the backup is in m.backups; guarded by m.mu
}

// pipeWriter is the end of a pipe that the records are written to.
type pipeWriter interface {
	io.Writer
	CloseWithError(error) error
}

// OpenBackup returns a backup of the current state. The caller must close it. It is aborted if
// ctx is done before all records are written.
func (m *Machine) OpenBackup(ctx context.Context, cfg BackupConfig) (*Backup, error) {
	cfg.Memory = cmp.Or(cfg.Memory, assumedMemory)
	b := &Backup{m: m, cfg: cfg}
	ctx, b.abort = context.WithCancelCause(ctx)
	if err := b.open(ctx); err != nil {
		b.release(err)
		return nil, err
	}
	return b, nil
}

func (b *Backup) open(ctx context.Context) error {
	meta := b.m.db.Meta()
	image, index := b.begin()
	meta.Index = max(meta.Index, index)
	if err := b.list(ctx); err != nil {
		return err
	}
	records := cancelable(ctx, image.Records)
	drain := cancelable(ctx, image.Drain) // for the last pass over the records
	var copied int64                      // bytes in a second store
	if b.cfg.Omit != nil {
		st, err := redact(drain, meta.Index, b.cfg.Omit)
		if err != nil {
			return err
		}
		records = cancelable(ctx, st.Records)
		drain = records
		copied = sizeOf(st)
	}
	if err := b.measure(meta, records); err != nil {
		return err
	}
	out, err := b.openPipe(copied)
	if err != nil {
		return err
	}
	b.write(ctx, out, meta, drain)
	return nil
}

// write starts the goroutine that writes the records to out.
func (b *Backup) write(ctx context.Context, out pipeWriter, meta checkpoint.Meta, records recordSource) {
	b.writer.Go(func() {
		stop := context.AfterFunc(ctx, func() { _ = out.CloseWithError(context.Cause(ctx)) })
		_, err := checkpoint.WriteStream(out, meta, withHashCheck(records))
		stop()
		_ = out.CloseWithError(err) // always returns nil
		b.release(err)
	})
}

// begin begins the image, and returns it with the last applied index.
func (b *Backup) begin() (*store.Image, uint64) {
	m := b.m
	m.mu.Lock()
	defer m.mu.Unlock()
	b.image = m.st.BeginImage()
	m.backups = append(m.backups, b)
	return b.image, m.st.Index()
}

// list completes the image. A waiting Apply runs before each step.
func (b *Backup) list(ctx context.Context) error {
	for more := true; more && ctx.Err() == nil; {
		b.m.mu.RLock()
		more = b.image != nil && b.m.st.ContinueImage(b.image)
		b.m.mu.RUnlock()
	}
	return context.Cause(ctx)
}

// measure sets Size and Summary.
func (b *Backup) measure(meta checkpoint.Meta, records recordSource) (err error) {
	b.Size, err = checkpoint.StreamLength(meta, records, func(k, v []byte) {
		if sum, ok := store.Summarize(k, v); ok {
			b.Summary = sum
		}
	})
	return err
}

// openPipe sets b.in, and returns its other end. copied is the size of the second store that the
// records come from, or 0. A large one must not wait for the reader, so it needs a spool.
func (b *Backup) openPipe(copied int64) (pipeWriter, error) {
	needsSpool := copied > b.cfg.Memory/retainedShare
	// The reader may save the backup on the same disk. Without room for both, the spool would yield.
	if needsSpool || b.cfg.Spools.Room() >= 2*b.Size {
		p, err := b.cfg.Spools.Pipe(b.Size)
		if err == nil {
			b.in = p
			return p, nil
		}
		if needsSpool {
			return nil, err
		}
	}
	in, out := io.Pipe()
	b.in = in
	return out, nil
}

// Read implements io.Reader. If the records don't match their hashes, the stream fails before it
// is complete. It may also fail with ErrImageDropped or spool.ErrNoRoom.
func (b *Backup) Read(p []byte) (int, error) { return b.in.Read(p) }

// Close frees the memory and the spool of b. It may be called concurrently with Read.
func (b *Backup) Close() error {
	err := b.in.Close()
	b.writer.Wait()
	return err
}

// release lets go of the store.
func (b *Backup) release(reason error) {
	b.m.mu.Lock()
	defer b.m.mu.Unlock()
	b.releaseLocked(reason)
}

// releaseLocked lets go of the store. If b still needs it, b fails with reason. The caller holds m.mu.
func (b *Backup) releaseLocked(reason error) {
	b.abort(reason)
	if b.image == nil {
		return
	}
	m := b.m
	m.st.EndImage(b.image)
	b.image = nil
	m.backups = slices.DeleteFunc(m.backups, func(other *Backup) bool { return other == b })
}

// abortBackups aborts the backups that still need the store, with ErrImageDropped. It doesn't
// wait: each drops its references at its next record, even if its reader is stalled. Backups that
// are wholly in their spools continue. The caller holds mu, and has not yet changed m.st.
func (m *Machine) abortBackups() {
	for len(m.backups) > 0 {
		m.backups[0].releaseLocked(ErrImageDropped)
	}
}

// limitBackups aborts the backups that retain too much memory. The newest are served first,
// since they retain the least. The caller holds mu.
func (m *Machine) limitBackups() {
	var retained int64
	for i := len(m.backups) - 1; i >= 0; i-- {
		b := m.backups[i]
		if own := b.image.Retained(); retained+own <= b.mayRetain() {
			retained += own
		} else {
			b.releaseLocked(ErrImageDropped)
		}
	}
}

// mayRetain returns the bytes that b and the newer backups may retain: the memory that the
// store leaves unused, except for a quarter. A fragmented heap can need more than that quarter,
// so the process's real memory counts too. The caller holds m.mu.
func (b *Backup) mayRetain() int64 {
	least := b.cfg.Memory / retainedShare
	if memory.Exceeded() {
		return least
	}
	used := sizeOf(b.m.st)
	if b.cfg.Omit != nil {
		used *= 2
	}
	return max(least, b.cfg.Memory-b.cfg.Memory/4-used)
}

// cancelable returns a source that fails with the cause of ctx once that is done.
func cancelable(ctx context.Context, from recordSource) recordSource {
	return func(put func(k, v []byte) error) error {
		return from(func(k, v []byte) error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return put(k, v)
		})
	}
}

// sizeOf returns the size of the files and the history in bytes, as limits count it.
func sizeOf(st *store.Store) int64 { return st.Size() + st.HistoryBytes() }
