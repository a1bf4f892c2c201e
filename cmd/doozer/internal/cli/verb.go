package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

// Verb describes a verb of the program.
type Verb struct {
	Use      string // "get PATH"
	Short    string
	Long     string
	Examples []string
	Args     cobra.PositionalArgs
	Exit     string   // the exit statuses and their meaning
	Writes   bool     // the verb changes files, so errors report whether it did
	Aliases  []string // other names of the verb
	Synonyms []string // names in other programs, for the error text
	Complete bool     // complete the first argument as a path
	Run      func(ctx context.Context, cmd *cobra.Command, args []string) error
}

// Add adds v to root.
func (c *Env) Add(root *cobra.Command, v Verb) *cobra.Command {
	cmd := &cobra.Command{
		Use: v.Use, Short: v.Short, Long: v.Long, Args: v.Args, Aliases: v.Aliases, SuggestFor: v.Synonyms,
		Example:     "  " + strings.Join(v.Examples, "\n  "),
		Annotations: map[string]string{"exit": v.Exit},
		RunE: func(cmd *cobra.Command, args []string) error {
			c.started, c.verb, c.Writes = true, cmd, v.Writes
			return v.Run(cmd.Context(), cmd, args)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	if v.Writes {
		cmd.Annotations["writes"] = "true"
	}
	if v.Complete {
		cmd.ValidArgsFunction = c.CompletePath
	}
	root.AddCommand(cmd)
	return cmd
}

// AddGroup adds a verb that only has subcommands.
func (c *Env) AddGroup(root *cobra.Command, v Verb) *cobra.Command {
	v.Args = cobra.ArbitraryArgs
	v.Run = func(_ context.Context, cmd *cobra.Command, given []string) error { return UnknownVerbOf(cmd, given) }
	return c.Add(root, v)
}
