package tree

import (
	"context"

	"github.com/doozer-store/doozer/client"
)

// Remove deletes all files that exist below dir at one rev. It stops at a file that
// was written since that rev, and leaves files that were created since.
func Remove(ctx context.Context, db *client.Client, dir, message string) (Done, error) {
	rev, err := db.Rev(ctx)
	if err != nil {
		return Done{}, err
	}
	return changes(func(ctx context.Context, b *batch) error {
		for f, err := range db.Walk(ctx, dir+"/**", client.NoValues(), client.AtRev(rev)) {
			if err == nil {
				err = b.add(ctx, []client.Cond{b.expect(f.Path, &f)}, client.DelOp(f.Path))
			}
			if err != nil {
				return err
			}
		}
		return nil
	}).run(ctx, db, message)
}
