// Package need selects the tests that run. DOOZER_TEST_TIER names the tier, and each
// tier includes the lower ones:
//
//	1  the default. Tests need only Go, and take a few minutes in total.
//	2  adds real processes and other programs. A missing program is a failure.
//	3  adds random seeds, exhaustive loops and whatever else takes long.
//
// A test of a higher tier begins with Tier, Slow or Program.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The tiers above the first.
const (
	All  = 2 // make test-all
	Long = 3 // make test-long
)

// AtLeast reports whether the tests of a tier run.
func AtLeast(tier int) bool {
	switch text := os.Getenv("DOOZER_TEST_TIER"); text {
	case "":
		return tier <= 1
	case "1", "2", "3":
		return tier <= int(text[0]-'0')
	default:
		panic(fmt.Sprintf("DOOZER_TEST_TIER is %q: use 1, 2 or 3", text))
	}
}

// Quick reports whether random and exhaustive tests should be small: in the first
// tier, and under the race detector.
func Quick() bool { return Race || !AtLeast(All) }

// Size returns quick if tests should be small, and otherwise full. See Quick.
func Size[T any](quick, full T) T {
	if Quick() {
		return quick
	}
	return full
}

// Slow puts a test that needs only Go, but takes seconds, into the second tier. Unlike
// Tier, it lets the test run under the race detector.
func Slow(t testing.TB) {
	t.Helper()
	if !Race {
		Tier(t, All)
	}
}

// Seed returns the seed of a random test. Only in the long tier does it differ from run
// to run. DOOZER_TEST_SEED replaces it.
func Seed() uint64 {
	if seed, err := strconv.ParseUint(os.Getenv("DOOZER_TEST_SEED"), 10, 64); err == nil {
		return seed
	}
	if AtLeast(Long) {
		return uint64(time.Now().UnixNano())
	}
	return 1
}

// Tier skips the test unless the tests of a tier run. Other projects have no tiers, so
// it skips nothing if their tests get here through a package such as redistest.
func Tier(t testing.TB, tier int) {
	t.Helper()
	if info, ok := debug.ReadBuildInfo(); ok && !strings.HasPrefix(info.Main.Path+"/", "github.com/doozer-store/doozer/") {
		return
	}
	if !AtLeast(tier) {
		t.Skipf("needs DOOZER_TEST_TIER=%d", tier)
	}
}

// Skip skips a test that the machine can't run. From the second tier on, the test fails
// instead.
func Skip(t testing.TB, why string) {
	t.Helper()
	if AtLeast(All) {
		t.Fatalf("the test can't run here: %s", why)
	}
	t.Skip(why)
}

// Program puts the test into the second tier, and checks that the program is installed.
func Program(t testing.TB, name string) {
	t.Helper()
	Tier(t, All)
	if _, err := exec.LookPath(name); err != nil {
		Skip(t, err.Error())
	}
}

// Browser is like Program for Chrome or Chromium, and returns the name of the program. It
// prefers Chrome, because Ubuntu denies a sandbox to most builds of Chromium.
func Browser(t testing.TB) string {
	t.Helper()
	name := "google-chrome"
	if _, err := exec.LookPath(name); err != nil {
		name = "chromium"
	}
	Program(t, name)
	return name
}

// Strace is like Program for strace, and also checks that it can trace.
func Strace(t testing.TB) {
	t.Helper()
	Tier(t, All)
	if err := exec.Command("strace", "-f", "-o", os.DevNull, "true").Run(); err != nil {
		Skip(t, fmt.Sprintf("strace can't trace here: %v", err))
	}
}

// Linux skips the test on other systems, which lack what it names.
func Linux(t testing.TB, what string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has " + what)
	}
}

// NoRace skips the test under the race detector, which can't find a race in it for
// the given reason. It never fails the test.
func NoRace(t testing.TB, why string) {
	t.Helper()
	if Race {
		t.Skip("not under the race detector: " + why)
	}
}
