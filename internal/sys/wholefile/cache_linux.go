package wholefile

import (
	"os"

	"golang.org/x/sys/unix"
)

// DropCache asks the kernel to drop its copy of n bytes of f at off, so that the next read
// shows what the disk has. If n is 0, the range ends with the file. The kernel keeps pages
// that are mapped, not yet written, or only partly in the range.
func DropCache(f *os.File, off, n int64) {
	// This is only advice, so an error does not matter.
	_ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_DONTNEED)
}
