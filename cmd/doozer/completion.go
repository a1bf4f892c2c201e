package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addCompletion adds the verb completion, which prints the scripts that cobra
// generates. Those scripts run the hidden verb __complete, which gets paths from
// Env.CompletePath, and names from Env.CompleteName.
func addCompletion(env *cli.Env, root *cobra.Command) {
	cmd := env.Add(root, cli.Verb{
		Use:   "completion bash|zsh|fish|powershell",
		Short: "Print a completion script for a shell",
		Long: `Completion prints a script that makes a shell complete commands and flags. It
also completes what is in the store: paths, and the names of locks, nodes,
identities, rings, Redis groups and their servers.`,
		Examples: []string{
			"source <(doozer completion bash)",
			"doozer completion zsh >\"${fpath[1]}/_doozer\"",
			"doozer completion fish | source",
		},
		Args: cli.Args("SHELL"),
		Exit: cli.ExitPlain,
		Run: func(_ context.Context, _ *cobra.Command, args []string) error {
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(env.Stdout, true)
			case "zsh":
				return root.GenZshCompletion(env.Stdout)
			case "fish":
				return root.GenFishCompletion(env.Stdout, true)
			case "powershell":
				return root.GenPowerShellCompletionWithDesc(env.Stdout)
			}
			return cli.Usagef("unknown shell %q: use bash, zsh, fish or powershell", args[0])
		},
	})
	cmd.ValidArgsFunction = nil
	cmd.ValidArgs = []string{"bash", "zsh", "fish", "powershell"}
}
