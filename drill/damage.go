package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
)

// damagedDisks kills as many nodes as the cluster can lose, and damages a file of each. When
// they start again with the same flags, they must repair themselves and report it.
func damagedDisks(env *runEnv) {
	for _, n := range aMinority(env) {
		oldID := env.idOf(n)
		env.markDown(n)
		n.Kill()
		what, err := env.damageFile(n)
		env.noError(err)
		env.addFault("damaged disk", func() {
			n.Restart()
			env.checkRepaired(n, oldID)
		}, "%s of %s", what, env.label(n))
	}
}

// damageFile damages a random file of a stopped node, so that the node can't start with it.
func (env *runEnv) damageFile(n *testbed.Node) (what string, err error) {
	segments, err := filepath.Glob(filepath.Join(n.DataDir(), "log", "*.wal"))
	if err != nil || len(segments) == 0 {
		return "", fmt.Errorf("find the log of node %s: %q, %v", n.Name, segments, err)
	}
	path := []string{slices.Max(segments), filepath.Join(n.DataDir(), "state.db"), filepath.Join(n.DataDir(), "identity.json")}[env.rand.IntN(3)]
	name := filepath.Base(path)
	if env.rand.IntN(2) == 0 {
		return name + " cut short", os.Truncate(path, 100)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, err = f.Write([]byte(strings.Repeat("?", 64<<10)))
	return "garbage in " + name, err
}

// checkRepaired waits until a node votes in place of its damaged predecessor, and checks that
// it reports the repair.
func (env *runEnv) checkRepaired(n *testbed.Node, oldID string) {
	env.await("node "+n.Name+" votes under a new id, and the old one is removed", func() bool {
		named := slices.DeleteFunc(env.members(), func(m client.Member) bool { return m.Name != n.Name })
		return len(named) == 1 && named[0].Voter && fmt.Sprint(named[0].ID) != oldID
	})
	var err error
	warning := env.cluster.Status()[n.Name].Warning
	if !strings.Contains(warning, "was repaired") {
		err = fmt.Errorf("the status of node %s lacks its repair: %q", n.Name, warning)
	}
	env.addCheck("the node repairs itself", err, "node %s: %s", n.Name, warning)
}
