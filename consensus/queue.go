package consensus

import (
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// mailbox is the common part of queue and inbox: a lock, and a signal channel with
// one slot that wakes the receiver and is never closed. A closed mailbox accepts
// nothing.
type mailbox struct {
	mu     sync.Mutex
	closed bool
	signal chan struct{}
	done   chan struct{}
}

func (m *mailbox) init() { m.signal, m.done = make(chan struct{}, 1), make(chan struct{}) }

// add calls put with the lock held. It returns false if the mailbox is closed.
func (m *mailbox) add(put func()) bool {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return false
	}
	put()
	m.mu.Unlock()
	sleep.Wake(m.signal)
	return true
}

func (m *mailbox) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.closed = true
		close(m.done)
	}
}

// queue passes values from any goroutine to a single one. put never blocks. Raft's
// limits and Limits bound the length.
type queue[T any] struct {
	mailbox
	items []T
}

// put adds items in order. It returns false if the queue is closed.
func (q *queue[T]) put(items ...T) bool {
	return len(items) == 0 || q.add(func() { q.items = append(q.items, items...) })
}

// wait waits for items and returns all of them, or false if the queue is closed. It
// reuses the memory of into.
func (q *queue[T]) wait(into []T) ([]T, bool) {
	for {
		select {
		case <-q.done:
			return nil, false
		default:
		}
		into = q.popAll(into)
		if len(into) > 0 {
			return into, true
		}
		select {
		case <-q.signal:
		case <-q.done:
		}
	}
}

// popAll removes and returns all items. It reuses the memory of into.
func (q *queue[T]) popAll(into []T) []T {
	clear(into)
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items = into[:0]
	return items
}

func (q *queue[T]) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// peerInput is input from a peer: messages, or forwarded commands if group is set.
// All input from a peer keeps its order.
type peerInput struct {
	from  uint64
	msgs  []*raftpb.Message
	term  uint64
	group []byte
}

// appliedReport is a report from the applier. Either it has applied all entries up
// to index and term, or it has installed a snapshot of term skippedTerm.
type appliedReport struct {
	responses                []*raftpb.Message
	index, term, skippedTerm uint64
}

// loopInput is the input that the loop has not processed yet.
type loopInput struct {
	stored    [][]*raftpb.Message // raft's responses, released by the writer
	applied   []appliedReport
	messages  []peerInput
	events    []func(*core, time.Time)
	proposals []*Proposal
	reads     []*pendingRead
}

// inbox collects input for the loop.
type inbox struct {
	mailbox
	next loopInput
}

// put calls add with the input collected so far. It returns false if the inbox is
// closed.
func (b *inbox) put(add func(*loopInput)) bool { return b.add(func() { add(&b.next) }) }

func (b *inbox) popAll() loopInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.next
	b.next = loopInput{}
	return t
}

// watermark is a rising index. signal has one slot, and wakes one goroutine when
// the index rises if that goroutine has set awaited.
type watermark struct {
	index   atomic.Uint64
	awaited atomic.Bool
	signal  chan struct{}
}

func newWatermark(index uint64) *watermark {
	w := &watermark{signal: make(chan struct{}, 1)}
	w.index.Store(index)
	return w
}

// set must always be called by the same goroutine.
func (w *watermark) set(index uint64) {
	w.index.Store(index)
	if w.awaited.Load() {
		sleep.Wake(w.signal)
	}
}

func (w *watermark) get() uint64 { return w.index.Load() }
