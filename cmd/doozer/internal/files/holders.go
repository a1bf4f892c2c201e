package files

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// heldLocks returns the names of the locks that have the entry of a live holder at or below path.
// It serves only a warning, so it ignores errors, and leaves most of --timeout to the deletion.
func (c *command) heldLocks(ctx context.Context, db *client.Client, path string) []string {
	rest, ok := strings.CutPrefix(path+"/", line.Root+"/")
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout.Limit/4)
	defer cancel()
	name, _, _ := strings.Cut(rest, "/e/")
	queues, _ := line.All(ctx, db, strings.TrimSuffix(name, "/"))
	held := map[string][]string{} // names by session
	for _, q := range queues {
		for _, e := range q.Entries[:q.Holders] {
			if e.Session != "" && strings.HasPrefix(e.Path+"/", path+"/") {
				held[e.Session] = append(held[e.Session], q.Name)
			}
		}
	}
	owners, _ := cli.ReadOwners(ctx, db, maps.Keys(held))
	var names []string
	for id, locks := range held {
		if owner := owners[id]; owner == nil || !owner.Dead {
			names = append(names, locks...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// warnHeld reports that the holders of these locks have lost their entries.
func (c *command) warnHeld(names []string) {
	if len(names) == 0 {
		return
	}
	locks := names[0]
	if len(names) > 1 {
		locks += fmt.Sprintf(" (and %d more)", len(names)-1)
	}
	c.Warn(fmt.Sprintf("the lock %s was held, and its holder may now run beside the next one; "+
		"to free a lock, stop its holder, or use 'doozer lock --break TOKEN NAME' if it is held with --keep", locks))
}
