package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/readiness"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/duration"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// readyPause is the time between two checks of cluster ready --wait.
const readyPause = 500 * time.Millisecond

// readyJSON is the output of cluster ready -o json.
type readyJSON struct {
	Ready    bool     `json:"ready"`
	Voters   []string `json:"voters,omitempty"`   // only if it is ready
	Warnings []string `json:"warnings,omitempty"` // likewise
	Reason   string   `json:"reason,omitempty"`   // only if it is not

	tooSmall bool // see readiness.ErrTooSmall
}

func (c *command) addReady(root *cobra.Command) {
	var wait time.Duration
	cmd := c.Add(root, cli.Verb{
		Use:   "ready",
		Short: "Check that you may stop the next node",
		Long: `Ready succeeds only if the cluster would accept writes without any one of its
voters. Otherwise it says whom it waits for. Run it before each stop of a
rolling restart or an upgrade.

It makes a test write, which changes no file. Each voter must store that write,
answer this machine, have a direct link to each other voter, and have 64 MiB of
free disk space. There must be at least three voters, and no pending change of
members. Standbys may be down. A yes comes with the voters' warnings, on stderr.

A store of one or two nodes is not ready until further nodes have joined.

A yes takes 2.5 s, because nodes need that long to notice a broken link. It
reserves nothing: two people who both get a yes may not both stop a node.`,
		Examples: []string{
			"doozer cluster ready",
			"doozer cluster ready --wait 5m && echo 'restart the next node'",
		},
		Args: cli.Args(),
		Exit: `  0   you may stop any one node
  1   you may not, or that is unknown
  2   any other error
  64  usage`,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			if wait < 0 {
				return cli.Usagef("--wait %v is negative; give a time such as 5m", wait)
			}
			verdict, err := c.awaitReady(ctx, wait)
			if err != nil {
				return err
			}
			return c.printReady(verdict)
		},
	})
	cmd.Flags().VarP(duration.Flag(&wait, 0), "wait", "w", "repeat the check until it succeeds, for up to this time")
}

// awaitReady repeats checkReady until the cluster is ready or wait has passed. It prints each new
// reason for waiting.
func (c *command) awaitReady(ctx context.Context, wait time.Duration) (readyJSON, error) {
	deadline := time.Now().Add(wait)
	printed := ""
	for {
		verdict, err := c.checkReady(ctx)
		if err != nil || verdict.Ready || !time.Now().Before(deadline) {
			return verdict, err
		}
		if verdict.Reason != printed {
			c.Warn("waiting: " + cli.Escape(verdict.Reason))
			c.warnTooSmall(verdict)
			printed = verdict.Reason
		}
		if err := sleep.For(ctx, readyPause); err != nil {
			return verdict, err
		}
	}
}

// checkReady uses a new client each time, because the nodes and the timeline may change.
func (c *command) checkReady(ctx context.Context) (verdict readyJSON, err error) {
	err = c.WithCalls(ctx, func(ctx context.Context, db *client.Client) error {
		ready, err := readiness.Check(ctx, db)
		verdict = readyJSON{Ready: err == nil, Voters: ready.Voters, Warnings: ready.Warnings, tooSmall: errors.Is(err, readiness.ErrTooSmall)}
		if err != nil {
			verdict.Reason = err.Error()
		}
		if errors.Is(err, readiness.ErrNoAnswer) {
			verdict.Reason += "; " + noAnswerAdvice
		}
		return ctx.Err()
	}, client.WithoutWait())
	return verdict, err
}

func (c *command) printReady(verdict readyJSON) error {
	if c.Format == cli.FormatJSON {
		if err := cli.PrintJSON(c.Stdout, verdict); err != nil {
			return err
		}
	} else if verdict.Ready {
		fmt.Fprintf(c.Stdout, "you may stop any one of %s\n", cli.Escape(strings.Join(verdict.Voters, ", ")))
	}
	for _, w := range verdict.Warnings {
		c.Warn(cli.Escape(w))
	}
	c.warnTooSmall(verdict)
	if !verdict.Ready {
		return cli.Exit(cli.StatusCondition, errors.New("don't stop a node yet: "+cli.Escape(verdict.Reason)))
	}
	return nil
}

// warnTooSmall explains a verdict that stays the same until further nodes join.
func (c *command) warnTooSmall(verdict readyJSON) {
	if verdict.tooSmall {
		c.Warn("a store of fewer than three nodes can't serve during a restart: accept that pause, or add nodes")
	}
}
