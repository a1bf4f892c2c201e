package healthport

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/format/truth"
	"github.com/doozer-store/doozer/redis/policy"
)

// collector collects metrics from the current view at each scrape. Every agent
// reports the whole group, so scraping one agent is enough.
type collector struct{ cfg *Config }

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(c, ch)
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, g := range c.cfg.Groups {
		collect(g.Source.View(), ch)
	}
}

func collect(v failover.View, ch chan<- prometheus.Metric) {
	labels := prometheus.Labels{"group": v.Group}
	gauge := func(name string, value float64, help string) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc("doozer_redis_"+name, help, nil, labels), prometheus.GaugeValue, value)
	}
	serving, _ := v.Serving()
	canFailOver, _ := policy.CanFailOver(&v)
	lossless := func(h failover.Hist) bool { return len(h.Lost) == 0 && !h.AcceptedLoss }
	gauge("view_fresh", truth.Float(v.Fresh), "1 if the store responded within the TTL of a session, or failsafe rules out an election")
	gauge("epoch", float64(v.Epoch), "Epoch of the group. A switch changes it twice, a failover three times")
	if v.Fresh || !serving {
		gauge("has_master", truth.Float(serving), "1 if there is a master that accepts writes. Absent if only a stale view says so")
	}
	gauge("can_fail_over", truth.Float(canFailOver), "1 if a replica would take over by itself, as far as the agents' last reports show")
	gauge("group_warning", truth.Float(hasWarning(&v)), "1 if the group has no settings or an invalid file, or if an outside replica puts sync at risk")
	gauge("paused", truth.Float(v.Conf.Paused), "1 if automatic failovers are paused")
	gauge("history_failovers", float64(len(v.History)), "Failovers and switches that 'doozer redis history' lists")
	gauge("history_losses", float64(len(slices.DeleteFunc(slices.Clone(v.History), lossless))),
		"Listed failovers that are known to have lost data, or whose loss an operator accepted")
	if v.Conf.Failsafe {
		gauge("failsafe_effective", truth.Float(!slices.ContainsFunc(v.Nodes, spoilsFailsafe)), "1 if the master would continue without the store")
	}
	for _, n := range slices.Concat(v.Nodes, v.Waiting) {
		labels["node"] = n.Name
		noted := cmp.Or(n.Stat.Note, n.Stat.LinkWhy, n.Stat.Warning) != ""
		gauge("node_warning", truth.Float(noted), "1 while 'doozer redis status' shows a note of the server's agent, such as a missing boot fence")
	}
	for _, n := range v.Nodes {
		labels["node"] = n.Name
		gauge("node_alive", truth.Float(n.Alive), "1 if the session of the server's agent is alive")
		gauge("node_offset_bytes", float64(n.Stat.Offset), "Replication offset last published by the agent")
		gauge("node_gate_open", truth.Float(n.Stat.Gate == "open"), "1 if the agent permits Redis to accept writes")
		if n.Stat.Role == failover.RoleReplica {
			gauge("node_lag_seconds", float64(n.Stat.LagMs)/1000, "Time since a replica last had all data of its master, as last published")
			gauge("node_link_up", truth.Float(n.Stat.Link == "up"), "1 if the link of a replica to its master is up")
		}
		if !n.Beat.IsZero() {
			gauge("node_beat_age_seconds", max(time.Since(n.Beat), 0).Seconds(), "Time since the last heartbeat of the agent's session was seen")
		}
		for _, role := range []string{failover.RoleMaster, failover.RoleReplica, failover.RoleDown} {
			labels["role"] = role
			gauge("node_role", truth.Float(n.Stat.Role == role), "1 for the current role of Redis")
		}
		delete(labels, "role")
	}
}

// hasWarning reports whether status warns of the group as a whole.
func hasWarning(v *failover.View) bool {
	m, _ := v.Master()
	syncAtRisk := v.Conf.Sync > 0 && m.Stat.Outside != ""
	return !v.HasConf || len(v.Problems) > 0 || syncAtRisk
}

// spoilsFailsafe reports whether the master would stop without the store, because of n.
func spoilsFailsafe(n failover.NodeView) bool { return !n.Alive || n.Stat.NoFailsafe }
