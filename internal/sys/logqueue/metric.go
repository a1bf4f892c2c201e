package logqueue

import "github.com/prometheus/client_golang/prometheus"

// Metric returns the counter of dropped lines. It stays 0 if dropped is nil.
func Metric(dropped func() int64) prometheus.Collector {
	opts := prometheus.CounterOpts{
		Name: "doozer_stderr_dropped_lines_total",
		Help: "Log lines that were dropped because stderr was blocked, and 4 MiB of lines were waiting.",
	}
	return prometheus.NewCounterFunc(opts, func() float64 {
		if dropped == nil {
			return 0
		}
		return float64(dropped())
	})
}
