package services

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/sequence"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

func (c *command) addSequence(root *cobra.Command) {
	var count cli.CountFlag = 1
	cmd := c.Add(root, cli.Verb{
		Use:   "sequence NAME",
		Short: "Print unique numbers",
		Long: `Sequence prints the next number of the sequence NAME, or the next --count
numbers. The first number is 1, and no number is ever used twice. In a store
that was restored from a backup, all sequences therefore continue or begin at
very high numbers. Programs use package client/sequence, which reserves blocks
of numbers.`,
		Examples: []string{"doozer sequence order", "doozer sequence order --count 100 >numbers"},
		Args:     cli.Args("NAME"),
		Exit:     cli.ExitPlain,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				seq, err := sequence.Open(db, args[0], int(count))
				if err != nil {
					return asUsage(err)
				}
				for range count {
					n, err := seq.Next(ctx)
					if err != nil {
						return err
					}
					err = c.Print(strconv.FormatInt(n, 10), struct {
						Number int64 `json:"number"`
					}{n})
					if err != nil {
						return err
					}
				}
				return nil
			})
		},
	})
	cmd.Flags().VarP(&count, "count", "n", "how many numbers to print")
}
