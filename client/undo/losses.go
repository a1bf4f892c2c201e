package undo

// This file finds the later changes that a plan discards.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/tree"
)

// Change is a write or a deletion of a file. Rev is 0 for a deletion that has left the history.
type Change struct {
	Rev             int64
	Time            time.Time
	Author, Message string
	Del             bool
}

func changeOf(f *client.File, del bool) Change {
	return Change{f.Rev, f.Time, f.Author, f.Message, del}
}

// Losses has the changes that a plan discards, by path and oldest first.
type Losses map[string][]Change

// conflict is a file whose changes a plan discards.
type conflict struct {
	since int64        // the rev of the first change that may be lost
	file  *client.File // a state that is lost, even if the log lacks it; nil if it was deleted
}

// fewLogs is the number of files up to which their own logs are read, instead of their directory's.
const fewLogs = 16

// readLosses returns the changes of conflicts up to now, except at the revs in undone.
func (c *Planner) readLosses(ctx context.Context, now tree.Moment, conflicts map[string]conflict, undone tree.Revs) (Losses, error) {
	if len(conflicts) == 0 {
		return nil, nil
	}
	lost := Losses{}
	read := func(glob string, from int64) error {
		log := c.LogOf(ctx, now.DB, fileset.Files{Globs: []string{glob}})
		for ev, err := range log(client.From(from), client.To(now.Rev), client.NoValues()) {
			if err != nil {
				return err
			}
			found, ok := conflicts[ev.Path]
			if _, isUndone := slices.BinarySearch(undone, ev.Rev); !ok || ev.Rev < found.since || isUndone {
				continue
			}
			if err := now.Hold(&ev.File); err != nil {
				return err
			}
			lost[ev.Path] = append(lost[ev.Path], changeOf(&ev.File, ev.Del))
		}
		return nil
	}
	paths := slices.Sorted(maps.Keys(conflicts))
	unread := paths
	if len(paths) > fewLogs {
		first := slices.MinFunc(paths, func(a, b string) int { return cmp.Compare(conflicts[a].since, conflicts[b].since) })
		switch err := read(globAround(paths), conflicts[first].since); {
		case err == nil:
			unread = nil
		case !errors.Is(err, client.ErrTooLate) && !errors.Is(err, client.ErrDenied):
			return nil, err
		}
	}
	for _, p := range unread {
		delete(lost, p)
		err := read(p, conflicts[p].since)
		if errors.Is(err, client.ErrTooLate) { // read what remains
			delete(lost, p)
			err = read(p, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, p := range paths {
		lost[p] = conflicts[p].addTo(lost[p])
	}
	return lost, nil
}

// addTo adds the change that has made c.file, if the log lacks it.
func (c conflict) addTo(logged []Change) []Change {
	switch {
	case c.file == nil && logged == nil:
		return []Change{{Del: true}}
	case c.file == nil || c.file.Rev < c.since && logged != nil:
		return logged
	}
	i, found := slices.BinarySearchFunc(logged, c.file.Rev, func(c Change, rev int64) int { return cmp.Compare(c.Rev, rev) })
	if found {
		return logged
	}
	return slices.Insert(logged, i, changeOf(c.file, false))
}

// globAround returns the glob of the deepest directory that has all paths, which are in byte order.
func globAround(paths []string) string {
	dir := path.Dir(paths[0])
	for dir != "/" && !strings.HasPrefix(paths[len(paths)-1], dir+"/") {
		dir = path.Dir(dir)
	}
	return strings.TrimSuffix(dir, "/") + "/**"
}
