// Package repeatlog limits the log lines about events that others can cause at any
// rate, such as refused calls.
package repeatlog

import (
	"sync"
	"time"
)

// Interval is the minimum time between two lines about equal events.
const Interval = 10 * time.Second

// maxKeys is the number of different events that are tracked at a time. Further events
// count as equal if they are of the same kind.
const maxKeys = 1000

// Log reports the first of several equal events at once, and the others together,
// every Interval. The zero value is ready for use. It is safe for concurrent use.
type Log struct {
	mu     sync.Mutex
	recent map[key]*repeats
	timer  *time.Timer // calls flush while recent is not empty
	closed bool
}

type key struct {
	kind   string
	detail any
}

// repeats holds the equal events since the last line.
type repeats struct {
	times int
	write func(times int) // of the last event
}

// Add records an event. Events are equal if their kinds and details are. There must be
// only a few kinds, and detail must be comparable. write logs a line that stands for
// the given number of events. It may be called later, or never. It must not use l.
func (l *Log) Add(kind string, detail any, write func(times int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	k := key{kind, detail}
	if l.recent[k] == nil && len(l.recent) >= maxKeys {
		k.detail = nil
	}
	if r := l.recent[k]; r != nil {
		r.times++
		r.write = write
		return
	}
	if len(l.recent) == 0 {
		l.recent = map[key]*repeats{}
		l.timer = time.AfterFunc(Interval, l.flush)
	}
	l.recent[k] = &repeats{}
	write(1)
}

// flush reports the repeated events, and forgets those that were not repeated.
func (l *Log) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, r := range l.recent {
		if r.times > 0 {
			r.write(r.times)
		}
		if r.times == 0 || l.closed {
			delete(l.recent, k)
		}
		*r = repeats{}
	}
	if len(l.recent) > 0 {
		l.timer.Reset(Interval)
	}
}

// Close reports the remaining events. Later events are ignored.
func (l *Log) Close() {
	l.mu.Lock()
	l.closed = true
	if l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	l.flush()
}
