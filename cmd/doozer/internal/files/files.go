// Package files has the commands that read, write and watch the files of a store.
package files

import (
	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// command is one invocation of a verb of this package.
type command struct{ *cli.Env }

// Register adds the verbs that read, write and watch files.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	c.addGet(root)
	c.addSet(root)
	c.addAdd(root)
	c.addDel(root)
	c.addCp(root)
	c.addMv(root)
	c.addEdit(root)
	c.addDiff(root)
	c.addTouch(root)
	c.addStat(root)
	c.addLs(root)
	c.addFind(root)
	c.addLog(root)
	c.addWait(root)
	c.addWatch(root)
	c.addTxn(root)
	c.addRev(root)
}
