package inspect

import (
	"context"
	"fmt"
	"path"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Queue is the state of a queue.
type Queue struct {
	Name string `json:"name"`
	// Jobs has the number of jobs in each state.
	Jobs map[string]int `json:"jobs"`
	// Oldest is the time since which a job is ready, or zero.
	Oldest time.Time `json:"oldest,omitzero"`
	// Reason is why its last buried job has failed, or empty.
	Reason string `json:"reason,omitempty"`
	// Workers is the number of workers that wait for a job. Only PinnedStore.Queue sets it.
	Workers int `json:"-"`

	lastBuried string // path
}

// Queues returns the queues that have jobs, sorted by name.
func (ps *PinnedStore) Queues(ctx context.Context) ([]Queue, error) {
	return ps.queuesWith(ctx, "*", "*")
}

// Queue returns one queue, which may have no jobs.
func (ps *PinnedStore) Queue(ctx context.Context, name string) (Queue, error) {
	list, err := ps.queuesWith(ctx, name, "*")
	if err != nil {
		return Queue{}, err
	}
	q := Queue{Name: name}
	if len(list) > 0 {
		q = list[0]
	}
	workers, _, err := lockqueue.ReadOrder(ctx, ps, livestate.QueueLocks+name)
	q.Workers = len(workers.Entries)
	return q, err
}

// queuesWith is like Queues, but sees only the jobs whose queue and state match two patterns. After
// an error, it returns what it has counted so far.
func (ps *PinnedStore) queuesWith(ctx context.Context, name, state string) (list []Queue, err error) {
	for f, err := range ps.Walk(ctx, livestate.JobDir(name, state)+"/*", client.NoValues()) {
		if err != nil {
			return list, err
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
		f, err := ps.Get(ctx, q.lastBuried)
		if err != nil {
			return list, err
		}
		job, _ := livestate.ParseJob(f.Value) // one without a header has no reason
		list[i].Reason = job.Reason
	}
	return list, nil
}

func (ps *PinnedStore) queueProblems(ctx context.Context) (found []Problem, err error) {
	queues, err := ps.queuesWith(ctx, "*", livestate.Buried)
	for _, q := range queues {
		n := q.Jobs[livestate.Buried]
		found = append(found, Problem{
			Name: q.Name, Title: fmt.Sprintf("The queue %s has %s", q.Name, count(n, "buried job")), Quote: q.Reason,
			Advice: "Workers gave up. Fix the cause, make sure that a worker runs, and try again.", Command: []string{"queue", "kick", q.Name, "--count", strconv.Itoa(n)},
			Alternatives: or("If the queue is retired, delete it with all its jobs", "del", "-r", path.Dir(livestate.JobDir(q.Name, livestate.Buried))),
		})
	}
	return found, err
}
