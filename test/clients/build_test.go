package clients_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

func TestMain(m *testing.M) {
	code := m.Run()
	os.RemoveAll(built)
	os.Exit(code)
}

// built is the directory of the programs, or empty. TestMain removes it.
var built string

// programs builds doozer, doozerd and godriver once, and returns their directory.
var programs = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "doozer-clients-")
	if err != nil {
		return "", err
	}
	built = dir
	args := []string{"build", "-o", dir + "/", "github.com/doozer-store/doozer/cmd/doozer", "github.com/doozer-store/doozer/cmd/doozerd", "./godriver"}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go %v: %w\n%s", args, err, out)
	}
	return dir, nil
})

// start starts a cluster. Programs that the test starts find it, and the program
// doozer, through their environment.
func start(t *testing.T, o cluster.Options) *cluster.Cluster {
	t.Helper()
	need.Tier(t, need.All)
	dir, err := programs()
	if err != nil {
		t.Fatal(err)
	}
	o.Binary = filepath.Join(dir, "doozerd")
	c := cluster.Start(t, o)
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("DOOZER_URI", c.URI())
	return c
}
