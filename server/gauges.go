package server

import (
	"encoding/hex"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/server/state"
)

// queues is implemented by a Consensus, such as consensus.Node, that reports how
// many batches are queued for its writer, applier and reader.
type queues interface {
	QueueLengths() (writer, applier, reader int)
}

// sample holds the values for all gauges of one scrape.
type sample struct {
	Status
	state.Stats
	writer, applier, reader int
}

// gauges is a collector that reads the state of the server, the Machine and
// consensus once per scrape.
type gauges struct {
	s     *Server
	descs []*prometheus.Desc
	read  []func(*sample) float64
}

// addServer registers the gauges of s.
func (m *Metrics) addServer(s *Server) {
	g := &gauges{s: s}
	g.addConsensus()
	g.addState()
	m.registry.MustRegister(g, historyInfo{s})
}

// add adds a gauge. labels is empty or the name and value of a fixed label.
func (g *gauges) add(name, help string, read func(*sample) float64, labels ...string) {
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
func (g *gauges) addConsensus() {
	g.add("doozer_term", "Raft term.", func(s *sample) float64 { return float64(s.Term) })
	g.add("doozer_index_applied", "Last applied log index.", func(s *sample) float64 { return float64(s.Applied) })
	g.add("doozer_index_committed", "Last committed log index known.", func(s *sample) float64 { return float64(s.Commit) })
	g.add("doozer_index_last", "Last log index stored.", func(s *sample) float64 { return float64(s.Last) })
	g.add("doozer_index_checkpoint", "Log index of the last checkpoint.", func(s *sample) float64 { return float64(s.Checkpoint) })
	g.add("doozer_log_size_bytes", "Bytes of the log that a restart would replay.", func(s *sample) float64 { return float64(s.LogSize) })
	g.add("doozer_leader_age_seconds", "Seconds since this node heard from a leader. "+
		"On the leader: since a majority last responded, or 0 while it responds.",
		func(s *sample) float64 { return s.Age.Seconds() })
	g.add("doozer_unconfirmed_seconds", "Seconds for which this node has waited for a majority to confirm that it is up to date, or 0.",
		func(*sample) float64 { return g.s.fresh.Wait().Seconds() })
	g.add("doozer_is_leader", "1 if this node is the leader, otherwise 0.", func(s *sample) float64 { return oneIf(s.Leader != 0 && s.Leader == s.ID) })
	g.add("doozer_members", "Members of the cluster, including this node.", func(s *sample) float64 { return float64(len(s.Members)) })
	g.add("doozer_peers_connected", "Other members that this node is connected to.", func(s *sample) float64 {
		n := 0
		for _, m := range s.Members {
			if m.Connected && m.ID != s.ID {
				n++
			}
		}
		return float64(n)
	})
	g.add("doozer_proposals_waiting", "Pending writes.", func(s *sample) float64 { return float64(s.Waiting) })
	g.add("doozer_reads_waiting", "Pending confirmations by a majority, each for any number of reads.",
		func(s *sample) float64 { return float64(s.WaitingReads) })
	if _, ok := g.s.consensus.(queues); !ok {
		return
	}
	const help = "Batches queued for the writer (grows with a slow disk), the applier (grows with expensive commands) or the reader."
	g.add("doozer_queue_batches", help, func(s *sample) float64 { return float64(s.writer) }, "queue", "writer")
	g.add("doozer_queue_batches", help, func(s *sample) float64 { return float64(s.applier) }, "queue", "applier")
	g.add("doozer_queue_batches", help, func(s *sample) float64 { return float64(s.reader) }, "queue", "reader")
}

// addState adds the gauges of the Machine and the hub. They include the size of
// each list, table and queue that grows with use. Each size is bounded by
// quota.Limits or by the replicated settings.
func (g *gauges) addState() {
	g.add("doozer_rev", "Last applied rev.", func(s *sample) float64 { return float64(s.Rev) })
	g.add("doozer_rev_oldest", "Oldest rev that can be read.", func(s *sample) float64 { return float64(s.Oldest) })
	g.add("doozer_files", "Files in the store.", func(s *sample) float64 { return float64(s.Files) })
	g.add("doozer_history_bytes", "Bytes of the history in memory: values and overhead.", func(s *sample) float64 { return float64(s.HistoryBytes) })
	g.add("doozer_clients", "Entries in the table of writing clients.", func(s *sample) float64 { return float64(s.Clients) })
	g.add("doozer_db_size_bytes", "Bytes of the checkpoint database, state.db.", func(s *sample) float64 { return float64(s.DBSize) })
	g.add("doozer_watchers", "Open watches and pending waits for a change.", func(s *sample) float64 { return float64(g.s.hub.Len()) })
	g.add("doozer_watch_queue_bytes", "Bytes in the queues of all watches. An event counts once for each queue.",
		func(s *sample) float64 { return float64(g.s.hub.Queued()) })
	g.add("doozer_rev_waiters", "Requests that wait for a future rev.", func(s *sample) float64 { return float64(g.s.hub.RevWaiters()) })
	g.add("doozer_quarantined", "1 if the node is quarantined because its state differs from its peers', otherwise 0.",
		func(s *sample) float64 { return oneIf(s.Quarantined != "") })
	g.add("doozer_start_time_seconds", "Start time of the node in seconds since 1970.", func(*sample) float64 { return float64(g.s.started.UnixNano()) / 1e9 })
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Describe implements prometheus.Collector.
func (g *gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range g.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *gauges) Collect(ch chan<- prometheus.Metric) {
	s := sample{Status: g.s.consensus.Status(), Stats: g.s.machine.Stats()}
	if q, ok := g.s.consensus.(queues); ok {
		s.writer, s.applier, s.reader = q.QueueLengths()
	}
	for i, d := range g.descs {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, g.read[i](&s))
	}
}

// historyInfo is a collector with the ids of the cluster and of its timeline. They
// are labels, so an alert can find nodes of one cluster that serve different
// timelines.
type historyInfo struct{ s *Server }

var historyDesc = prometheus.NewDesc("doozer_history_info", "Always 1. The label history is the id of the timeline, and changes with every restore. "+
	"Nodes of one cluster on different timelines serve different data.", []string{"cluster_id", "history"}, nil)

// Describe implements prometheus.Collector.
func (historyInfo) Describe(out chan<- *prometheus.Desc) { out <- historyDesc }

// Collect implements prometheus.Collector.
func (h historyInfo) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(historyDesc, prometheus.GaugeValue, 1,
		hex.EncodeToString(h.s.machine.Cluster().ID), hex.EncodeToString(h.s.cfg.History))
}
