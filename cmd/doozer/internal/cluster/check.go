package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addCheck adds the cheapest check that the store accepts writes: a command that is
// committed like a write and changes nothing.
func (c *command) addCheck(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:     "check",
		Aliases: []string{"nop"},
		Short:   "Check that the cluster accepts writes",
		Long: `Check sends a command that a majority of the nodes must store, as they do for a write,
but that changes nothing. If it succeeds, the cluster accepts writes. It prints nothing.`,
		Examples: []string{
			"doozer --timeout 2s check || echo 'the cluster accepts no writes' >&2",
		},
		Args: cli.Args(),
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return db.Nop(ctx)
			})
		},
	})
}
