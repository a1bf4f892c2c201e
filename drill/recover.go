package drill

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/drill/cluster"
)

// lostMajority destroys the disks of a majority. The cluster is recovered from the
// remaining node with the longest log. When the lost nodes return with their old
// data, they must be rejected.
func lostMajority(x *scene) {
	nodes := shuffled(x, slices.Clone(x.c.Nodes()))
	lost, left := nodes[:x.majority()], nodes[x.majority():]
	sure := x.awaitStored(left)
	x.waitRandom(300 * time.Millisecond)
	x.addFault("destroy", nil, "kill -9 every node; %s are lost permanently", strings.Join(names(lost), ", "))
	x.killAll()
	first := x.longestLog(left)
	x.restoreNode(first, sure, "recover", "--data-dir", first.AsideDir(), "--into", first.DataDir(), "--lost", strings.Join(names(lost), ","))
	for _, n := range lost {
		n.PutBack()
		x.addFault("return", nil, "%s returns with its old data", n.Name)
		n.Start()
	}
	for _, n := range lost {
		x.checkExit(n.Name+", which was lost", n.ExitStatus(), removedStatus, n.Output(), "continued from a backup")
	}
	x.joinAgain(first)
}

func names(nodes []*cluster.Node) []string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return all
}

// awaitStored waits until the given nodes have all changes that callers have seen
// so far. It returns the time up to which that is true.
func (x *scene) awaitStored(nodes []*cluster.Node) time.Duration {
	sure := x.load.history.Now()
	rev, err := x.c.Client().Rev(x.ctx)
	x.noError(err)
	x.await(fmt.Sprintf("the remaining nodes have rev %d", rev), func() bool {
		all := x.c.Status()
		return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return all[n.Name].Rev < rev })
	})
	return sure
}

var logEnd = regexp.MustCompile(`ends at term (\d+), index (\d+)`)

// longestLog returns the node whose log ends last, according to 'doozerd recover'.
func (x *scene) longestLog(nodes []*cluster.Node) *cluster.Node {
	var best *cluster.Node
	var term, index int64
	for _, n := range nodes {
		_, out, err := x.c.RunOnce([]string{"recover", "--data-dir", n.AsideDir()}, n.LogPath()+".end")
		end := logEnd.FindStringSubmatch(out)
		if err != nil || end == nil {
			x.c.TB().Fatalf("find the end of the log of %s: %v\n%s", n.Name, err, out)
		}
		if t, i := number(end[1]), number(end[2]); best == nil || t > term || t == term && i > index {
			best, term, index = n, t, i
		}
	}
	return best
}
