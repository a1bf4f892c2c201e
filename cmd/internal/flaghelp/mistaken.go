package flaghelp

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Mistaken reports whether a command line has asked for the help of cmd by mistake, as
// 'backup -h node1 FILE' and 'ls -lh /' do. The help's status 0 would look like success.
// --help is never a mistake. Nor is -h as the last word, or before a subcommand of cmd.
func Mistaken(cmd *cobra.Command, line []string) bool {
	isLong := func(word string) bool { return word == "--help" || strings.HasPrefix(word, "--help=") }
	if !cmd.Flags().Changed("help") || slices.ContainsFunc(line, isLong) {
		return false
	}
	i := slices.Index(line, "-h")
	if i < 0 {
		return true
	}
	if line[len(line)-1] == "-h" {
		return false
	}
	sub, _, _ := cmd.Find(line[i+1 : i+2]) // an unknown word yields cmd itself
	return sub == cmd
}
