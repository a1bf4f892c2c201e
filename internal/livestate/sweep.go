package livestate

import (
	"path"
	"slices"
	"strings"
)

// Sessions list the globs in this file to find the files of dead programs. They don't know their
// rights, so a node expects to refuse such a list, and omits that from its audit log.

// queuesBelow follows a directory of locks. No lock line of an access rule covers a plain /**.
const queuesBelow = "/*/**"

// LockSweep returns the glob that a sweep lists for locks. Clients up to 0.4.0 also list
// directories further down.
func LockSweep() string { return path.Join(dirs[Locks], queuesBelow) }

// OwnedSweeps returns the globs that a sweep lists for services, barriers and flag groups.
func OwnedSweeps() []string {
	return []string{dirs[Services] + "*/*", dirs[Barriers] + "*/*", dirs[FlagGroups] + "*/*"}
}

// IsSweep reports whether the sweep of any release may list glob.
func IsSweep(glob string) bool {
	if dir, ok := strings.CutSuffix(glob, queuesBelow); ok {
		return strings.HasPrefix(glob, dirs[Locks]) && dir != dirs[Locks] && !strings.Contains(dir, "*")
	}
	allLocks := dirs[Locks] + "**" // clients up to 0.1.0 list this
	return glob == allLocks || slices.Contains(OwnedSweeps(), glob)
}
