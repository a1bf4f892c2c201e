package server

import (
	"sync/atomic"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Metrics holds a node's Prometheus metrics and their registry. The request
// counters are atomics in an array, so that counting needs no lookup. Gauges are
// computed when the metrics are read. Metrics is safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry

	requests [wire.VerbCount][wire.CodeCount]atomic.Uint64
	seconds  [wire.VerbCount]prometheus.Observer
	inFlight atomic.Int64

	watches       watch.Counters
	leaderChanges atomic.Uint64
	lastLeader    atomic.Uint64

	sync, commit, apply prometheus.Histogram
	checkpoint          prometheus.Histogram
	syncBytes           prometheus.Counter
	checkpointFailures  atomic.Uint64
	refusedConns        *prometheus.CounterVec // by port
	refusals            *prometheus.CounterVec // rejected calls and connections, by reason
}

// NewMetrics returns new Metrics, including metrics of the Go runtime and the
// process. Names end with the unit. Histogram buckets double, from the latency of a
// good machine to a latency that no operator would accept.
func NewMetrics() *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry()}
	seconds := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "doozer_request_seconds",
		Help:    "Seconds from a request's receipt to its response, by type of request. Streams are not included.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
	}, []string{"verb"})
	for v := range wire.VerbCount {
		m.seconds[v] = seconds.WithLabelValues(v.String())
	}
	disk := prometheus.ExponentialBuckets(0.00005, 2, 18)
	m.sync = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "doozer_log_sync_seconds", Help: "Seconds for one write and fdatasync of the log.", Buckets: disk,
	})
	m.syncBytes = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "doozer_log_bytes_total", Help: "Bytes written to the log.",
	})
	m.commit = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "doozer_commit_seconds", Help: "Seconds from proposing a log entry to its commit, on the leader.", Buckets: disk,
	})
	m.apply = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "doozer_apply_seconds", Help: "Seconds to apply a batch of committed log entries.", Buckets: prometheus.ExponentialBuckets(0.000002, 2, 18),
	})
	m.checkpoint = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "doozer_checkpoint_seconds", Help: "Seconds to write a checkpoint, including failed ones.", Buckets: prometheus.ExponentialBuckets(0.001, 2, 16),
	})
	m.refusedConns = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "doozer_connections_refused_total", Help: "Connections closed immediately because too many were open, by port.",
	}, []string{"port"})
	m.refusals = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "doozer_refused_total", Help: "Rejected calls and connections, by reason.",
	}, []string{"why"})
	for _, why := range audit.Reasons {
		m.refusals.WithLabelValues(why)
	}
	m.registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		seconds, m.sync, m.syncBytes, m.commit, m.apply, m.checkpoint, m.refusedConns, m.refusals, requestCollector{m},
		counter("doozer_checkpoint_failures_total", "Checkpoints that could not be written.", &m.checkpointFailures),
		counter("doozer_watch_events_total", "Events sent to watches. An event counts once for each watch.", &m.watches.Events),
		counter("doozer_watch_lags_total", "Times a watch's queue overflowed, so that it continued from the history.", &m.watches.Lags),
		counter("doozer_watch_resyncs_total",
			"Times the history no longer had a watch's next event, so that it started over with the current files.", &m.watches.Resyncs),
		counter("doozer_leader_changes_total", "Leader changes seen by this node.", &m.leaderChanges),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "doozer_requests_in_flight", Help: "Pending requests and open streams."}, func() float64 {
			return float64(m.inFlight.Load())
		}),
	)
	return m
}

// Registry returns the registry, to read the metrics or register more.
func (m *Metrics) Registry() *prometheus.Registry { return m.registry }

// ObserveSync records one write and fdatasync of the log.
func (m *Metrics) ObserveSync(d time.Duration, bytes int) {
	m.sync.Observe(d.Seconds())
	m.syncBytes.Add(float64(bytes))
}

// ObserveCommit records the time from proposing a log entry to its commit.
func (m *Metrics) ObserveCommit(d time.Duration) { m.commit.Observe(d.Seconds()) }

// ObserveApply records the time to apply a batch of committed entries.
func (m *Metrics) ObserveApply(d time.Duration) { m.apply.Observe(d.Seconds()) }

// ObserveCheckpoint records the duration and outcome of a checkpoint.
func (m *Metrics) ObserveCheckpoint(d time.Duration, err error) {
	m.checkpoint.Observe(d.Seconds())
	if err != nil {
		m.checkpointFailures.Add(1)
	}
}

// RefusedConnections returns the counter of rejected connections of a port.
func (m *Metrics) RefusedConnections(port string) prometheus.Counter {
	return m.refusedConns.WithLabelValues(port)
}

// refused counts a rejected call or connection.
func (m *Metrics) refused(why string) { m.refusals.WithLabelValues(why).Inc() }

// observe records a completed request.
func (m *Metrics) observe(v wire.Verb, code doozerpb.Code, d time.Duration) {
	m.count(v, code)
	m.seconds[v].Observe(d.Seconds())
}

// count records a completed request without its duration, because the duration of a
// stream means nothing.
func (m *Metrics) count(v wire.Verb, code doozerpb.Code) {
	if int(code) >= wire.CodeCount || code < 0 {
		code = doozerpb.Code_INTERNAL
	}
	m.requests[v][code].Add(1)
}

// observeLeader counts leader changes. An id of 0 means that there is no leader and
// isn't counted. observeLeader runs only when statusCache is refreshed, so it
// misses a leader that came and went in between.
func (m *Metrics) observeLeader(id uint64) {
	if id != 0 && m.lastLeader.Swap(id) != id {
		m.leaderChanges.Add(1)
	}
}

func counter(name, help string, v *atomic.Uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(v.Load()) })
}

// requestCollector exports Metrics.requests. It omits pairs of verb and code that
// haven't occurred.
type requestCollector struct{ m *Metrics }

func requestDesc() *prometheus.Desc {
	return prometheus.NewDesc("doozer_requests_total", "Completed requests and streams, by type of request and code.", []string{"verb", "code"}, nil)
}

func (c requestCollector) Describe(ch chan<- *prometheus.Desc) { ch <- requestDesc() }

func (c requestCollector) Collect(ch chan<- prometheus.Metric) {
	desc := requestDesc()
	for v := range wire.VerbCount {
		for code := range wire.CodeCount {
			if n := c.m.requests[v][code].Load(); n > 0 {
				ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n),
					v.String(), doozerpb.Code(code).String())
			}
		}
	}
}
