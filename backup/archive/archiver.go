package archive

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/random"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Archiver writes the archive of a store. Several archivers can write to the same
// directory. An archiver uses the existing files to determine where to continue. It
// can therefore continue after it was killed, or continue the work of another
// archiver. It loads each backup to verify it, which needs as much memory as a node.
type Archiver struct {
	DB  *client.Client
	Dir string // created if it does not exist
	// Every is the interval between backups. Keep is the age of the oldest state
	// that can be restored. Files that are needed only for older states are
	// deleted. If Keep is zero, nothing is deleted. At least Keep/Every backups
	// remain, whatever the clocks show.
	Every, Keep time.Duration
	// Log receives messages for the user, one line each. It is never called
	// concurrently, and may be nil.
	Log func(string)

	logMu sync.Mutex // held during a call of Log

	// knownFiles has the change files of the last call of open, or is nil.
	knownFiles atomic.Pointer[[]changeFile]

	// The fields of Health.
	confirmed  atomic.Pointer[time.Time]
	goodBackup atomic.Pointer[string] // its path; nil if the last backup has failed

	// newest is the path of the newest backup. newestMadeAt is its creation time by the monotonic
	// clock. Only the goroutine of makeBackups uses them.
	newest       string
	newestMadeAt time.Time
	// verified is the path of the last backup that this goroutine has tried to load.
	verified string

	// storeTime is the last reading of the store's clock, or zero. clockRead is the
	// local time of that reading. Only the goroutine of confirm uses them.
	storeTime, clockRead time.Time
	// markPath is the mark file for the current range without a gap. Only the
	// goroutine of record uses it.
	markPath string
}

// FinalError is an error of Run that another attempt would not fix.
type FinalError struct{ Err error }

func (e *FinalError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *FinalError) Unwrap() error { return e.Err }

// Run archives the store until ctx is done, and then returns nil. It logs errors
// and retries, unless the error is a *FinalError.
func (a *Archiver) Run(ctx context.Context) error {
	if err := os.MkdirAll(a.Dir, 0o700); err != nil {
		return err
	}
	for failures := 1; ; failures++ {
		begun := time.Now()
		err := a.runAttempt(ctx)
		if time.Since(begun) > maxRetryAfter {
			failures = 1
		}
		if final, ok := errors.AsType[*FinalError](err); ok {
			return final
		}
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, client.ErrTooLate) { // the next attempt logs the reason
			text := err.Error()
			if wholefile.NoRoom(err) {
				text += ": free some space there"
			}
			a.log(text + "; trying again")
			if sleep.For(ctx, retryPause(failures)) != nil {
				return nil
			}
		}
	}
}

// retryPause returns the pause after n failures in a row.
func retryPause(n int) time.Duration {
	return backoff.Backoff{Min: retryAfter, Max: maxRetryAfter}.Pause(n)
}

func (a *Archiver) log(line string) {
	a.logMu.Lock()
	defer a.logMu.Unlock()
	if a.Log != nil {
		a.Log(line)
	}
}

// open opens the archive. It reads only the change files that are new or have changed since the
// last call, because a month of them takes many seconds.
func (a *Archiver) open() (*Dir, error) {
	var known []changeFile
	if last := a.knownFiles.Load(); last != nil {
		known = *last
	}
	d, err := reopen(a.Dir, known)
	if err == nil {
		a.knownFiles.Store(&d.changeFiles)
	}
	return d, err
}

