//go:build dist

package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/internal/man"
)

// addMan adds the verb man, which 'make dist' runs to write the manual pages.
func addMan(env *cli.Env, root *cobra.Command) {
	env.Add(root, cli.Verb{
		Use: "man DIR", Short: "Write the manual pages to a directory", Args: cli.Args("DIR"), Exit: cli.ExitPlain,
		Run: func(_ context.Context, cmd *cobra.Command, args []string) error {
			root.RemoveCommand(cmd)
			return man.Write(root, args[0], "doozer "+cli.ThisVersion().Version, time.Now())
		},
	})
}
