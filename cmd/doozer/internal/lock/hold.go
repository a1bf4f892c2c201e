package lock

import (
	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// command is one invocation of lock, locks, elect or run.
type command struct{ *cli.Env }

// Register adds lock, locks, elect and run.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	c.addLock(root)
	c.addLocks(root)
	c.addElect(root)
	c.addRun(root)
}
