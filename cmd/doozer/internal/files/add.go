package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addAdd adds the verb add, which is set --if-missing. Scripts use it to select one
// of many callers: all others get status 1. A retry by the client does not count as
// another call.
func (c *command) addAdd(root *cobra.Command) {
	flags := setFlags{writeFlags: writeFlags{missing: true}}
	cmd := c.Add(root, cli.Verb{
		Use:      "add PATH [VALUE]",
		Synonyms: []string{"create", "new"},
		Short:    "Write a file only if it does not exist",
		Long: `Add is set --if-missing: it writes a file only if it does not exist, and prints the rev
of the change. If several programs add the same path, exactly one succeeds.`,
		Examples: []string{
			"doozer add /jobs/nightly/owner -- \"$(hostname)\" && ./run-nightly",
		},
		Args:     cli.Args("PATH", "[VALUE]"),
		Exit:     exitWrite,
		Complete: true,
		Writes:   true,
		Run: func(ctx context.Context, cmd *cobra.Command, args []string) error {
			return c.set(ctx, cmd, args, &flags)
		},
	})
	c.valueFlags(cmd)
	cli.AddMessage(cmd, &flags.message)
	flags.addFile(cmd)
}