// runAttempt archives until the first error.
func (a *Archiver) runAttempt(ctx context.Context) error {
	d, err := a.open()
	if err != nil {
		return err
	}
	from, err := a.resumeRev(ctx, d)
	if err != nil {
		return err
	}
	r := &recorder{a: a, steps: make(chan client.Step), interruptions: make(chan struct{}), begun: make(chan int64, 1), confirmed: make(chan mark)}
	unproven := false // nothing shows that the new changes fit the archive's backups
	if from != 0 {
		last, shared, err := a.checkHistory(ctx, d, from-1)
		if err != nil {
			return err
		}
		unproven = !shared
		a.log(fmt.Sprintf("continuing after rev %d", from-1))
		r.begin(from, last)
	} else {
		a.markPath = ""
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.watch(ctx, from) })
	g.Go(func() error { return r.record(ctx) })
	g.Go(func() error { return r.confirm(ctx) })
	g.Go(func() error {
		select {
		case first := <-r.begun:
			return a.makeBackups(ctx, first, unproven)
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return g.Wait()
}

// recorder writes the store's changes to files.
type recorder struct {
	a             *Archiver
	steps         chan client.Step
	interruptions chan struct{} // interruptions of the watch, in order with steps
	begun         chan int64    // receives the first rev that is recorded
	confirmed     chan mark     // revs that confirm has read

	// Only the goroutine of record uses the following fields.
	file         *writer
	previousPath string           // the path of the previous file or of a backup with its changes, or ""
	expired      <-chan time.Time // signals that file is old enough to end; nil without a file
	from         int64            // first rev of the next file
	rev          int64            // all changes up to this rev were received
	epoch        uint64           // of the watch; the client may already know a later one
	last         fingerprint      // the last change before from
	lastStepAt   time.Time        // when the last step arrived; zero after an interruption
	pending      []*doozerpb.Event
	bytes        int
	latest       mark // received from confirm, and not written yet
}

// watch sends steps to record. It sends progress marks as steps without events.
func (r *recorder) watch(ctx context.Context, from int64) error {
	send := func(s client.Step) bool {
		select {
		case r.steps <- s:
			return true
		case <-ctx.Done():
			return false
		}
	}
	interrupted := func() {
		select {
		case r.interruptions <- struct{}{}:
		case <-ctx.Done():
		}
	}
	opts := []client.WatchOption{client.NoResync(), client.Interrupted(interrupted), client.Progress(func(rev int64) { send(client.Step{Rev: rev}) })}
	if from != 0 {
		opts = append(opts, client.From(from))
	}
	for step, err := range r.a.DB.WatchSteps(ctx, "/**", opts...) {
		if errors.Is(err, client.ErrDenied) {
			return &FinalError{err}
		}
		if err != nil {
			return err
		}
		if !send(step) {
			break
		}
	}
	return ctx.Err()
}

// record writes the steps that watch sends.
func (r *recorder) record(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, r.closeFile()) }()
	var due <-chan time.Time // nil if no changes are pending
	for {
		select {
		case s := <-r.steps:
			if err := r.checkStep(ctx, s.Rev); err != nil {
				return errors.Join(err, r.flush())
			}
			r.add(s)
		case <-r.interruptions: // the next step may belong to another history
			r.lastStepAt = time.Time{}
			err = r.flush()
		case r.latest = <-r.confirmed:
		case <-due:
			err = r.flush()
		case <-r.expired:
			err = r.closeFile()
		case <-ctx.Done():
			return errors.Join(ctx.Err(), r.flush())
		}
		if err == nil && r.bytes > maxBlock {
			err = r.flush()
		}
		if err == nil {
			err = r.writeMark()
		}
		switch {
		case err != nil:
			return err
		case len(r.pending) == 0:
			due = nil
		case due == nil:
			due = time.After(syncEvery)
		}
	}
}

// checkStep is called with the rev of each step, before the step is added.
func (r *recorder) checkStep(ctx context.Context, rev int64) error {
	switch {
	case r.from == 0: // the first step is the progress mark at the start of the watch
		last, err := r.a.lastChange(ctx, rev)
		if err != nil {
			return err
		}
		// If the newest changes are hidden from the archiver, a backup ends before them.
		r.begin(cmp.Or(last.Rev, rev)+1, last)
	case time.Since(r.lastStepAt) > maxSilence:
		if err := r.a.recheck(ctx, r.rev); err != nil {
			return err
		}
	}
	r.lastStepAt = time.Now()
	return nil
}

// begin is called once, with the first rev to record and the change before it.
func (r *recorder) begin(from int64, last fingerprint) {
	r.from, r.rev = from, from-1
	r.last = last
	r.epoch = r.a.DB.Epoch()
	r.lastStepAt = time.Now()
	r.begun <- from
}

func (r *recorder) add(s client.Step) {
	r.rev = max(r.rev, s.Rev)
	for _, ev := range s.Events {
		r.pending = append(r.pending, protoOf(ev))
		r.bytes += len(ev.Path) + len(ev.Value) + len(ev.Message) + 64
	}
}

func protoOf(ev client.Event) *doozerpb.Event {
	e := &doozerpb.Event{Path: ev.Path, Value: ev.Value, Rev: ev.Rev, Time: ev.Time.UnixNano(), Author: ev.Author, Message: ev.Message, Len: ev.Len}
	if ev.Del {
		e.Kind = doozerpb.Event_DEL
	}
	return e
}

