package cluster

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addLevel adds the verb that raises the data format of the cluster.
func (c *command) addLevel(root *cobra.Command) {
	c.addRequest(root, "level N", "Raise the data format after an upgrade",
		`Until you raise the level, a new version of doozerd writes only data that the previous
version can read, so each node can still be downgraded. All nodes must support the new
level; 'doozer status' shows when they do. A level can't be lowered.`,
		"doozer cluster level 2", func(args []string) (w client.MembersWish, err error) {
			if w.Level, err = strconv.Atoi(args[0]); err != nil || w.Level < 1 || w.Level > 1<<20 {
				return w, cli.Usagef("level %q is not a positive number", args[0])
			}
			return w, nil
		}, "N")
}
