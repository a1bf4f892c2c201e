package files

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// recordHelp explains the output of watch and wait.
const recordHelp = `The output for a change is

    PATH REV set|del LEN
    VALUE

LEN is the number of bytes in VALUE, which may contain newlines. After del it is 0. With
-o json, each change is one object on one line.`

// addWait adds the verb wait. It is watch for a single change, with two
// differences. It does not resync: a --from before the start of the history is an
// error, because the first change may be missing from the history. And if --timeout
// expires, the status is 2, because there is no change to print.
func (c *command) addWait(root *cobra.Command) {
	var from cli.RevFlag
	cmd := c.Add(root, cli.Verb{
		Use:   "wait GLOB",
		Short: "Wait for a change of the files that match a glob",
		Long: `Wait prints the next change of a file that matches a glob, and exits. With --from R, it
prints the first change at rev R or later, which may already have happened. To miss no
change, use the rev after the last change that you have seen. Wait has no time limit
unless you set --timeout. It also waits for a store that is not running yet.

` + recordHelp + "\n\n" + globHelp,
		Examples: []string{
			"doozer wait /app/config",
			"doozer wait '/jobs/*/done' --from 121 --timeout 1m",
		},
		Args: cli.Args("GLOB"),
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			within, cancel := c.UntilUnread(ctx)
			defer cancel()
			err := c.WithUnbounded(within, func(ctx context.Context, db *client.Client) error {
				if err := cli.CheckGlob(ctx, db, args[0], client.Local()); err != nil {
					return err
				}
				ev, err := db.Wait(ctx, args[0], int64(from))
				if err != nil {
					return c.waitError(ctx, err)
				}
				return printEvent(c.Stdout, c.Format, ev)
			})
			if within.Err() != nil && ctx.Err() == nil {
				return nil // the reader of stdout is gone
			}
			return err
		},
	})
	cmd.Flags().Var(&from, "from", "print the first change at this rev or later")
}

// errNoChange reports that --timeout has expired.
var errNoChange = errors.New("no change within --timeout")

// waitError returns errNoChange if ctx has reached its deadline, unless the store
// is unreachable.
func (c *command) waitError(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.Is(err, client.ErrUnreachable) {
		return errNoChange
	}
	return err
}
