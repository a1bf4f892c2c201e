// Package procfs checks whether Linux's /proc can be trusted. It is internal to doozer.
package procfs

import (
	"os"
	"strconv"
)

// IsOwn reports whether /proc belongs to the pid namespace of this process. Otherwise its numbers
// mean other processes than they do in system calls. That happens after 'unshare --pid' without
// --mount-proc, and after 'nsenter --pid' without --mount.
func IsOwn() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}
