// Package programs builds the programs of this module for tests with real processes.
//
// A test binary builds each program once, into a temporary directory that its TestMain
// must delete with Remove. These variables change what is built:
//
//	DOOZER_TEST_RACE=1       build with the race detector
//	DOOZER_TEST_BIN=path     use this doozerd
//	DOOZER_TEST_CLIENT=path  use this doozer
//	GOFLAGS                  as for any go build; canaries pass -overlay
//
// go test runs a test again if a source of its programs has changed. It ignores files outside the
// module, so pass -count=1 if a variable names a program there.
package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

const module = "github.com/doozer-store/doozer/"

// Raced reports whether the programs are built with the race detector.
func Raced() bool { return os.Getenv("DOOZER_TEST_RACE") == "1" }

// replacements names the variable that replaces a program.
var replacements = map[string]string{"cmd/doozerd": "DOOZER_TEST_BIN", "cmd/doozer": "DOOZER_TEST_CLIENT"}

var (
	mu    sync.Mutex
	dir   string               // guarded by mu; empty before the first build
	built = map[string]error{} // guarded by mu; by package
)

// Doozerd returns the path of doozerd. It puts the test into the second tier.
func Doozerd(t testing.TB) string {
	t.Helper()
	return Path(t, "cmd/doozerd")
}

// Doozer is like Doozerd for doozer.
func Doozer(t testing.TB) string {
	t.Helper()
	return Path(t, "cmd/doozer")
}

// Dir returns the directory of all programs, for PATH, after it has built doozerd and
// doozer. It puts the test into the second tier.
func Dir(t testing.TB) string {
	t.Helper()
	Doozerd(t)
	return filepath.Dir(Doozer(t))
}

// Path is like Build, but puts the test into the second tier.
func Path(t testing.TB, pkg string) string {
	t.Helper()
	need.Tier(t, need.All)
	return Build(t, pkg)
}

// Build returns the path of a program of this module, such as cmd/doozerd, in any tier.
func Build(t testing.TB, pkg string) string {
	t.Helper()
	mu.Lock()
	defer mu.Unlock()
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "doozer-programs-"); err != nil {
			t.Fatal(err)
		}
	}
	bin := filepath.Join(dir, path.Base(pkg))
	if _, tried := built[pkg]; !tried {
		built[pkg] = build(pkg, bin)
	}
	if err := built[pkg]; err != nil {
		t.Fatal(err)
	}
	return bin
}

func build(pkg, bin string) error {
	if given := os.Getenv(replacements[pkg]); given != "" {
		given, err := filepath.Abs(given)
		if err != nil {
			return err
		}
		if _, err := os.Stat(given); err != nil { // also for the cache of go test
			return err
		}
		return os.Symlink(given, bin)
	}
	// Unlike go build, go run keeps programs in the build cache, so that only the first
	// package of a test run links them. With -exec, it runs "cp PROGRAM bin".
	args := []string{"run", "-exec", "cp"}
	if Raced() {
		args = append(args, "-race")
	}
	if out, err := exec.Command("go", append(args, module+pkg, bin)...).CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", pkg, err, out)
	}
	return dependOnProgram(pkg)
}

// Remove deletes the programs. Call it after all tests.
func Remove() {
	mu.Lock()
	defer mu.Unlock()
	_ = os.RemoveAll(dir) // the system cleans up what remains
}
