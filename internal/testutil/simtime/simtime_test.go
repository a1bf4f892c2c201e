package simtime

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Sleep waits for the work that is due at its last instant, and lets no more time pass.
func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timers = 100
		var finished atomic.Int64
		for range timers {
			time.AfterFunc(time.Second, func() {
				runtime.Gosched() // lets the test overtake, unless it waits
				finished.Add(1)
			})
		}
		began := time.Now()
		Sleep(time.Second)
		if got := finished.Load(); got != timers {
			t.Errorf("%d timers have finished, want %d", got, timers)
		}
		if got := time.Since(began); got != time.Second {
			t.Errorf("%v has passed, want 1s", got)
		}
	})
}
