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

// Limits of a waitingRoom. Beyond them, calls fail with OVERLOADED, and clients
// repeat them.
const (
	maxWaitingCalls = 100_000
	maxWaitingBytes = 64 << 20
)

// waitingTick is the interval at which a waitingRoom checks the state and the
// deadlines of its calls.
const waitingTick = 10 * time.Millisecond

// waitingRoom stands between the server and consensus. Until this node has applied
// the setup of a new cluster, it keeps the writes and majority reads of clients
// waiting, as consensus does without a leader. Then it passes them on, in order.
type waitingRoom struct {
	nodeConsensus
	isSetUp func() bool
	open    atomic.Bool // calls pass directly; set with mu held, and never cleared

	mu      sync.Mutex
	calls   []waitingCall
	bytes   int // of the commands in calls
	stopped bool
}

// nodeConsensus has the methods of consensus.Node that the server uses, also for
// metrics.
type nodeConsensus interface {
	server.Consensus
	QueueLengths() (writer, applier, reader int)
}

// waitingCall is a call in a waitingRoom. Exactly one of its functions is called.
type waitingCall struct {
	deadline time.Time
	bytes    int
	pass     func()
	fail     func(error)
}

func newWaitingRoom(c nodeConsensus, isSetUp func() bool) *waitingRoom {
	w := &waitingRoom{nodeConsensus: c, isSetUp: isSetUp}
	w.open.Store(isSetUp())
	return w
}

// Propose implements server.Consensus.
func (w *waitingRoom) Propose(ps ...*consensus.Proposal) {
	if w.open.Load() {
		w.nodeConsensus.Propose(ps...)
		return
	}
	for _, p := range ps {
		w.add(waitingCall{
			deadline: p.Deadline, bytes: len(p.Data),
			pass: func() { w.nodeConsensus.Propose(p) }, fail: func(err error) { p.Done(nil, err) },
		})
	}
}

// ReadIndex implements server.Consensus.
func (w *waitingRoom) ReadIndex(deadline time.Time, done func(error)) {
	if w.open.Load() {
		w.nodeConsensus.ReadIndex(deadline, done)
		return
	}
	w.add(waitingCall{deadline: deadline, pass: func() { w.nodeConsensus.ReadIndex(deadline, done) }, fail: done})
}

func (w *waitingRoom) add(c waitingCall) {
	w.mu.Lock()
	open := w.open.Load()
	var err error
	switch {
	case open:
	case w.stopped:
		err = consensus.ErrStopped
	case len(w.calls) >= maxWaitingCalls || w.bytes+c.bytes > maxWaitingBytes:
		err = consensus.ErrOverloaded
	default:
		w.calls = append(w.calls, c)
		w.bytes += c.bytes
	}
	w.mu.Unlock()
	if open {
		c.pass()
	} else if err != nil {
		c.fail(err)
	}
}

// run fails calls at their deadlines until the cluster is set up, and then opens the
// room. If ctx is done first, all calls fail, including later ones.
func (w *waitingRoom) run(ctx context.Context) {
	tick := time.NewTicker(waitingTick)
	defer tick.Stop()
	for !w.isSetUp() {
		select {
		case now := <-tick.C:
			w.expire(now)
		case <-ctx.Done():
			w.stop()
			return
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock() // so that no new call overtakes these
	for _, c := range w.calls {
		c.pass()
	}
	w.calls = nil
	w.open.Store(true)
}

// expire fails the calls whose deadline has passed.
func (w *waitingRoom) expire(now time.Time) {
	var expired []waitingCall
	w.mu.Lock()
	w.calls = slices.DeleteFunc(w.calls, func(c waitingCall) bool {
		if c.deadline.After(now) {
			return false
		}
		expired = append(expired, c)
		w.bytes -= c.bytes
		return true
	})
	w.mu.Unlock()
	for _, c := range expired {
		c.fail(consensus.ErrDeadline)
	}
}

func (w *waitingRoom) stop() {
	w.mu.Lock()
	calls := w.calls
	w.calls, w.stopped = nil, true
	w.mu.Unlock()
	for _, c := range calls {
		c.fail(consensus.ErrStopped)
	}
}
