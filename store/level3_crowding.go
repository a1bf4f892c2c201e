package store

import (
	"fmt"
	"strings"
)

// Below level 4, limits count only files, and a file pays for freeDirs directories. Without a
// second bound, deep paths could fill the memory of a store that is far from full.

// freeDirs is the number of directories, at 300 bytes each, that fit into minFileSize
// beside a small file. A file may add that many even to a Crowded store.
const freeDirs = 2

// Crowded reports whether the store has more directories than its limit has room for small
// files. Deleted directories count while they are in the history. A store of level 4 is never
// crowded, because its limits count directories.
func (s *Store) Crowded() bool {
	limit := s.root.dir.limit
	return s.level < 4 && limit > 0 && s.dirs > max(limit/minFileSize, MaxWriteDirs)
}

// checkCrowding returns an error if the store is crowded, and a file of c needs more than
// freeDirs new directories.
func (s *Store) checkCrowding(c *Command) *Error {
	if !s.Crowded() || c.Kind != Write {
		return nil
	}
	for i, op := range c.Ops {
		if op.Del || strings.Count(op.Path, "/") <= freeDirs+1 {
			continue
		}
		above := op.Path
		for range freeDirs + 1 {
			above = parentKey(above)
		}
		if s.nodes[above] == nil {
			return &Error{Code: TooLarge, Path: strings.Clone(op.Path), Index: i, Op: true, Msg: fmt.Sprintf(
				"too many directories, with deleted ones in the history: a file may add only %d; "+
					"use a shorter path, or raise the limit in %s", freeDirs, LimitsFile)}
		}
	}
	return nil
}
