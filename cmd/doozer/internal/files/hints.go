package files

import (
	"context"
	"fmt"

	"github.com/doozer-store/doozer/client"
)

// hintFrom warns if --from is far ahead of the store's current rev.
func (c *command) hintFrom(ctx context.Context, db *client.Client, from int64, opts ...client.ReadOption) {
	if rev, err := db.Rev(ctx, opts...); err == nil && from > rev+1 {
		c.Warn(fmt.Sprintf("the store is at rev %d so far; waiting for changes from rev %d on", rev, from))
	}
}
