package files

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// heldLocks returns the names of the locks that have the entry of a live holder at or below path.
// It ignores errors, so that a caller who can't read the locks can still delete its files, and it leaves
// most of --timeout to the deletion.
func (c *command) heldLocks(ctx context.Context, db *client.Client, path string) []string {
	rest, ok := strings.CutPrefix(path+"/", livestate.LockDir)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout.Limit/4)
	defer cancel()
	name, _, _ := strings.Cut(rest, "/"+livestate.LockEntries+"/")
	queues, _ := lockqueue.ReadAll(ctx, db, strings.TrimSuffix(name, "/"))
	held := map[string][]string{} // names by session
	for _, q := range queues {
		for _, e := range q.Entries[:q.Holders] {
			if e.Session != "" && strings.HasPrefix(e.Path+"/", path+"/") {
				held[e.Session] = append(held[e.Session], q.Name)
			}
		}
	}
	dead, _ := inspect.Read(ctx, db, func(ps *inspect.PinnedStore) (map[string]bool, error) {
		dead := map[string]bool{}
		for id := range held {
			owner, _ := ps.Owner(ctx, id)
			dead[id] = owner.Dead
		}
		return dead, nil
	})
	var names []string
	for id, locks := range held {
		if !dead[id] {
			names = append(names, locks...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// howToFree is the advice for a user who deletes the entry of a live holder.
const howToFree = "to free a lock, stop its holder, or use 'doozer lock --break TOKEN NAME' if it is held with --keep"

// firstOf returns the first name, and the number of the others.
func firstOf(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%s (and %d more)", names[0], len(names)-1)
}
