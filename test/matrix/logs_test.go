package matrix

import (
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/logqueue"
	"github.com/doozer-store/doozer/server/boot"
)

// logFaults stop the readers of logs.
var logFaults = []fault{
	{name: "blocked logs", inject: blockLog, all: true, serves: true, leads: true},
	{name: "killed while the logs are blocked", inject: killWithBlockedLogs, undo: (*doozertest.Node).Restart, unreachable: true},
}

func blockLog(w *world, n *doozertest.Node) { w.logs[n.Name()].block() }

// killWithBlockedLogs blocks the logs of the other nodes, and kills n.
func killWithBlockedLogs(w *world, n *doozertest.Node) {
	for _, other := range w.others(n) {
		blockLog(w, other)
	}
	n.Crash()
}

// logs has the stderr of each node, by name. Only the test's goroutine uses the map.
type logs map[string]*stderr

// attach lets a node log as doozerd does, besides the log that a failed test shows.
func (l logs) attach(c *boot.Config) {
	s := &stderr{}
	log, queue := logqueue.NewLogger(s, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) })
	s.queue = queue
	if old := l[c.Name]; old != nil {
		old.resume()
	}
	l[c.Name] = s
	c.Logger = slog.New(slog.NewMultiHandler(c.Logger.Handler(), log.Handler()))
}

func (l logs) resume() {
	for _, s := range l {
		s.resume()
	}
}

// stderr is a pipe whose reader can stop.
type stderr struct {
	queue *logqueue.Writer

	mu      sync.Mutex
	resumed chan struct{} // nil unless the reader has stopped
}

func (s *stderr) Write(line []byte) (int, error) {
	s.mu.Lock()
	resumed := s.resumed
	s.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	return len(line), nil
}

func (s *stderr) block() {
	s.mu.Lock()
	s.resumed = make(chan struct{})
	s.mu.Unlock()
	// The first line waits for a moment. It must not be the node's, because simulated time stands
	// still while a goroutine waits for the mutex of slog.
	fmt.Fprintln(s.queue, "blocked")
}

func (s *stderr) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resumed != nil {
		close(s.resumed)
		s.resumed = nil
	}
}
