package life

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const rulesFile = "../../../../packaging/prometheus/alerts.yaml"

// repairAlert fires for repairAlertTime after a repair, and so outlasts its event.
const (
	repairAlert     = "DoozerDiskRepaired"
	repairAlertTime = 3 * fullDay
)

// query is a question for Prometheus, with the right answer.
type query struct {
	// problem describes a wrong answer.
	problem string
	// expr yields one sample with the value 1 for each of some alerts, and want are their names.
	expr string
	want []string
}

// alertQueries returns the queries that judge a phase, which began at the given age and ends now.
func (w *world) alertQueries(e *event, began time.Duration) []query {
	length := max(w.age()-began, time.Second)
	allowed := slices.Clone(e.alerts)
	if w.reportsRepair(time.Now().Add(-length)) {
		allowed = append(allowed, repairAlert)
	}
	var lasting []string
	if w.reportsRepair(time.Now()) {
		lasting = append(lasting, repairAlert)
	}

	firing := func(operator string, names []string) string {
		return fmt.Sprintf(`ALERTS{alertstate="firing",alertname%s"%s"}`, operator, strings.Join(names, "|"))
	}
	everFiring := func(operator string, names []string) string {
		return fmt.Sprintf("max_over_time(%s[%ds])", firing(operator, names), int(length.Seconds()))
	}
	queries := []query{
		{"a false alarm", everFiring("!~", allowed), nil},
		{"a missing alarm", everFiring("=~", e.alerts), e.alerts},
		{"an alarm that has not ended", firing("!~", lasting), nil},
	}
	for i, q := range queries {
		queries[i].expr = "max by (alertname) (" + q.expr + ")"
	}
	return queries
}

// reportsRepair reports whether repairAlert may still fire at t.
func (w *world) reportsRepair(t time.Time) bool {
	return t.Before(w.repairedAt.Add(repairAlertTime + settleTime))
}
