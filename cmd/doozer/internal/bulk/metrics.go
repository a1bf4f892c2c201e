package bulk

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// copyMetrics describe the progress of a copy. They are safe for concurrent use.
type copyMetrics struct {
	registry *prometheus.Registry
	rev      prometheus.Gauge
	changes  prometheus.Counter
	asOf     atomic.Int64 // in nanoseconds since 1970; at first, the start of load
}

func newCopyMetrics() *copyMetrics {
	m := &copyMetrics{
		registry: prometheus.NewRegistry(),
		rev: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "doozer_copy_source_rev",
			Help: "Rev of the source that the copy has reached; 0 until it is complete.",
		}),
		changes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "doozer_copy_changes_total",
			Help: "Files written or deleted in the copy.",
		}),
	}
	m.asOf.Store(time.Now().UnixNano())
	lag := prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "doozer_copy_lag_seconds", Help: "The copy has all changes of the source that are older than this."},
		func() float64 { return max(time.Since(time.Unix(0, m.asOf.Load())), 0).Seconds() })
	m.registry.MustRegister(m.rev, m.changes, lag)
	return m
}

// reached records that the copy has all changes of a step.
func (m *copyMetrics) reached(end endJSON) {
	m.rev.Set(float64(end.Complete))
	if !end.AsOf.IsZero() {
		m.asOf.Store(end.AsOf.UnixNano())
	}
}

// incomplete records that all files of the copy have to be compared with the source.
func (m *copyMetrics) incomplete() { m.rev.Set(0) }
