package boot

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server"
)

// Limits of a setupQueue. Beyond them, calls fail with OVERLOADED, and clients
// repeat them.
const (
	maxQueuedCalls = 100_000
	maxQueuedBytes = 64 << 20
)

// setupPollInterval is the interval at which a setupQueue checks the state and the
// deadlines of its calls.
const setupPollInterval = 10 * time.Millisecond

// setupQueue stands between the server and consensus. Until this node has applied
// the setup of a new cluster, it keeps the writes and majority reads of clients
// waiting, as consensus does without a leader. Then it passes them on, in order.
type setupQueue struct {
	nodeConsensus
	isSetUp func() bool
	open    atomic.Bool // calls pass directly; set with mu held, and never cleared

	mu      sync.Mutex
	calls   []queuedCall
	bytes   int // of the commands in calls
	stopped bool
}

// nodeConsensus has the methods of consensus.Node that the server uses, also for
// metrics.
type nodeConsensus interface {
	server.Consensus
	QueueLengths() (writer, applier, reader int)
}

// queuedCall is a call in a setupQueue. Exactly one of its functions is called.
type queuedCall struct {
	deadline time.Time
	bytes    int
	pass     func()
	fail     func(error)
}

func newSetupQueue(c nodeConsensus, isSetUp func() bool) *setupQueue {
	q := &setupQueue{nodeConsensus: c, isSetUp: isSetUp}
	q.open.Store(isSetUp())
	return q
}

// Propose implements server.Consensus.
func (q *setupQueue) Propose(ps ...*consensus.Proposal) {
	if q.open.Load() {
		q.nodeConsensus.Propose(ps...)
		return
	}
	for _, p := range ps {
		q.add(queuedCall{
			deadline: p.Deadline, bytes: len(p.Data),
			pass: func() { q.nodeConsensus.Propose(p) }, fail: func(err error) { p.Done(nil, err) },
		})
	}
}

// ReadIndex implements server.Consensus.
func (q *setupQueue) ReadIndex(deadline time.Time, done func(error)) {
	if q.open.Load() {
		q.nodeConsensus.ReadIndex(deadline, done)
		return
	}
	q.add(queuedCall{deadline: deadline, pass: func() { q.nodeConsensus.ReadIndex(deadline, done) }, fail: done})
}

func (q *setupQueue) add(c queuedCall) {
	q.mu.Lock()
	open := q.open.Load()
	var err error
	switch {
	case open:
	case q.stopped:
		err = consensus.ErrStopped
	case len(q.calls) >= maxQueuedCalls || q.bytes+c.bytes > maxQueuedBytes:
		err = consensus.ErrOverloaded
	default:
		q.calls = append(q.calls, c)
		q.bytes += c.bytes
	}
	q.mu.Unlock()
	if open {
		c.pass()
	} else if err != nil {
		c.fail(err)
	}
}

// run fails calls at their deadlines until the cluster is set up, and then passes them on. If ctx
// is done first, all calls fail, including later ones.
func (q *setupQueue) run(ctx context.Context) {
	tick := time.NewTicker(setupPollInterval)
	defer tick.Stop()
	for !q.isSetUp() {
		select {
		case now := <-tick.C:
			q.expire(now)
		case <-ctx.Done():
			q.stop()
			return
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock() // so that no new call overtakes these
	for _, c := range q.calls {
		c.pass()
	}
	q.calls = nil
	q.open.Store(true)
}

// expire fails the calls whose deadline has passed.
func (q *setupQueue) expire(now time.Time) {
	var expired []queuedCall
	q.mu.Lock()
	q.calls = slices.DeleteFunc(q.calls, func(c queuedCall) bool {
		if c.deadline.After(now) {
			return false
		}
		expired = append(expired, c)
		q.bytes -= c.bytes
		return true
	})
	q.mu.Unlock()
	for _, c := range expired {
		c.fail(consensus.ErrDeadline)
	}
}

func (q *setupQueue) stop() {
	q.mu.Lock()
	calls := q.calls
	q.calls, q.stopped = nil, true
	q.mu.Unlock()
	for _, c := range calls {
		c.fail(consensus.ErrStopped)
	}
}
