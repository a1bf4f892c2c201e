package testbed

import (
	"math/rand"
	"os"
	"strconv"
	"time"
)

// TB is the part of testing.TB that the harness needs. Programs provide their own
// implementation.
type TB interface {
	Helper()
	Name() string
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Failed() bool
	Cleanup(func())
	TempDir() string
}

const pollEvery = 10 * time.Millisecond

// Eventually calls fn until it returns true. It fails the test with the last state
// if that takes longer than timeout. what describes the condition.
func Eventually(t TB, timeout time.Duration, what string, fn func() (ok bool, state string)) {
	t.Helper()
	if state, ok := Poll(timeout, fn); !ok {
		t.Fatalf("condition not met within %v: %s\nlast state: %s", timeout, what, state)
	}
}

// Poll is like Eventually, but returns false instead of failing the test.
func Poll(timeout time.Duration, fn func() (ok bool, state string)) (state string, ok bool) {
	deadline := time.Now().Add(timeout)
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		ok, state = fn()
		if ok || time.Now().After(deadline) {
			return state, ok
		}
		<-tick.C
	}
}

// Long reports whether the long tier of the tests runs.
func Long() bool { return os.Getenv("DOOZER_TEST_TIER") == "3" }

// Scale returns long in the long tier of the tests, and short otherwise.
func Scale(short, long int) int {
	if Long() {
		return long
	}
	return short
}

// Rand returns a random source. Only in the long tier does its seed differ from run to
// run. If the test fails, its log contains the seed.
func Rand(t TB) *rand.Rand {
	seed := int64(1)
	if Long() {
		seed = time.Now().UnixNano()
	}
	if s, err := strconv.ParseInt(os.Getenv("DOOZER_TEST_SEED"), 10, 64); err == nil {
		seed = s
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("DOOZER_TEST_SEED=%d", seed)
		}
	})
	return rand.New(rand.NewSource(seed))
}

// RecoverLimit bounds the time until a cluster accepts writes again. Only a hang
// exceeds it.
const RecoverLimit = 2 * time.Minute
