// Package runqueue reports whether this process has fallen behind with its work.
package runqueue

import (
	"runtime"
	"runtime/metrics"
)

// Exceeds reports whether more than n goroutines wait to run for each processor.
func Exceeds(n int) bool {
	s := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(s)
	return s[0].Value.Kind() == metrics.KindUint64 && s[0].Value.Uint64() > uint64(n*runtime.GOMAXPROCS(0))
}
