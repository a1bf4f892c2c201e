//go:build !dist

package main

import (
	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addMan does nothing: only builds with the tag dist write manual pages.
func addMan(*cli.Env, *cobra.Command) {}
