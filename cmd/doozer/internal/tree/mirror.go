package tree

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// Changes holds the last change of each path.
type Changes map[string]client.Op

// Merge adds the later changes to c if all of them together fit into one transaction.
// It reports whether they do.
func (c Changes) Merge(later Changes) bool {
	if len(later) > 0 && (len(c)+len(later) > maxChanges || c.size()+later.size() > maxBytes) {
		return false
	}
	maps.Copy(c, later)
	return true
}

func (c Changes) size() (bytes int) {
	for _, op := range c {
		bytes += len(op.Value)
	}
	return bytes
}

// files returns the paths and values in byte order.
func (c Changes) files() (files []client.File) {
	for _, path := range slices.Sorted(maps.Keys(c)) {
		files = append(files, client.File{Path: path, Value: c[path].Value})
	}
	return files
}

// Plan returns the changes that db does not have yet.
func (c Changes) Plan(ctx context.Context, db *client.Client) (Plan, error) {
	files := c.files()
	found, err := Lookup(ctx, db, files)
	if err != nil {
		return nil, err
	}
	var p Plan
	for i, now := range found {
		if now.Err != nil && !errors.Is(now.Err, client.ErrIsDir) { // the other changes may delete a directory
			return nil, fmt.Errorf("%s: %w", files[i].Path, now.Err)
		}
		d := Difference{Name: files[i].Path, B: now.File}
		if !c[d.Name].Del {
			d.A = &files[i]
		}
		if d.A == nil && d.B != nil || d.A != nil && !now.Same {
			p = append(p, d)
		}
	}
	return p, nil
}

// PlanAll is like Plan, but also deletes the other files of db that match glob. It
// skips paths for which leave returns true.
func (c Changes) PlanAll(ctx context.Context, db *client.Client, glob string, leave func(path string) bool) (Plan, error) {
	want := source{files: func(yield func(client.File, error) bool) {
		for _, f := range c.files() {
			if !c[f.Path].Del && !yield(f, nil) {
				return
			}
		}
	}}
	return plan(want, Moment{DB: db}.files(ctx, glob, leave))
}
