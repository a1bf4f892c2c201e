// Package poll waits in tests for a state that has no signal. It works in real and in
// simulated time, and imports nothing of this module, so the tests of any package can
// use it.
package poll

import (
	"errors"
	"testing"
	"time"
)

const limit = 2 * time.Minute // only a hang exceeds it

var errFalse = errors.New("the condition is false")

// Until calls ok until it returns true. After two minutes, it fails the test with what,
// which describes the state.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	Retry(t, what, func() error {
		if ok() {
			return nil
		}
		return errFalse
	})
}

// Retry is like Until, but calls f until it returns nil, and reports the last error.
func Retry(t testing.TB, what string, f func() error) {
	t.Helper()
	began := time.Now()
	for err := f(); err != nil; err = f() {
		waited := time.Since(began)
		if waited > limit {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(time.Millisecond + min(waited/50, 50*time.Millisecond)) // a long wait needs few calls
	}
}
