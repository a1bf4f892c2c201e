package undo

// This file finds the later changes that a plan discards.

import (
	"cmp"
	"context"
	"errors"
	"slices"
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

// fewLogs is the number of files up to which their own logs are read. Only those have a file's part
// of a transaction that the history has thinned. But each log costs the node a scan of its history.
const fewLogs = 16

// readLosses returns the changes of conflicts up to now, except at the revs in undone. The
// conflicts were found among the files of scope.
func (c *Planner) readLosses(ctx context.Context, now tree.Moment, scope []fileset.Files, conflicts map[string]conflict, undone tree.Revs) (Losses, error) {
	if len(conflicts) == 0 {
		return nil, nil
	}
	lost := Losses{}
	read := func(files fileset.Files, from int64) error {
		for ev, err := range c.LogOf(ctx, now.DB, files)(client.From(from), client.To(now.Rev), client.NoValues(), client.Thinned(func(int64) {})) {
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
	first := now.Rev
	var own []fileset.Files
	for path, found := range conflicts {
		first = min(first, found.since)
		own = append(own, fileset.Files{Globs: []string{path}})
	}
	if len(own) <= fewLogs {
		scope = own
	}
	for _, files := range scope {
		err := read(files, first)
		if errors.Is(err, client.ErrTooLate) { // read what remains
			err = read(files, 0)
		}
		if err != nil && !errors.Is(err, client.ErrDenied) { // a rule may except all files of a glob
			return nil, err
		}
	}
	for path, found := range conflicts {
		changes := lost[path] // globs may overlap
		slices.SortFunc(changes, func(a, b Change) int { return cmp.Compare(a.Rev, b.Rev) })
		lost[path] = found.addTo(slices.CompactFunc(changes, func(a, b Change) bool { return a.Rev == b.Rev }))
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
