package clients_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

// start starts a cluster. Programs that the test starts find it, and the program
// doozer, through their environment.
func start(t *testing.T, o testbed.Options) *testbed.Cluster {
	t.Helper()
	dir := programs.Dir(t)
	o.Binary = filepath.Join(dir, "doozerd")
	c := testbed.Start(t, o)
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("DOOZER_URI", c.URI())
	return c
}
