// Package logqueue keeps a blocked log from stopping a program.
//
// A write to stderr blocks if its reader hangs, as journald or a container's log driver can, or if
// it is a file on a stalled disk. A program that serves or holds a lock must continue meanwhile.
package logqueue

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxBytes limits the lines that wait for the reader. It is enough for about 25,000 lines.
	// Beyond it, the oldest are dropped. So a program's final error is always kept.
	maxBytes = 4 << 20
	// maxWait limits the time that all calls of Write together wait in one second.
	maxWait = 50 * time.Millisecond
	// flushTimeout limits the wait of Flush. After half of it, only lastBytes of lines remain.
	flushTimeout = 1500 * time.Millisecond
	lastBytes    = 1 << 10
)

// A Writer passes lines on in their order. Each call of Write is one line. A Writer is safe for
// concurrent use.
//
// While the reader keeps up, a line has been written when Write returns. So it precedes later
// output on stdout or of a child process, and survives a crash. Otherwise it waits in a queue.
type Writer struct {
	to     io.Writer
	report func(dropped int64)

	mu         sync.Mutex // guards the fields below
	lines      [][]byte
	size       int           // of lines, in bytes
	drained    chan struct{} // closed when drain returns; nil unless it runs
	dropped    int64
	unreported int64         // the part of dropped that the log does not mention yet
	second     time.Time     // when the current second of maxWait began
	waited     time.Duration // by Write, in that second
}

// New returns a Writer that writes to w. Where lines are missing, it calls report, which must write
// a notice directly to w.
func New(w io.Writer, report func(dropped int64)) *Writer {
	return &Writer{to: w, report: report}
}

// NewLogger returns a logger that writes to w through a Writer, and that Writer. The notice of
// dropped lines has the format of the other lines.
func NewLogger(w io.Writer, format func(io.Writer) slog.Handler) (*slog.Logger, *Writer) {
	direct := slog.New(format(w))
	q := New(w, func(dropped int64) { direct.Error("the log was blocked, and lines were dropped", "lines", dropped) })
	return slog.New(format(q)), q
}

// Write queues a line. It never fails.
func (q *Writer) Write(line []byte) (int, error) {
	drained, limit := q.add(bytes.Clone(line))
	if limit <= 0 {
		return len(line), nil
	}
	began := time.Now()
	select {
	case <-drained:
	case <-time.After(limit):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waited += time.Since(began)
	return len(line), nil
}

// add queues a line, and returns how long Write may wait for drained.
func (q *Writer) add(line []byte) (drained <-chan struct{}, limit time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines = append(q.lines, line)
	q.size += len(line)
	q.trim(maxBytes)
	if q.drained != nil {
		return nil, 0 // the reader is behind
	}
	q.drained = make(chan struct{})
	go q.drain()
	if time.Since(q.second) >= time.Second {
		q.second = time.Now()
		q.waited = 0
	}
	return q.drained, maxWait - q.waited
}

// trim drops the oldest lines beyond size bytes, but never the last. The caller holds q.mu.
func (q *Writer) trim(size int) {
	for len(q.lines) > 1 && q.size > size {
		q.pop()
		q.dropped++
		q.unreported++
	}
}

// pop removes the oldest line. The caller holds q.mu.
func (q *Writer) pop() []byte {
	line := q.lines[0]
	q.lines[0] = nil
	q.lines = q.lines[1:]
	q.size -= len(line)
	return line
}

// drain writes lines until none is left. Nothing stops it, since a blocked write can't be canceled.
func (q *Writer) drain() {
	for {
		line, dropped, ok := q.next()
		if !ok {
			return
		}
		if dropped > 0 {
			q.report(dropped)
		}
		_, _ = q.to.Write(line) // there is no place to report an error
	}
}

// next returns the next line for drain, and how many were dropped before it.
func (q *Writer) next() (line []byte, dropped int64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.drained)
		q.drained = nil
		return nil, 0, false
	}
	dropped = q.unreported
	q.unreported = 0
	return q.pop(), dropped, true
}

// Dropped returns the number of lines that were dropped so far.
func (q *Writer) Dropped() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Flush waits until all lines are written, for at most 1.5 s. A program calls it before it exits.
// If the reader is too slow, Flush skips to the last lines, which say why the program exits.
func (q *Writer) Flush() {
	for _, size := range []int{maxBytes, lastBytes} {
		q.mu.Lock()
		q.trim(size)
		drained := q.drained
		q.mu.Unlock()
		if drained == nil {
			return
		}
		select {
		case <-drained:
		case <-time.After(flushTimeout / 2):
		}
	}
}
