package services

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/barrier"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

func (c *command) addBarrier(root *cobra.Command) {
	var count cli.CountFlag
	cmd := c.Add(root, cli.Verb{
		Use:   "barrier --count N NAME",
		Short: "Wait until N callers have arrived",
		Long: `Barrier waits until N callers have arrived at the barrier NAME, on any machines.
Then all of them continue, and the barrier is closed for the next N callers.
Barrier has no time limit unless you set --timeout.`,
		Examples: []string{"doozer barrier --count 3 start && ./start"},
		Args:     cli.Args("NAME"),
		Exit:     "  0   all callers have arrived\n  2   any other error, including --timeout\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			if count == 0 {
				return cli.Usagef("missing flag --count")
			}
			return c.WithUnbounded(ctx, func(ctx context.Context, db *client.Client) error {
				s, err := session.Open(ctx, db)
				if err != nil {
					return err
				}
				defer s.Close()
				err = asUsage(barrier.Wait(ctx, s, args[0], int(count)))
				if errors.Is(err, context.DeadlineExceeded) {
					return fmt.Errorf("fewer than %d callers arrived within %v", count, c.Timeout.Limit)
				}
				return err
			})
		},
	})
	cmd.Flags().VarP(&count, "count", "n", "number of callers to wait for; must be the same for all callers")
}
