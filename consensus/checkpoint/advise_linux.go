package checkpoint

import (
	"os"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// releasePages unmaps the pages of the file that were read. They stay in the
// kernel's cache, but no longer count as memory of this process.
func releasePages(b *bbolt.DB) {
	// An open transaction keeps bbolt from remapping the file.
	_ = b.View(func(tx *bbolt.Tx) error {
		releaseTxPages(tx)
		return nil
	})
}

// releaseTxPages is releasePages for an open transaction. Data that tx returned
// stays valid.
func releaseTxPages(tx *bbolt.Tx) {
	// This is only advice, so an error does not matter.
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), unix.MADV_DONTNEED)
}

// requestPages makes the kernel read a range of the file into its cache, without waiting. The
// kernel may limit each call to 128 KiB.
func requestPages(tx *bbolt.Tx, from, to int64) {
	const step = 128 << 10
	for at := from - from%int64(os.Getpagesize()); at < to; at += step {
		// This is only advice, so an error does not matter.
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data+uintptr(at), uintptr(min(step, to-at)), unix.MADV_WILLNEED)
	}
}

// readAhead makes the kernel read all of f into its cache, until stop is closed.
// The kernel limits how much one call to fadvise reads, so readAhead makes many
// small calls.
func readAhead(f *os.File, size int64, stop <-chan struct{}) {
	const step = 512 << 10
	for from := int64(0); from < size; from += step {
		select {
		case <-stop:
			return
		default:
			_ = unix.Fadvise(int(f.Fd()), from, step, unix.FADV_WILLNEED) // only advice, so an error does not matter
		}
	}
}

// startWriting makes the kernel start writing a part of f to disk, without waiting.
func startWriting(f *os.File, from, n int64) {
	// An error does not matter, because the file is synced later.
	_ = unix.SyncFileRange(int(f.Fd()), from, n, unix.SYNC_FILE_RANGE_WRITE)
}
