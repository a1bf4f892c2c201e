package cli

import (
	"github.com/spf13/cobra"
)

func (c *Env) addHelp(root *cobra.Command) {
	var all bool
	help := &cobra.Command{
		Use:         "help [VERB]",
		Short:       "Explain a verb",
		Long:        "Help explains a verb, as VERB --help does. Without a verb, it lists the common ones.",
		Example:     "  doozer help watch\n  doozer help --all",
		Annotations: map[string]string{"exit": "  0   done\n  64  no such verb"},
		RunE: func(_ *cobra.Command, args []string) error {
			if all {
				root.Annotations[allVerbs] = "yes"
			}
			return c.help(root, args)
		},
	}
	help.Flags().BoolVar(&all, "all", false, "list all verbs, each with a description")
	root.SetHelpCommand(help)
}

func (c *Env) help(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if cmd == root && len(rest) > 0 {
		return unknownVerb(root, rest)
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	return cmd.Help()
}
