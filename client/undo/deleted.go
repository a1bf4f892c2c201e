package undo

// The undo of a directory's last deletion doesn't bring back the files that were deleted before.
// This file finds them.

import (
	"context"
	"maps"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// NoteDeleted adds a note for the files below dir that are missing after u, because they were deleted
// before its revs. It knows only the deletions that the history has, and ignores live state.
func (pl *Planner) NoteDeleted(ctx context.Context, now tree.StateAt, u *Undo, dir string) error {
	deleted := map[string]bool{}
	log := pl.LogOf(ctx, now.DB, fileset.Of(dir))
	for ev, err := range log(client.To(now.Rev), client.NoValues(), client.Thinned(func(int64) {})) {
		if err != nil {
			return err
		}
		isLive := livestate.KindAt(ev.Path) != livestate.None || LiveKindOf(&ev.File) != livestate.None
		if !ev.Del || isLive || ev.Rev >= u.Revs[0] {
			delete(deleted, ev.Path)
			continue
		}
		if err := now.ReserveFiles(&ev.File); err != nil {
			return err
		}
		deleted[ev.Path] = true
	}
	if len(deleted) > 0 {
		u.Notes = append(u.Notes, Note{Kind: DeletedEarlier, Paths: slices.Sorted(maps.Keys(deleted))})
	}
	return nil
}
