package tree

import (
	"context"
	"errors"
	"math"
	"path"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// dirCounter follows which directories a sequence of transactions creates and removes.
type dirCounter struct {
	db *client.Client
	// entries has the number of entries of each known directory. 0 means that it is missing.
	entries map[string]int64
}

// read reads the number of entries of the unknown directories above ops. If the caller
// may not read a directory, read assumes that it always exists.
func (d *dirCounter) read(ctx context.Context, ops []client.Op) error {
	var unknown []string
	for _, op := range ops {
		for dir := range parents(op.Path) {
			if _, known := d.entries[dir]; known {
				break
			}
			d.entries[dir] = 0
			unknown = append(unknown, dir)
		}
	}
	counts := make([]int64, len(unknown))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxReads)
	for i, dir := range unknown {
		g.Go(func() error {
			switch info, err := d.db.Stat(ctx, dir); {
			case dir == "/" || errors.Is(err, client.ErrDenied):
				counts[i] = math.MaxInt32
			case err == nil && info.IsDir:
				counts[i] = info.Len
			case !errors.Is(err, client.ErrNotExist) && !errors.Is(err, client.ErrNotDir):
				return err
			}
			return nil
		})
	}
	err := g.Wait()
	for i, dir := range unknown {
		d.entries[dir] = counts[i]
	}
	return err
}

// count records that file appears, if sign is 1, or disappears, if it is -1. It calls grow
// for each directory that appears or disappears with it.
func (d *dirCounter) count(file string, sign int64, grow func(path string, bytes int64)) {
	for dir := path.Dir(file); ; dir = path.Dir(dir) {
		before := d.entries[dir]
		d.entries[dir] += sign
		if before != 0 && d.entries[dir] != 0 {
			return
		}
		grow(dir, sign*store.DirSize(dir))
	}
}
