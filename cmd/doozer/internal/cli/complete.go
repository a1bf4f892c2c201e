package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
)

// CompletePath completes the path of a file. It reads the local state of one node,
// and returns nothing if the node does not respond within completionTimeout.
func (c *Env) CompletePath(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	dir := typed[:strings.LastIndexByte(typed, '/')+1]
	if dir == "" {
		return []string{"/"}, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	c.Timeout = TimeoutFlag{Limit: completionTimeout}
	var found []string
	err := c.WithClient(cmd.Context(), func(ctx context.Context, db *client.Client) error {
		entries, err := db.List(ctx, DirPath(dir), client.Local())
		for _, e := range entries {
			path := dir + NameOf(e)
			if strings.HasPrefix(path, typed) && len(found) < maxCompletions {
				found = append(found, path)
			}
		}
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	directive := cobra.ShellCompDirectiveNoFileComp
	if len(found) == 1 && strings.HasSuffix(found[0], "/") {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	return found, directive
}

// NameOf returns the last element of an entry's path, with a trailing slash for a
// directory.
func NameOf(e client.Info) string {
	name := e.Path[strings.LastIndexByte(e.Path, '/')+1:]
	if e.IsDir {
		name += "/"
	}
	return name
}

// DirPath returns the path of a directory without its trailing slash.
func DirPath(dir string) string {
	if dir == "/" {
		return dir
	}
	return strings.TrimSuffix(dir, "/")
}
