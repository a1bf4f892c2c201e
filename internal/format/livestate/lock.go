package livestate

import "strings"

// LockDir has a directory for each lock. In that, the directory LockEntries has its holders and waiters.
const (
	LockDir     = "/lock/"
	LockEntries = "e"
)

// EntryDir returns the directory with the entries of a lock. name may be a glob.
func EntryDir(name string) string { return LockDir + name + "/" + LockEntries }

// The prefixes of the names that doozer gives to its own locks.
const (
	OnceLocks  = "once/"
	QueueLocks = "queue/"
	ExecLocks  = "exec."
)

// IsBuiltinLock reports whether the named lock is doozer's own. A lock whose name a user has
// chosen with 'doozer exec --lock' is not.
func IsBuiltinLock(name string) bool {
	return strings.HasPrefix(name, OnceLocks) || strings.HasPrefix(name, QueueLocks) || strings.HasPrefix(name, ExecLocks)
}
