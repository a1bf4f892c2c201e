package access

import (
	"cmp"
	"context"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// warnUnreached names the nodes that may not know a rule's removal: a node without
// contact to the majority serves local reads by the last rules that it has.
func (c *command) warnUnreached(ctx context.Context, db *client.Client) {
	nodes, err := db.Status(ctx)
	if err != nil {
		return // the removal itself succeeded
	}
	var names []string
	for _, n := range nodes {
		if !n.Reachable {
			names = append(names, cmp.Or(n.Name, n.Addr))
		}
	}
	if names != nil {
		c.Warn("no response from node " + strings.Join(names, ", ") +
			": if it still runs, it serves local reads by the old rules until it reaches a majority; after a theft, stop it")
	}
}
