package undo

// This file finds the later changes that a plan would overwrite.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

// Change is a write or a deletion of a file. Rev is 0 for a deletion that has left the history.
type Change struct {
	Rev             int64
	Time            time.Time
	Author, Message string
	Del             bool
	// Earlier is the number of changes that this one stands for, because Planner.MaxOverwritten has
	// kept them out of the list. They are earlier ones with the same file, author and Del.
	Earlier int

	shownAuthor string // the author as people see it
}

func changeOf(f *client.File, del bool) Change {
	author, _ := etcdfile.Credit(f.Path, f.Author, f.Message)
	return Change{Rev: f.Rev, Time: f.Time, Author: f.Author, Message: f.Message, Del: del, shownAuthor: WithoutPort(author)}
}

// replaces reports whether c can stand for an earlier change of its file.
func (c Change) replaces(earlier Change) bool {
	return c.shownAuthor == earlier.shownAuthor && c.Del == earlier.Del
}

// OverwrittenChanges has the changes that a plan would overwrite, by path and oldest first.
type OverwrittenChanges map[string][]Change

// Harmless reports whether a revert of path overwrites only changes that its caller must know of:
// the caller's own, or the last change of the one file at path. identity is that of the caller.
func (o OverwrittenChanges) Harmless(path, identity string) bool {
	if last := o[path]; len(o) == 1 && len(last) == 1 && last[0].Earlier == 0 {
		return true
	}
	for _, changes := range o {
		if slices.ContainsFunc(changes, func(c Change) bool { return identity == "" || c.Author != identity }) {
			return false
		}
	}
	return true
}

// conflict describes a file whose later changes a plan would overwrite.
type conflict struct {
	since int64        // the rev of the first change that may be overwritten
	file  *client.File // an overwritten state, even if the log lacks it; nil for a deletion
	until int64        // the rev that has ended that state, or 0 if it is current
}

// maxLogs limits the logs that are read for the conflicts of a plan. Each costs the node a scan of
// its history.
const maxLogs = 16

// readOverwritten returns the changes of conflicts up to now, except at the revs in undone. The
// conflicts were found among the files of scope.
func (pl *Planner) readOverwritten(ctx context.Context, now tree.StateAt, scope []fileset.Files, conflicts map[string]conflict, undone tree.Revs) (OverwrittenChanges, error) {
	if len(conflicts) == 0 {
		return nil, nil
	}
	r := &overwriteReader{pl, now, conflicts, undone, OverwrittenChanges{}}
	paths := slices.Sorted(maps.Keys(conflicts))
	denied, err := r.read(ctx, coveringGlobs(paths))
	if denied && err == nil { // the caller may read only a part of a directory
		_, err = r.read(ctx, scope)
	}
	if err != nil {
		return nil, err
	}
	// A directory's log omits a transaction that the history has thinned, but a file's log may
	// have its part. Nothing else names the author of a deletion.
	var singleFiles []fileset.Files
	for _, path := range paths {
		if len(paths) > maxLogs && len(singleFiles) < maxLogs && conflicts[path].lacksDeletion(r.overwritten[path]) {
			singleFiles = append(singleFiles, fileset.Files{Globs: []string{path}})
		}
	}
	if _, err := r.read(ctx, singleFiles); err != nil {
		return nil, err
	}
	for path, found := range conflicts {
		r.overwritten[path] = found.completeLog(r.overwritten[path])
	}
	return r.overwritten, nil
}

// coveringGlobs returns up to maxLogs files and directories that contain all paths, and are as deep
// as possible. The paths are in byte order.
func coveringGlobs(paths []string) []fileset.Files {
	best := []fileset.Files{fileset.Of("/")}
	for depth, deeper := 1, true; deeper; depth++ {
		deeper = false
		var next []fileset.Files
		for _, glob := range paths {
			if names := strings.SplitN(glob, "/", depth+2); len(names) == depth+2 {
				glob = strings.TrimSuffix(glob, names[depth+1]) + "**"
				deeper = true
			}
			if next == nil || next[len(next)-1].Globs[0] != glob {
				next = append(next, fileset.Files{Globs: []string{glob}})
			}
			if len(next) > maxLogs {
				return best
			}
		}
		best = next
	}
	return best
}

// overwriteReader collects the changes of conflicts from logs.
type overwriteReader struct {
	*Planner
	now         tree.StateAt
	conflicts   map[string]conflict
	undone      tree.Revs
	overwritten OverwrittenChanges
}

// read adds the changes in the logs of sets. It skips a log that is denied, and reports that.
func (r *overwriteReader) read(ctx context.Context, sets []fileset.Files) (denied bool, _ error) {
	first := r.now.Rev
	for _, found := range r.conflicts {
		first = min(first, found.since)
	}
	for _, files := range sets {
		log := r.LogOf(ctx, r.now.DB, files)
		err := r.readLog(log, first)
		if errors.Is(err, client.ErrTooLate) { // read what remains
			err = r.readLog(log, 0)
		}
		if errors.Is(err, client.ErrDenied) {
			denied = true
		} else if err != nil {
			return denied, err
		}
	}
	return denied, nil
}

func (r *overwriteReader) readLog(log logFunc, from int64) error {
	for ev, err := range log(client.From(from), client.To(r.now.Rev), client.NoValues(), client.Thinned(func(int64) {})) {
		if err == nil {
			err = r.add(&ev)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add records a change if the plan overwrites it, and if it is newer than those that other logs had
// for its file.
func (r *overwriteReader) add(ev *client.Event) error {
	found, ok := r.conflicts[ev.Path]
	if _, isUndone := slices.BinarySearch(r.undone, ev.Rev); !ok || ev.Rev < found.since || isUndone {
		return nil
	}
	changes := r.overwritten[ev.Path]
	if len(changes) > 0 && ev.Rev <= changes[len(changes)-1].Rev {
		return nil
	}
	change := changeOf(&ev.File, ev.Del)
	if room := r.MaxOverwritten / len(r.conflicts); r.MaxOverwritten > 0 && len(changes) > room {
		if i := slices.IndexFunc(changes[room:], change.replaces); i >= 0 {
			change.Earlier = changes[room+i].Earlier + 1
			r.overwritten[ev.Path] = append(slices.Delete(changes, room+i, room+i+1), change)
			return nil
		}
	}
	r.overwritten[ev.Path] = append(changes, change)
	return r.now.ReserveFiles(&ev.File)
}

// lacksDeletion reports whether the file was deleted by a change that the log lacks.
func (c conflict) lacksDeletion(logged []Change) bool {
	for _, change := range slices.Backward(logged) {
		if c.until == 0 || change.Rev < c.until {
			return c.file == nil && !change.Del
		}
	}
	return c.file == nil
}

// completeLog adds the change that has made c.file, if the log lacks it.
func (c conflict) completeLog(logged []Change) []Change {
	switch {
	case c.lacksDeletion(logged):
		return append(logged, Change{Del: true})
	case c.file == nil || c.file.Rev < c.since && logged != nil:
		return logged
	}
	i, found := slices.BinarySearchFunc(logged, c.file.Rev, func(c Change, rev int64) int { return cmp.Compare(c.Rev, rev) })
	if found {
		return logged
	}
	return slices.Insert(logged, i, changeOf(c.file, false))
}
