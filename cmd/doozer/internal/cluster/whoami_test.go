package cluster

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// TestKeyOfURI checks that key uses the key file that a URI names.
func TestKeyOfURI(t *testing.T) {
	program.OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		file := n.Cluster.KeyFile()
		inv := program.Do("doozer:?srv=doozer.test&key="+file, "", "key")
		if !strings.HasPrefix(inv.Stdout.String(), "file:   "+file+"\n") {
			t.Errorf("with a key: %s%s", &inv.Stdout, &inv.Stderr)
		}
		inv = program.Do("doozer:?srv=doozer.test", "", "key")
		if inv.Status != cli.StatusError || !strings.Contains(inv.Stderr.String(), "is not a key file") {
			t.Errorf("without a key: status %d: %s", inv.Status, &inv.Stderr)
		}
	})
}
