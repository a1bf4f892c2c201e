package boot

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// openWarning is shown for a node that serves all callers without --insecure.
const openWarning = "any program that reaches its ports may read and write everything: add a key with 'doozerd init' and --node FILE, or accept this with --insecure"

// problem is something that the operator should solve.
type problem struct {
	// kind is the label in the metric doozer_warning. The alert DoozerWarning fires for
	// all kinds that no other alert covers.
	kind string
	// warning describes the problem while it exists, and returns "" otherwise.
	warning func() string
}

// problems returns the subjects of all warnings, the most important first.
func (n *Node) problems() []problem {
	return append(n.ownProblems(),
		problem{"level", n.levelReminder}, problem{"clock", n.clocks.warning},
		problem{"size", n.sizeWarning}, problem{"clients", n.clientsWarning}, problem{"volatile", n.volatileWarning})
}

// ownProblems returns the problems that a node can find without its peers.
func (n *Node) ownProblems() []problem {
	open := func() string {
		if n.security.exposed {
			return openWarning
		}
		return ""
	}
	return []problem{
		{"history", n.rivals.warning}, {"disk", n.disk.warning}, {"open", open}, {"audit", n.audit.warning},
		{"certificate", n.security.expiryWarning}, {"access", n.accessWarning},
	}
}

// warnings returns the warnings of all problems that exist, for the status.
func (n *Node) warnings() string {
	var all []string
	for _, p := range n.problems() {
		if w := p.warning(); w != "" {
			all = append(all, w)
		}
	}
	return strings.Join(all, "; ")
}

// warningMetrics is a collector for the problems of a node.
type warningMetrics struct {
	problems []problem
	desc     *prometheus.Desc
}

func newWarningMetrics(n *Node) warningMetrics {
	return warningMetrics{n.problems(), prometheus.NewDesc("doozer_warning", "1 while 'doozer status' shows a warning of this kind for the node, otherwise 0.", []string{"kind"}, nil)}
}

// Describe implements prometheus.Collector.
func (w warningMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- w.desc }

// Collect implements prometheus.Collector.
func (w warningMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, p := range w.problems {
		value := 0.0
		if p.warning() != "" {
			value = 1
		}
		ch <- prometheus.MustNewConstMetric(w.desc, prometheus.GaugeValue, value, p.kind)
	}
}
