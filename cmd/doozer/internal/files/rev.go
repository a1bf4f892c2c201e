package files

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// revJSON is the output of rev -o json.
type revJSON struct {
	Rev   int64          `json:"rev"`
	Local *cli.LocalJSON `json:"local,omitempty"`
}

// addRev adds the verb rev. It is linearizable: it prints at least the rev of every
// write, by any client, that was acknowledged before.
func (c *command) addRev(root *cobra.Command) {
	var read cli.ReadFlags
	cmd := c.Add(root, cli.Verb{
		Use:   "rev",
		Short: "Print the current rev of the store",
		Long: `Rev prints the rev of the last change in the store. It is at least the rev of every
write that was acknowledged before the call.`,
		Examples: []string{
			"doozer watch '/app/**' --from $(($(doozer rev) + 1))   # the changes from here on",
		},
		Args: cli.Args(),
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				var from cli.LocalRead
				rev, err := db.Rev(ctx, read.Options(&from)...)
				if err != nil {
					return err
				}
				local := c.ReportAge(&from)
				return c.Print(strconv.FormatInt(rev, 10), revJSON{Rev: rev, Local: local})
			})
		},
	})
	read.AddLocal(cmd)
}
