package render

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// maxInterruptions limits the interrupted runs of COMMAND for one text. A render that follows the
// store then waits for a new text, or a COMMAND that restarts it would do so forever.
const maxInterruptions = 2

// A pendingMark is the path of a file that exists from just before FILE changes until COMMAND has
// succeeded. So a crash can cause a needless reload, but never hides a missed one. Its size is the
// number of interrupted runs of COMMAND for this text, so that counting needs no room on the disk.
type pendingMark string

// pendingMark returns the mark of FILE. It is in the directory in which render replaces files, since
// no other need be writable.
func (c *command) pendingMark() pendingMark {
	name := c.file
	if target, err := filepath.EvalSymlinks(name); err == nil && !c.isDir {
		name = target
	}
	dir, base := filepath.Split(name)
	return pendingMark(dir + "." + base + ".pending")
}

// set creates the mark durably, or renews it for a new text.
func (m pendingMark) set() error {
	f, err := os.OpenFile(string(m), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		m.setInterruptions(0)
		_ = os.Chtimes(string(m), time.Time{}, time.Now()) // another user's mark serves as it is
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), wholefile.SyncDir(filepath.Dir(string(m))))
}

// renewed returns when the mark was last set, or the zero time if it is not set.
func (m pendingMark) renewed() time.Time {
	info, err := os.Lstat(string(m))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

func (m pendingMark) isSet() bool { return !m.renewed().IsZero() }

// interruptions returns how many runs of COMMAND for the present text were interrupted.
func (m pendingMark) interruptions() int64 {
	info, err := os.Lstat(string(m))
	if err != nil {
		return 0
	}
	return info.Size()
}

// setInterruptions stores that number durably, if the mark is set. It ignores errors, because the
// reload matters more than its count.
func (m pendingMark) setInterruptions(n int64) {
	f, err := os.OpenFile(string(m), os.O_WRONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer f.Close()
	_ = f.Truncate(n)
	_ = f.Sync()
}

// clearAfter calls reload, and removes the mark if that succeeds. The mark remains if another render,
// such as an overlapping cron job, has renewed it for a newer text meanwhile.
func (m pendingMark) clearAfter(reload func() error) error {
	before := m.renewed()
	if err := reload(); err != nil || !m.renewed().Equal(before) {
		return err
	}
	if err := os.Remove(string(m)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
