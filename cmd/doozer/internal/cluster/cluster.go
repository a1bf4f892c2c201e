package cluster

import (
	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// command is one invocation of a verb of this package.
type command struct{ *cli.Env }

// Register adds the verbs about nodes.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	c.addWhoami(root)
	c.addKey(root)
	c.addCheck(root)
	c.addStatus(root)
	c.addCluster(root)
	c.addVersion(root)
}
