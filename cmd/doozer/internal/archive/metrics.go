package archive

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/doozer-store/doozer/client/archive"
)

// Limits of the metrics port.
const (
	// scrapeTimeout closes a connection that is idle, or slow to send or read.
	scrapeTimeout = 10 * time.Second
	// maxScrapes is the maximum number of concurrent requests. Further ones get 503.
	maxScrapes = 4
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

// archiveMetrics returns the metrics of an archiver. copyStamp is the value of --copy-stamp.
func archiveMetrics(a *archive.Archiver, copyStamp string) *prometheus.Registry {
	started := time.Now()
	lag := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_lag_seconds",
		Help: "Seconds since the archive last had all changes, or since the archiver started.",
	}, func() float64 {
		return min(time.Since(started), time.Since(a.Health().Confirmed)).Seconds()
	})
	backupOK := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_backup_ok",
		Help: "1 if the last backup that was due has loaded and still exists, otherwise 0.",
	}, func() float64 {
		if a.Health().BackupOK {
			return 1
		}
		return 0
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(lag, backupOK)
	if copyStamp == "" {
		return registry
	}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_copy_lag_seconds",
		Help: "Age of the file in --copy-stamp, up to which the copy is complete. " +
			"While the file is missing or dated in the future, seconds since the archiver started.",
	}, func() float64 {
		info, err := os.Stat(copyStamp)
		if err != nil || time.Until(info.ModTime()) > archive.ClockLimit {
			return time.Since(started).Seconds()
		}
		return max(time.Since(info.ModTime()), 0).Seconds()
	}))
	return registry
}

// serveMetrics serves /metrics at addr until stop is called.
func serveMetrics(registry *prometheus.Registry, addr string) (stop func(), err error) {
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--web: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes}))
	s := &http.Server{Handler: mux, ReadTimeout: scrapeTimeout, WriteTimeout: scrapeTimeout}
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(lis) }) // it retries temporary errors, so it runs until Close
	return func() {
		_ = s.Close() // the process is about to exit
		wg.Wait()
	}, nil
}
