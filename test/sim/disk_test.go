package sim

import (
	"syscall"
	"time"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
)

// disk is the disk of one machine: the files of the log and the last checkpoint. It
// survives the node's processes.
type disk struct {
	n     *node
	fs    *faultfs.MemFS
	image *image // the durable checkpoint

	// previous is the checkpoint before image, or nil. newest is the highest index of
	// any checkpoint.
	previous *image
	newest   uint64

	// segment is the newest segment of the log, as past.json has it.
	segment uint64

	promises promises

	// damaged is set from damage until a process starts. badState is the error for a
	// damaged checkpoint, or nil.
	damaged  bool
	badState error
	// erased is set if the last damage has erased a part of the log.
	erased bool

	full       bool
	stallUntil int64
	stall      time.Duration // extra time for each write until stallUntil
	// failSync, failWrite, failRead and failState count down to an operation that
	// fails. Zero means none.
	failSync, failWrite, failRead, failState int
	// cutAfter counts down to a power cut; -1 means none. If bootCut is not 0, the
	// next process starts with cutAfter = bootCut-1.
	cutAfter, bootCut int
	afterCut          *faultfs.MemFS
	syncCount         int

	// cut is set after a power cut, and afterCut holds the surviving files.
	// injected is set if this process hit an injected error, and readFailed if that
	// was a read.
	cut, injected, readFailed, syncFailed bool
}

func newDisk(n *node) *disk {
	return &disk{n: n, fs: faultfs.New(), image: firstImage(n.w.set.nodes), cutAfter: -1}
}

// setImage makes im the durable checkpoint.
func (d *disk) setImage(im *image) {
	d.previous, d.image = d.image, im
	d.newest = max(d.newest, im.meta.Index)
}

// recordSegment acts like datadir.RunTracker.RecordSegment.
func (d *disk) recordSegment(seq uint64) error {
	if d.cut {
		return faultfs.ErrPowerCut
	}
	d.segment = seq
	return nil
}

// fileSystem returns the file system for a process that starts.
func (d *disk) fileSystem() wal.FS {
	d.cut = false
	d.injected = false
	d.readFailed = false
	d.syncFailed = false
	if d.bootCut > 0 {
		d.cutAfter, d.bootCut = d.bootCut-1, 0
	}
	d.fs.SetFault(d.fault)
	if d.n.w.cfg.Misbehavior.LyingDisk {
		return lyingFS{d.fs, d}
	}
	return d.fs
}

// fault returns the error to inject into a file operation, if any.
func (d *disk) fault(op faultfs.Op) error {
	if d.cut {
		return faultfs.ErrPowerCut
	}
	if d.cutAfter >= 0 && op.Kind.Changes() {
		d.cutAfter--
		if d.cutAfter < 0 {
			return d.powerCut(op.Kind.String())
		}
	}
	switch op.Kind {
	case faultfs.OpAllocate, faultfs.OpCreate:
		if d.full {
			return d.inject(syscall.ENOSPC)
		}
	case faultfs.OpSync:
		if countDown(&d.failSync) {
			d.syncFailed = true
			return d.inject(syscall.EIO)
		}
	case faultfs.OpWrite:
		if countDown(&d.failWrite) {
			return d.inject(syscall.EIO)
		}
	case faultfs.OpRead:
		if countDown(&d.failRead) {
			d.readFailed = true
			return d.inject(syscall.EIO)
		}
	}
	return nil
}

// powerCut cuts the power in the middle of an operation.
func (d *disk) powerCut(at string) error {
	d.n.w.tracef("node %d loses power at %s", d.n.id, at)
	d.cut, d.injected = true, true
	d.afterCut = d.fs.CrashClone(d.n.w.rng)
	return faultfs.ErrPowerCut
}

func countDown(n *int) bool {
	if *n == 0 {
		return false
	}
	*n--
	return *n == 0
}

func (d *disk) inject(err error) error {
	d.n.w.tracef("node %d: disk error: %v", d.n.id, err)
	d.injected = true
	return err
}

// hadFault reports whether the process hit an injected fault, so that it may exit.
func (d *disk) hadFault() bool { return d.injected }

// mayPanic reports whether the process may panic, as raft does if a read fails.
func (d *disk) mayPanic() bool { return d.readFailed || d.cut }

// handleExit is called after the process has exited. A power cut may lose unsynced
// data. A failed sync may lose such data even without a power cut, because the
// kernel marks pages as clean although it couldn't write them.
func (d *disk) handleExit(power bool) {
	switch {
	case d.cut:
		d.fs = d.afterCut
	case power, d.syncFailed && d.n.w.chance(0.3):
		d.fs = d.fs.CrashClone(d.n.w.rng)
	case d.syncFailed:
		d.fs.ForgetDirty()
	}
	if power && d.n.w.cfg.Misbehavior.DropCheckpoint {
		d.image = firstImage(d.n.w.set.nodes)
	}
	d.cut = false
	d.afterCut = nil
	d.cutAfter = -1
	d.failSync = 0
	d.failWrite = 0
	d.failRead = 0
	d.failState = 0
}

// syncTime returns the duration of the write that begins now.
func (d *disk) syncTime() time.Duration {
	w := d.n.w
	t := w.between(d.n.w.set.syncTime/4, 2*d.n.w.set.syncTime)
	if w.now < d.stallUntil {
		t += w.between(d.stall/2, d.stall)
	}
	return t
}

// lyingFS is a file system whose files report syncs that did not happen.
type lyingFS struct {
	*faultfs.MemFS
	d *disk
}

// Create implements wal.FS.
func (l lyingFS) Create(name string) (wal.File, error) { return l.lying(l.MemFS.Create(name)) }

// Open implements wal.FS.
func (l lyingFS) Open(name string) (wal.File, error) { return l.lying(l.MemFS.Open(name)) }

func (l lyingFS) lying(f wal.File, err error) (wal.File, error) {
	if err != nil {
		return nil, err
	}
	return lyingFile{f, l.d}, nil
}

type lyingFile struct {
	wal.File
	d *disk
}

// Datasync skips every second sync.
func (f lyingFile) Datasync() error {
	f.d.syncCount++
	if f.d.syncCount%2 == 0 {
		return nil
	}
	return f.File.Datasync()
}