// flush writes the pending changes. It creates a file if none is open.
func (r *recorder) flush() error {
	if len(r.pending) == 0 {
		return nil
	}
	if r.file == nil {
		if err := r.checkPrevious(); err != nil {
			return err
		}
		db := r.a.DB
		f, err := newWriter(r.a.newPath()+changesSuffix, Header{
			Cluster: hex.EncodeToString(db.ClusterID()), Epoch: r.epoch, From: r.from, Begun: time.Now().UTC(), after: r.last,
		})
		if err != nil {
			return err
		}
		r.file = f
		// Only whole files can be deleted, so none may span much more than a backup's period.
		r.expired = time.After(min(max(r.a.Every, minFileAge), maxFileAge))
	}
	if err := r.file.append(r.rev, r.pending); err != nil {
		return err
	}
	r.last = lastOf(r.pending, r.epoch)
	r.pending = nil
	r.bytes = 0
	r.from = r.rev + 1
	if r.file.size >= maxFile {
		return r.closeFile()
	}
	return nil
}

// closeFile closes the current file. The next change goes to a new one.
func (r *recorder) closeFile() error {
	f := r.file
	r.file = nil
	r.expired = nil
	if f == nil {
		return nil
	}
	r.previousPath = f.f.Name()
	return f.close()
}

// checkFiles returns an error if the file with the last changes is gone.
func (r *recorder) checkFiles() error {
	if r.file != nil {
		return r.file.checkExists()
	}
	return r.checkPrevious()
}

// checkPrevious returns an error if the previous file is gone, and no backup has its changes.
// The next file would then continue nothing.
func (r *recorder) checkPrevious() error {
	if r.previousPath == "" {
		return nil
	}
	if _, err := os.Stat(r.previousPath); err == nil {
		return nil
	}
	d, err := r.a.open()
	if err != nil {
		return err
	}
	b, ok := d.newest()
	if !ok || b.Rev < r.from-1 {
		return fmt.Errorf("%s was deleted while the archiver was running", r.previousPath)
	}
	r.previousPath = b.Path
	return nil
}

// newPath returns a unique path for a new file, without its suffix. The order of names
// is the order of creation.
func (a *Archiver) newPath() string {
	return filepath.Join(a.Dir, time.Now().UTC().Format("20060102T150405Z")+"-"+random.Hex(4))
}

// makeBackups makes regular backups. It also makes one immediately if due is set, or if the
// archive would otherwise have a gap before first, the first rev whose changes are recorded.
func (a *Archiver) makeBackups(ctx context.Context, first int64, due bool) error {
	for failures := 0; ; {
		d, err := a.open()
		if err != nil {
			return err
		}
		wait := time.Duration(0)
		if b, ok := d.newest(); ok && !due {
			if to, _ := d.reachableEnd(b.Rev); to+1 >= first {
				wait = a.untilBackup(b.Path)
			}
		}
		if wait > 0 {
			if a.verified != a.newest { // an earlier run or another archiver made it
				a.verify(ctx, a.newest)
			}
			if sleep.For(ctx, wait) != nil {
				return ctx.Err()
			}
			continue // another archiver may have made a backup
		}
		if err := a.backup(ctx); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			a.goodBackup.Store(nil)
			a.log("backup failed: " + err.Error() + "; trying again")
			failures++
			if sleep.For(ctx, retryPause(failures)) != nil {
				return ctx.Err()
			}
			continue
		}
		a.newestMadeAt = time.Now()
		failures = 0
		due = false
	}
}

// untilBackup returns the time until the next backup is due. path is the newest
// backup.
//
// The wall clock is used only for the age of the first backup that the archiver
// finds. If that clock is wrong, there is at most one backup too many, or the next
// one is late by at most Every.
func (a *Archiver) untilBackup(path string) time.Duration {
	if path != a.newest {
		age := time.Duration(0)
		if info, err := os.Stat(path); err == nil && a.newest == "" {
			age = max(0, time.Since(info.ModTime()))
		}
		a.newest = path
		a.newestMadeAt = time.Now().Add(-age)
	}
	return a.Every - time.Since(a.newestMadeAt)
}

// backup makes a backup, verifies it, and deletes files that are no longer needed.
func (a *Archiver) backup(ctx context.Context) error {
	path := a.newPath() + backupSuffix
	_, err := backup.Save(ctx, path, backup.Options{}, func(w io.Writer) error {
		return a.DB.Backup(ctx, w)
	})
	if err != nil {
		return err
	}
	h, err := backup.Check(ctx, path, "")
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	a.log(fmt.Sprintf("%s: rev %d, %d files", path, h.Rev, h.Files))
	if !a.verify(ctx, path) {
		return nil // another backup of the same state would be no better
	}
	return a.clean(ctx, path)
}
