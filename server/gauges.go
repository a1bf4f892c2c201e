package server

import (
	"encoding/hex"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/internal/format/truth"
	"github.com/doozer-store/doozer/server/state"
)

// queueReporter is implemented by a Consensus, such as consensus.Node, that reports how
// many batches are queued for its writer, applier and reader.
type queueReporter interface {
	QueueLengths() (writer, applier, reader int)
}

// gaugeSample holds the values for all gauges of one scrape.
type gaugeSample struct {
	Status
	state.Stats
	writer, applier, reader int
}

// gaugeCollector is a collector that reads the state of the server, the Machine and
// consensus once per scrape.
type gaugeCollector struct {
	s     *Server
	descs []*prometheus.Desc
	read  []func(*gaugeSample) float64
}

// addServer registers the gauges of s.
func (m *Metrics) addServer(s *Server) {
	g := &gaugeCollector{s: s}
	g.addConsensus()
	g.addState()
	m.registry.MustRegister(g, timelineCollector{s})
}

// add adds a gauge. labels is empty or the name and value of a fixed label.
func (g *gaugeCollector) add(name, help string, read func(*gaugeSample) float64, labels ...string) {
	var fixed prometheus.Labels
	if len(labels) == 2 {
		fixed = prometheus.Labels{labels[0]: labels[1]}
	}
	g.descs = append(g.descs, prometheus.NewDesc(name, help, nil, fixed))
	g.read = append(g.read, read)
}

// addConsensus adds the gauges of Consensus.Status and the queue lengths. Pending
// proposals show an overload before clients receive OVERLOADED. The queue lengths
// show which part of the node can't keep up: the writer if the disk is slow, the
// applier if commands are expensive.
func (g *gaugeCollector) addConsensus() {
	g.add("doozer_term", "Raft term.", func(s *gaugeSample) float64 { return float64(s.Term) })
	g.add("doozer_index_applied", "Last applied log index.", func(s *gaugeSample) float64 { return float64(s.Applied) })
	g.add("doozer_index_committed", "Last committed log index known.", func(s *gaugeSample) float64 { return float64(s.Commit) })
	g.add("doozer_index_last", "Last log index stored.", func(s *gaugeSample) float64 { return float64(s.Last) })
	g.add("doozer_index_checkpoint", "Log index of the last checkpoint.", func(s *gaugeSample) float64 { return float64(s.Checkpoint) })
	g.add("doozer_log_size_bytes", "Bytes of the log that a restart would replay.", func(s *gaugeSample) float64 { return float64(s.LogSize) })
	g.add("doozer_leader_age_seconds", "Seconds since this node heard from a leader. "+
		"On the leader: since a majority last responded, or 0 while it responds.",
		func(s *gaugeSample) float64 { return s.Age.Seconds() })
	g.add("doozer_unconfirmed_seconds", "Seconds for which this node has waited for a majority to confirm that it is up to date, or 0.",
		func(*gaugeSample) float64 { return g.s.fresh.PendingFor().Seconds() })
	g.add("doozer_is_leader", "1 if this node is the leader, otherwise 0.", func(s *gaugeSample) float64 { return truth.Float(s.Leader != 0 && s.Leader == s.ID) })
	g.add("doozer_members", "Members of the cluster, including this node.", func(s *gaugeSample) float64 { return float64(len(s.Members)) })
	g.add("doozer_peers_connected", "Other members that this node is connected to.", func(s *gaugeSample) float64 {
		n := 0
		for _, m := range s.Members {
			if m.Connected && m.ID != s.ID {
				n++
			}
		}
		return float64(n)
	})
	g.add("doozer_proposals_waiting", "Pending writes.", func(s *gaugeSample) float64 { return float64(s.Waiting) })
	g.add("doozer_reads_waiting", "Pending confirmations by a majority, each for any number of reads.",
		func(s *gaugeSample) float64 { return float64(s.WaitingReads) })
	if _, ok := g.s.consensus.(queueReporter); !ok {
		return
	}
	const help = "Batches queued for the writer (grows with a slow disk), the applier (grows with expensive commands) or the reader."
	g.add("doozer_queue_batches", help, func(s *gaugeSample) float64 { return float64(s.writer) }, "queue", "writer")
	g.add("doozer_queue_batches", help, func(s *gaugeSample) float64 { return float64(s.applier) }, "queue", "applier")
	g.add("doozer_queue_batches", help, func(s *gaugeSample) float64 { return float64(s.reader) }, "queue", "reader")
}

