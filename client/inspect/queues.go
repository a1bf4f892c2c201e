package inspect

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Queue is a queue that has jobs.
type Queue struct {
	Name string `json:"name"`
	// Jobs has the number of jobs in each state.
	Jobs map[string]int `json:"jobs"`
	// Oldest is the time since which a job is ready, or zero.
	Oldest time.Time `json:"oldest,omitzero"`
	// Reason is why its last buried job has failed, or empty.
	Reason string `json:"reason,omitempty"`

	lastBuried string // path
}

// Queues returns the queues, sorted by name.
func (m *Moment) Queues(ctx context.Context) ([]Queue, error) { return m.queuesWith(ctx, "*") }

// queuesWith is like Queues, but sees only the jobs whose state matches a pattern.
func (m *Moment) queuesWith(ctx context.Context, state string) (list []Queue, err error) {
	for f, err := range m.Walk(ctx, livestate.JobDir("*", state)+"/*", client.NoValues()) {
		if err != nil {
			return nil, err
		}
		if livestate.KindAt(f.Path) != livestate.Jobs {
			continue
		}
		name, state, _ := livestate.SplitJobPath(f.Path)
		if len(list) == 0 || list[len(list)-1].Name != name {
			list = append(list, Queue{Name: name, Jobs: map[string]int{}})
		}
		q := &list[len(list)-1]
		q.Jobs[state]++
		if state == livestate.Buried {
			q.lastBuried = f.Path
		} else if state == livestate.Ready && (q.Oldest.IsZero() || f.Time.Before(q.Oldest)) {
			q.Oldest = f.Time
		}
	}
	for i, q := range list {
		if q.lastBuried == "" {
			continue
		}
		f, err := m.Get(ctx, q.lastBuried)
		if err != nil {
			return nil, err
		}
		job, _ := livestate.ParseJob(f.Value) // one without a header has no reason
		list[i].Reason = job.Reason
	}
	return list, nil
}

func (m *Moment) queueProblems(ctx context.Context) (found []Problem, err error) {
	queues, err := m.queuesWith(ctx, livestate.Buried)
	for _, q := range queues {
		n := q.Jobs[livestate.Buried]
		found = append(found, Problem{
			Name: q.Name, Title: fmt.Sprintf("The queue %s has %s", q.Name, count(n, "buried job")), Quote: q.Reason,
			Advice: "Workers gave up. Fix the cause, and try again.", Command: []string{"queue", "kick", q.Name, "--count", strconv.Itoa(n)},
		})
	}
	return found, err
}
