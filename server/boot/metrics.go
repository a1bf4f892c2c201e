package boot

import (
	"cmp"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/internal/sys/logqueue"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// registerMetrics adds the metrics about the node as a whole to the server's metrics.
func (n *Node) registerMetrics() {
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		n.metrics.Registry().MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
	}
	flag := func(set bool) float64 {
		if set {
			return 1
		}
		return 0
	}
	for _, p := range n.problems() {
		gauge("doozer_warning", "1 while 'doozer status' shows a warning of this kind for the node, otherwise 0.", prometheus.Labels{"kind": p.kind},
			func() float64 { return flag(p.warning() != "") })
	}
	gauge("doozer_certificate_overdue",
		"1 if a certificate in the node's chain should have been renewed: less than a quarter of its lifetime and less than 30 days remain.", nil,
		func() float64 { return flag(n.auth.expiryWarning() != "") })
	if n.auth.pki {
		gauge("doozer_certificate_expiry_seconds", "Seconds until a certificate in the node's chain expires. Only with --tls.", nil,
			func() float64 { return time.Until(n.auth.keys.File().Expires()).Seconds() })
	}
	gauge("doozer_access_expiring", "Key files and access tokens of clients that expire soon, or have expired without a successor.", nil,
		func() float64 { return float64(len(n.machine.Rules().Due(time.Now()))) })
	gauge("doozer_clock_offset_seconds", "This node's clock minus the time on which a majority of the voters agree.", nil,
		func() float64 { return n.member.ClockOffset().Seconds() })
	gauge("doozer_time_ahead_seconds", "Seconds by which the time of the last change is in the future, or 0.", nil,
		func() float64 { return n.member.TimeAhead().Seconds() })
	gauge("doozer_disk_free_bytes", "Free bytes on the disk of the data directory.", nil,
		func() float64 { return float64(n.disk.freeBytes.Load()) })
	gauge("doozer_disk_reserve_bytes", "Free bytes that checkpoints, snapshots and the log may need soon. The node warns if there are fewer.", nil,
		func() float64 { return float64(n.disk.reserveBytes()) })
	n.metrics.Registry().MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "doozer_disk_repairs_total", Help: "Repairs of damage in the data directory, including those before the last start.",
	}, func() float64 { return float64(n.repairs.get(n.cfg.DataDir).Count) }))
	n.metrics.Registry().MustRegister(logqueue.Metric(n.cfg.DroppedLines))
	gauge("doozer_clients_limit", "Limit of doozer_clients. Beyond it, the cluster forgets the client that has been idle longest.", nil,
		func() (limit float64) {
			n.machine.View(func(st *store.Store) { limit = float64(st.Config().MaxClients) })
			return limit
		})
	n.metrics.Registry().MustRegister(linkMetrics{
		links: n.member.BrokenLinks,
		broken: prometheus.NewDesc("doozer_link_broken",
			"1 if this node reaches the peer only through other nodes, or not at all.", []string{"peer"}, nil),
	})
	n.metrics.Registry().MustRegister(reachMetric{n.machine, prometheus.NewDesc("doozer_undo_reach_seconds",
		"How far back the whole tree (/) and the 20 directories with most history can be reverted. +Inf if no change was dropped.",
		[]string{"dir"}, nil)})
	n.metrics.Registry().MustRegister(sizeMetrics{
		machine: n.machine,
		used: prometheus.NewDesc("doozer_directory_bytes",
			"Size of a directory that has a limit. The directory / is the whole store.", []string{"dir"}, nil),
		limit: prometheus.NewDesc("doozer_directory_limit_bytes",
			"Limit of a directory. Beyond it, the directory accepts no new data.", []string{"dir"}, nil),
	})
}

// linkMetrics is a collector for the links to the peers.
type linkMetrics struct {
	links  func() map[string]bool
	broken *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (l linkMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- l.broken }

// Collect implements prometheus.Collector.
func (l linkMetrics) Collect(ch chan<- prometheus.Metric) {
	for peer, broken := range l.links() {
		value := 0.0
		if broken {
			value = 1
		}
		ch <- prometheus.MustNewConstMetric(l.broken, prometheus.GaugeValue, value, peer)
	}
}

// sizeMetrics is a collector for the sizes and limits of directories.
type sizeMetrics struct {
	machine     *state.Machine
	used, limit *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (s sizeMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- s.used; ch <- s.limit }

// Collect implements prometheus.Collector. Without limits, the limit of the store is
// infinite.
func (s sizeMetrics) Collect(ch chan<- prometheus.Metric) {
	var usage []store.Usage
	var size int64
	s.machine.View(func(st *store.Store) {
		usage = st.Usage()
		size = st.Size()
	})
	if usage == nil {
		ch <- prometheus.MustNewConstMetric(s.used, prometheus.GaugeValue, float64(size), "/")
		ch <- prometheus.MustNewConstMetric(s.limit, prometheus.GaugeValue, math.Inf(1), "/")
	}
	for _, u := range usage {
		ch <- prometheus.MustNewConstMetric(s.used, prometheus.GaugeValue, float64(u.Used), u.Dir)
		ch <- prometheus.MustNewConstMetric(s.limit, prometheus.GaugeValue, float64(u.Limit), u.Dir)
	}
}

// maxReaches limits the directories in reachMetric. The others have fewer changes, so they
// lose theirs later.
const maxReaches = 20

// reachMetric is a collector for the reach of the history.
type reachMetric struct {
	machine *state.Machine
	desc    *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (m reachMetric) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

// Collect implements prometheus.Collector.
func (m reachMetric) Collect(ch chan<- prometheus.Metric) {
	var reaches []store.Reach
	m.machine.View(func(st *store.Store) { reaches = append(st.Reaches(maxReaches), st.Reach(nil)) })
	for _, r := range reaches {
		seconds := math.Inf(1)
		if r.Oldest > 0 {
			seconds = max(0, time.Since(time.Unix(0, r.Time)).Seconds())
		}
		ch <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, seconds, cmp.Or(r.Dir, "/"))
	}
}
