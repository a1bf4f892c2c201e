package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// clean deletes files that are not needed to restore states of age Keep or less.
// These are the changes up to the newest backup of at least that age, and all
// earlier backups. latest is the path of a backup that was just made.
func (a *Archiver) clean(ctx context.Context, latest string) error {
	d, err := Open(a.Dir)
	if err != nil {
		return err
	}
	for _, path := range d.oldMarks() {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, path := range d.unneeded(ctx, a.Every, a.Keep) {
		if inUse(path) {
			continue
		}
		if err := os.Remove(path); err == nil {
			a.log(path + ": deleted")
		} else if !errors.Is(err, fs.ErrNotExist) { // another archiver deleted it first
			return err
		}
	}
	return a.cleanParts(latest)
}

// inUse reports whether an archiver is writing the file.
func inUse(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return lock(f) != nil
}

// unneeded returns the files to delete. Backups come first, so that no backup
// remains without its changes if the archiver is killed in between. It returns
// nothing if the oldest backup to keep does not load.
//
// The age of a backup is its distance from the newest one, by the clocks of the
// nodes. If one of these clocks is ahead, old backups appear too old. Therefore at
// least keep/every backups remain, which is the number made within keep.
func (d *Dir) unneeded(ctx context.Context, every, keep time.Duration) (paths []string) {
	newest, ok := d.newest()
	if keep == 0 || !ok {
		return nil
	}
	first := 0 // the oldest backup to keep
	for i, b := range d.Backups {
		newer := len(d.Backups) - 1 - i
		if newest.Taken.Sub(b.Taken) >= keep && int64(newer) >= int64(keep/max(every, 1)) {
			first = i
		}
	}
	if first > 0 {
		if err := load(ctx, d.Backups[first].Path); err != nil {
			return nil
		}
	}
	for _, b := range d.Backups[:first] {
		paths = append(paths, b.Path)
	}
	for _, c := range d.changeFiles {
		if c.to <= d.Backups[first].Rev {
			paths = append(paths, c.path)
		}
	}
	return paths
}

// cleanParts deletes incomplete files of archivers that were killed. Their age is
// relative to the file latest, because this machine and the file system may have
// different clocks.
func (a *Archiver) cleanParts(latest string) error {
	now, err := os.Stat(latest)
	if errors.Is(err, fs.ErrNotExist) { // another archiver deleted it
		return nil
	}
	if err != nil {
		return err
	}
	names, err := os.ReadDir(a.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		info, err := name.Info()
		path := filepath.Join(a.Dir, name.Name())
		if err != nil || !isPart(path) || now.ModTime().Sub(info.ModTime()) < partAge || inUse(path) {
			continue
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete an incomplete file: %w", err)
		}
	}
	return nil
}
