package checkpoint

import (
	"unsafe"

	"go.etcd.io/bbolt"
)

// bbolt turns off read-ahead with MADV_RANDOM. So if the file is not cached, as in a container
// with a full store, each 4 KiB is a wait for the disk. The kernel's own read-ahead is no remedy:
// the pages of an old file are out of order, and some systems read 4 MiB around each of them.

const (
	// scanWindow is the size of a scan's first window. A scan needs the neighboring pages too,
	// sooner or later. A commit may not, so it begins with one page.
	scanWindow = 128 << 10
	// maxWindow is the size of the largest window.
	maxWindow = 1 << 20
)

// readAheadWindow is the part of the file that a reader has last requested from the disk. It
// doubles while the reader goes through the file in order.
type readAheadWindow struct {
	minSize  int64 // size after a jump
	size     int64
	from, to int64 // offsets in the file
}

// cover requests a block that tx has returned, and what the reader will probably need next.
func (w *readAheadWindow) cover(tx *bbolt.Tx, block []byte) {
	from := int64(uintptr(unsafe.Pointer(unsafe.SliceData(block))) - tx.DB().Info().Data)
	to := from + int64(len(block))
	inFile := from >= 0 && to <= tx.Size() // a changed block is in the heap
	if inFile && w.move(from, to) {
		requestPages(tx, w.from, min(w.to, tx.Size()))
	}
}

// move makes w include a range of the file, and reports whether w has changed.
func (w *readAheadWindow) move(from, to int64) bool {
	switch {
	case from < w.from || from >= w.to+w.size:
		w.size = w.minSize
	case to > w.to:
		w.size = min(2*w.size, maxWindow)
	default:
		return false
	}
	w.from = from - from%w.minSize
	w.to = max(w.from+w.size, to)
	return true
}
