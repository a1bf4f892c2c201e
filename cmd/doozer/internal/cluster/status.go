package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sleep"
)

// addStatus adds the verb status. It does not wait until a node responds, because
// it must also report that none does. It queries every node over a separate
// connection, and prints the table whatever the exit status is.
func (c *command) addStatus(root *cobra.Command) {
	var watch, wide bool
	cmd := c.Add(root, cli.Verb{
		Use:      "status",
		Synonyms: []string{"health"},
		Short:    "Show the state of all nodes",
		Long: `Status queries every node and prints a row for each: its role (* marks the leader), its
rev and how many revs it is behind the leader, the age of its data (the time since it
last heard from a leader), and the size of its database and of its log. It does not need
a majority, and reports whether there is one. If the nodes belong to several clusters,
it shows each cluster and fails.`,
		Examples: []string{
			"doozer status",
			"doozer status -o json | jq .ok",
			"doozer status --watch",
			"watch doozer status",
		},
		Args: cli.Args(),
		Exit: `  0   a majority of the voters and the leader are reachable, and all nodes
      belong to one cluster
  2   otherwise, and for any error
  64  usage`,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			show := func(ctx context.Context, db *client.Client) error { return c.status(ctx, db, wide) }
			if watch {
				return c.repeat(ctx, show)
			}
			return c.WithClient(ctx, show, client.WithoutWait())
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "update the output every second, until interrupted")
	cmd.Flags().BoolVar(&wide, "wide", false, "also show the free space on each node's disk")
}

// repeat calls show every second, with a new client each time because the set of
// nodes may change. On a terminal, each output replaces the previous one.
func (c *command) repeat(ctx context.Context, show func(context.Context, *client.Client) error) error {
	for {
		if cli.IsTerminal(c.Out) && c.Format == cli.FormatText {
			c.Stdout.WriteString("\x1b[H\x1b[2J")
		}
		err := c.WithClient(ctx, show, client.WithoutWait())
		if flushErr := c.Stdout.Flush(); flushErr != nil || errors.Is(err, client.ErrBadTarget) {
			return errors.Join(flushErr, err)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			c.Warn(cli.Reason(err))
		}
		if sleep.For(ctx, time.Second) != nil {
			return nil
		}
	}
}

func (c *command) status(ctx context.Context, db *client.Client, wide bool) error {
	nodes, err := db.Status(ctx)
	if err != nil {
		return err
	}
	found := newClusters(nodes)
	for _, h := range found {
		h.wide = wide
	}
	if c.Format == cli.FormatJSON {
		err = cli.PrintJSON(c.Stdout, found.json())
	} else {
		err = found.print(c.Stdout)
	}
	if err != nil {
		return err
	}
	return found.err()
}
