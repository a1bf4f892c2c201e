package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/doozer-store/doozer/server"
)

// engine runs the scheduled events of a run. One goroutine owns it.
type engine struct {
	cfg Config
	rng *rand.Rand

	now    int64 // nanoseconds since the start
	queue  queue
	events uint64 // events run so far
	hash   uint64 // of everything that happened

	metrics   *server.Metrics
	result    Result
	violation error
}

// world is one timeline of the cluster, with its nodes and clients. All timelines of
// a run share an engine.
type world struct {
	*engine
	set settings
	// bootstrap is the random id of the timeline.
	bootstrap [16]byte
	// restored is the beginning of a restored timeline, or nil.
	restored *timelineStart
	// timelines is set once the cluster may be restored.
	timelines *timelines

	nodes   []*node // existing machines
	disks   []*disk // by ID, including destroyed machines; 0 is not an ID
	net     *net
	truth   *truth
	clients []*client
	watches []*watch
	faults  *faults
	control *control

	// If vanishing is set, all other nodes lose power when the next removed node is
	// destroyed.
	vanishing bool
	// slowNode is the node of the core whose disk the liveness mode has slowed down, or nil.
	slowNode *node
	// overDamaged is set once damage has hit more than a minority.
	overDamaged bool
}

// node returns the machine with that ID, or nil if it doesn't exist.
func (w *world) node(id uint64) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// event is a scheduled function. Events at the same time run in the order in which
// they were scheduled.
type event struct {
	at  int64
	seq uint64
	fn  func()
}

// queue is a heap of events.
type queue struct {
	heap []event
	seq  uint64
}

func (q *queue) less(i, j int) bool {
	a, b := &q.heap[i], &q.heap[j]
	return a.at < b.at || a.at == b.at && a.seq < b.seq
}

func (q *queue) push(at int64, fn func()) {
	q.seq++
	q.heap = append(q.heap, event{at, q.seq, fn})
	for i := len(q.heap) - 1; i > 0; {
		parent := (i - 1) / 2
		if !q.less(i, parent) {
			return
		}
		q.heap[i], q.heap[parent] = q.heap[parent], q.heap[i]
		i = parent
	}
}

func (q *queue) pop() event {
	top := q.heap[0]
	last := len(q.heap) - 1
	q.heap[0] = q.heap[last]
	q.heap[last] = event{}
	q.heap = q.heap[:last]
	for i := 0; ; {
		least := i
		for _, child := range [2]int{2*i + 1, 2*i + 2} {
			if child < last && q.less(child, least) {
				least = child
			}
		}
		if least == i {
			return top
		}
		q.heap[i], q.heap[least] = q.heap[least], q.heap[i]
		i = least
	}
}

// after schedules fn to run after d.
func (w *world) after(d time.Duration, fn func()) { w.queue.push(w.now+int64(d), fn) }

// every runs fn repeatedly until it returns false. d returns the next interval.
func (w *world) every(d func() time.Duration, fn func() bool) {
	w.after(d(), func() {
		if fn() {
			w.every(d, fn)
		}
	})
}

// runUntil runs the events up to a time, or until done returns true.
func (w *world) runUntil(at int64, done func() bool) {
	for w.violation == nil && len(w.queue.heap) > 0 && w.queue.heap[0].at <= at {
		if done != nil && done() {
			return
		}
		e := w.queue.pop()
		w.now = e.at
		w.events++
		w.mix(uint64(e.at))
		e.fn()
	}
	if w.violation == nil && (done == nil || !done()) {
		w.now = at
	}
}

// mix adds values to the run's hash.
func (w *world) mix(vs ...uint64) {
	for _, v := range vs {
		w.hash = (w.hash ^ v) * 0x9e3779b97f4a7c15
		w.hash ^= w.hash >> 29
	}
}

func (w *world) mixBytes(b []byte) { w.mix(xxhash.Sum64(b)) }

// tracef adds a line to the trace, if there is one.
func (w *world) tracef(format string, args ...any) {
	if w.cfg.Trace != nil {
		w.cfg.Trace(fmt.Sprintf("%10.6f ", float64(w.now)/1e9) + fmt.Sprintf(format, args...))
	}
}

// fail ends the run with a violation. Later violations are ignored.
func (w *world) fail(format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf("at %.6f s: %s", float64(w.now)/1e9, fmt.Sprintf(format, args...))
		w.tracef("VIOLATION %v", w.violation)
	}
}

// catchPanic runs code of the product. A panic is a violation unless excused returns
// true.
func (w *world) catchPanic(fn func(), excused func() bool) (panicked bool) {
	defer func() {
		if r := recover(); r != nil {
			panicked = true
			if !excused() {
				w.fail("panic: %v\n%s", r, debug.Stack())
			}
		}
	}()
	fn()
	return false
}

// chance returns true with probability p.
func (w *world) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// between returns a random duration from lo to hi. Short ones are more likely.
func (w *world) between(lo, hi time.Duration) time.Duration {
	f := w.rng.Float64()
	return lo + time.Duration(f*f*float64(hi-lo))
}

// uniform returns a random number from lo to hi, inclusive.
func (w *world) uniform(lo, hi int) int { return lo + w.rng.IntN(hi-lo+1) }

// pick returns a random element of vs.
func pick[T any](w *world, vs ...T) T { return vs[w.rng.IntN(len(vs))] }
