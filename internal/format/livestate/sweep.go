package livestate

import "slices"

// Sessions list the globs in this file to find the files of dead programs. They don't know their
// rights, so a node expects to refuse such a list, and omits that from its audit log.

// LockSweep returns the glob that a sweep lists for locks. No lock line of an access rule covers
// a plain /**.
func LockSweep() string { return dirs[Locks] + "*/**" }

// OwnedSweeps returns the globs that a sweep lists for services, barriers and flag groups.
func OwnedSweeps() []string {
	return []string{dirs[Services] + "*/*", dirs[Barriers] + "*/*", dirs[FlagGroups] + "*/*"}
}

// IsSweep reports whether a sweep lists glob.
func IsSweep(glob string) bool { return glob == LockSweep() || slices.Contains(OwnedSweeps(), glob) }
