package cluster_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// raced reports whether the programs are built with the race detector.
var raced = os.Getenv("DOOZER_TEST_RACE") == "1"

// doozerd and doozer build a program once, and return its path. DOOZER_TEST_BIN and
// DOOZER_TEST_CLIENT replace them with existing programs.
var (
	doozerd = sync.OnceValues(func() (string, error) { return build("doozerd", "DOOZER_TEST_BIN") })
	doozer  = sync.OnceValues(func() (string, error) { return build("doozer", "DOOZER_TEST_CLIENT") })
)

// build builds a program, unless the environment variable names one.
func build(name, variable string) (string, error) {
	if bin := os.Getenv(variable); bin != "" {
		return bin, nil
	}
	dir, err := buildDir()
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, name)
	args := []string{"build", fmt.Sprintf("-race=%t", raced), "-o", bin, "github.com/doozer-store/doozer/cmd/" + name}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go %v: %w\n%s", args, err, out)
	}
	return bin, nil
}

var buildDir = sync.OnceValues(func() (dir string, err error) {
	built, err = os.MkdirTemp("", "doozer-cluster-")
	return built, err
})

// built is the directory of the programs that were built, or empty. TestMain removes
// it.
var built string
