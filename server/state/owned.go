package state

import (
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// ownedFiles indexes the current files that are named after a session. Unlike the history, it
// can't be made to forget a session by many writes. Guarded by Machine.mu.
type ownedFiles struct {
	paths     map[string]bool
	bySession map[string]int // number of paths, by the session's id
}

func loadOwnedFiles(st *store.Store) ownedFiles {
	o := ownedFiles{paths: make(map[string]bool), bySession: make(map[string]int)}
	for _, dir := range livestate.OwnedDirs {
		st.Each(dir+"**", o.update)
	}
	return o
}

// update records a change of any file.
func (o ownedFiles) update(e *store.Event) {
	path := e.Path()
	if !slices.ContainsFunc(livestate.OwnedDirs, func(dir string) bool { return strings.HasPrefix(path, dir) }) {
		return
	}
	switch id := livestate.SessionOf(path); {
	case id == "":
	case e.Del():
		delete(o.paths, path)
		o.bySession[id]--
		if o.bySession[id] == 0 {
			delete(o.bySession, id)
		}
	case !o.paths[path]:
		o.paths[path] = true
		o.bySession[id]++
	}
}

// has reports whether a file is named after the session at path.
func (o ownedFiles) has(path string) bool {
	return o.bySession[strings.TrimPrefix(path, "/session/")] > 0
}
