// Package simtime lets simulated time pass in tests.
//
// Tests in real time should not depend on it: under the race detector, "make race" gives
// only one processor to a package whose tests depend on testing/synctest.
package simtime

import (
	"testing/synctest"
	"time"
)

// Sleep lets d pass, and then waits until all other goroutines of the bubble are durably
// blocked. Use it before a test reads state. After a plain [time.Sleep], the test would race
// with the goroutines whose timers expire at the same instant.
//
// Like [synctest.Wait], Sleep panics outside a bubble, or if two goroutines wait at once.
// So call it only on the test's main goroutine.
func Sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
