package release

import (
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"
)

// raiseLevel raises the level of a cluster as soon as all its nodes have published theirs.
func raiseLevel(t *testing.T, uri string, now programs) {
	t.Helper()
	cluster.Eventually(t, cluster.RecoverLimit, "the level rises", func() (bool, string) {
		got := play(t, uri, now, "doozer cluster level 4 2>&1")
		return got.status == 0, got.output
	})
}
