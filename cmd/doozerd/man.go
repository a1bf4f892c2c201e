//go:build dist

package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/internal/man"
)

// addMan adds the command man, which 'make dist' runs to write the manual pages.
func addMan(root *cobra.Command) {
	root.AddCommand(&cobra.Command{
		Use: "man DIR", Short: "Write the manual pages into a directory", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			root.RemoveCommand(cmd)
			return man.Write(root, args[0], "doozerd "+thisVersion(), time.Now())
		},
	})
}
