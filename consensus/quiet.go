package consensus

import "time"

// A store with few writes would need years for Config.CheckpointBytes of log. Until then, the log
// would have the only copy of each write, and any damage there would lose it. So a node also makes
// a checkpoint after a quietPeriod in which it has applied less than quietBytes. These are at most
// 512 entries, so a busy node makes no such checkpoints.
const (
	quietPeriod = time.Minute
	quietBytes  = 512 * entryCost
)

// quietTimer measures the periods. It runs only while the last checkpoint lacks an applied
// entry. Owned by the applier.
type quietTimer struct {
	timer   *time.Timer // nil before the first period
	running bool
	begin   int64 // checkpointer.total at the start of the period
}

// watchQuiet starts a period if one is needed and none is running.
func (a *applier) watchQuiet() {
	q, k := &a.quiet, a.n.checkpoints
	if q.running || a.applied <= k.lastIndex {
		return
	}
	q.running = true
	q.begin = k.total
	q.timer = time.AfterFunc(quietPeriod, func() { a.n.applies.put(applyJob{kind: runCallback, callback: a.endPeriod}) })
}

// endPeriod begins a checkpoint at m if the period was quiet.
func (a *applier) endPeriod(m Meta) {
	q, k := &a.quiet, a.n.checkpoints
	q.running = false
	if low := a.n.cfg.Hooks.LowOnSpace; low != nil && low() {
		return
	}
	if k.total-q.begin < quietBytes {
		k.request(m, m.Index)
	}
}

func (q *quietTimer) stop() {
	if q.timer != nil {
		q.timer.Stop()
	}
}
