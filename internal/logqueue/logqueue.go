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
	// flushTimeout is the time without progress after which Flush gives up.
	flushTimeout = 1500 * time.Millisecond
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
	progress   time.Time     // when drain last took a line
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
	for len(q.lines) > 0 && q.size+len(line) > maxBytes {
		q.pop()
		q.dropped++
		q.unreported++
	}
	q.lines = append(q.lines, line)
	q.size += len(line)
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
	q.progress = time.Now()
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

// Flush waits until all lines are written, or the reader has taken none for 1.5 s. A program calls
// it before it exits.
func (q *Writer) Flush() {
	for since := time.Now(); ; {
		q.mu.Lock()
		drained := q.drained
		if q.progress.After(since) {
			since = q.progress
		}
		q.mu.Unlock()
		left := flushTimeout - time.Since(since)
		if drained == nil || left <= 0 {
			return
		}
		select {
		case <-drained:
			return
		case <-time.After(left):
		}
	}
}