// addState adds the gauges of the Machine and the hub. They include the size of
// each list, table and queue that grows with use. Each size is bounded by
// quota.Limits or by the replicated settings.
func (g *gaugeCollector) addState() {
	g.add("doozer_rev", "Last applied rev.", func(s *gaugeSample) float64 { return float64(s.Rev) })
	g.add("doozer_rev_oldest", "Oldest rev that can be read.", func(s *gaugeSample) float64 { return float64(s.Oldest) })
	g.add("doozer_files", "Files in the store.", func(s *gaugeSample) float64 { return float64(s.Files) })
	g.add("doozer_history_bytes", "Bytes of the history in memory: values and overhead.", func(s *gaugeSample) float64 { return float64(s.HistoryBytes) })
	g.add("doozer_clients", "Entries in the table of writing clients.", func(s *gaugeSample) float64 { return float64(s.Clients) })
	g.add("doozer_db_size_bytes", "Bytes of the checkpoint database, state.db.", func(s *gaugeSample) float64 { return float64(s.DBSize) })
	g.add("doozer_watchers", "Open watches and pending waits for a change.", func(s *gaugeSample) float64 { return float64(g.s.hub.Len()) })
	g.add("doozer_watch_queue_bytes", "Bytes in the queues of all watches. An event counts once for each queue.",
		func(s *gaugeSample) float64 { return float64(g.s.hub.Queued()) })
	g.add("doozer_rev_waiters", "Requests that wait for a future rev.", func(s *gaugeSample) float64 { return float64(g.s.hub.RevWaiters()) })
	g.add("doozer_quarantined", "1 if the node is quarantined because its state differs from its peers', otherwise 0.",
		func(s *gaugeSample) float64 { return truth.Float(s.Quarantined != "") })
	g.add("doozer_start_time_seconds", "Start time of the node in seconds since 1970.", func(*gaugeSample) float64 { return float64(g.s.started.UnixNano()) / 1e9 })
}

// Describe implements prometheus.Collector.
func (g *gaugeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range g.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *gaugeCollector) Collect(ch chan<- prometheus.Metric) {
	s := gaugeSample{Status: g.s.consensus.Status(), Stats: g.s.machine.Stats()}
	if q, ok := g.s.consensus.(queueReporter); ok {
		s.writer, s.applier, s.reader = q.QueueLengths()
	}
	for i, d := range g.descs {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, g.read[i](&s))
	}
}

// timelineCollector is a collector with the ids of the cluster and of its timeline. They
// are labels, so an alert can find nodes of one cluster that serve different
// timelines.
type timelineCollector struct{ s *Server }

var timelineDesc = prometheus.NewDesc("doozer_history_info", "Always 1. The label history is the id of the timeline, and changes with every restore. "+
	"Nodes of one cluster on different timelines serve different data.", []string{"cluster_id", "history"}, nil)

// Describe implements prometheus.Collector.
func (timelineCollector) Describe(out chan<- *prometheus.Desc) { out <- timelineDesc }

// Collect implements prometheus.Collector.
func (tc timelineCollector) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(timelineDesc, prometheus.GaugeValue, 1,
		hex.EncodeToString(tc.s.machine.Cluster().ID), hex.EncodeToString(tc.s.cfg.TimelineID))
}
