package boot

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/store"
)

// auditFile writes notices to a file, one JSON object per line. Its goroutine runs
// until close. It never blocks the node: notices that can't be written are dropped,
// and reported in the log and the status. A nil *auditFile does nothing.
type auditFile struct {
	path    string
	log     *slog.Logger
	notices chan audit.Notice
	reopens chan struct{} // requests to reopen the file; holds at most one
	stop    chan struct{} // closed by close
	stopped chan struct{} // closed by run

	dropped atomic.Int64           // notices dropped since the last successful write
	lastErr atomic.Pointer[string] // why the file can't be written; nil if it can

	// Owned by run.
	f        *os.File  // nil after an error
	lastOpen time.Time // when the file was last opened
}

const (
	// auditQueue is the number of notices that can wait for the disk. Further
	// notices are dropped.
	auditQueue = 4096
	// auditRetry is the interval between attempts to open a file that can't be
	// written.
	auditRetry = 10 * time.Second
	// auditWriteTimeout limits a write to a pipe whose reader is blocked.
	auditWriteTimeout = time.Second
)

func newAudit(path string, log *slog.Logger) *auditFile {
	if path == "" {
		return nil
	}
	a := &auditFile{
		path: path, log: log, notices: make(chan audit.Notice, auditQueue),
		reopens: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
	a.open()
	go a.run() // until close
	return a
}

// recorder returns the function that queues notices, or nil for a nil auditFile.
func (a *auditFile) recorder() func(audit.Notice) {
	if a == nil {
		return nil
	}
	return func(n audit.Notice) {
		select {
		case a.notices <- n:
		default:
			a.dropped.Add(1)
		}
	}
}

// recordRule queues the notice of e, the change of an access rule.
func (a *auditFile) recordRule(e *store.Event) {
	if record := a.recorder(); record != nil {
		record(audit.RuleChange(e))
	}
}

// warning returns why notices are being dropped, or "" if they are written.
func (a *auditFile) warning() string {
	if a == nil {
		return ""
	}
	if why := a.lastErr.Load(); why != nil {
		return "the audit log is not written: " + *why
	}
	return ""
}

// reopen makes run open the file again, after a log rotation has moved it away.
func (a *auditFile) reopen() { sleep.Wake(a.reopens) }

// close writes the queued notices, closes the file and waits for run to return.
func (a *auditFile) close() {
	if a == nil {
		return
	}
	close(a.stop)
	<-a.stopped
}

func (a *auditFile) run() {
	defer close(a.stopped)
	for {
		select {
		case n := <-a.notices:
			a.write(n)
		case <-a.reopens:
			a.open()
		case <-a.stop:
			for len(a.notices) > 0 {
				a.write(<-a.notices)
			}
			if a.f != nil {
				_ = a.f.Close()
			}
			return
		}
	}
}

// open opens the file, or reopens it. Opening a pipe that has no reader fails.
func (a *auditFile) open() {
	if a.f != nil {
		_ = a.f.Close()
	}
	var err error
	a.lastOpen = time.Now()
	if a.f, err = os.OpenFile(a.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY|syscall.O_NONBLOCK, 0o600); err != nil {
		a.fail(err)
	}
}

// fail closes the file and records why it can't be written.
func (a *auditFile) fail(err error) {
	if a.f != nil {
		_ = a.f.Close()
		a.f = nil
	}
	why := err.Error()
	if a.lastErr.Swap(&why) == nil {
		a.log.Warn("the audit log can't be written; the node continues without it", "err", err)
	}
}

func (a *auditFile) write(n audit.Notice) {
	if a.f == nil && time.Since(a.lastOpen) >= auditRetry {
		a.open()
	}
	if a.f == nil {
		a.dropped.Add(1)
		return
	}
	n.Time = n.Time.UTC()
	line, err := json.Marshal(n)
	if err != nil {
		panic(fmt.Sprintf("boot: encode a notice: %v", err))
	}
	start := ""
	if a.lastErr.Load() != nil {
		start = "\n" // the last line may be incomplete
	}
	_ = a.f.SetWriteDeadline(time.Now().Add(auditWriteTimeout)) // fails for regular files, which need no deadline
	if _, err := a.f.WriteString(start + string(line) + "\n"); err != nil {
		a.dropped.Add(1)
		a.fail(err)
		return
	}
	a.lastErr.Store(nil)
	if dropped := a.dropped.Swap(0); dropped > 0 {
		a.log.Warn("the audit log can be written again; some lines are missing", "lines", dropped)
	}
}

// ReopenAudit reopens the audit file, which may have been moved away. It reports
// whether the node writes one.
func (n *Node) ReopenAudit() bool {
	if n.audit == nil {
		return false
	}
	n.audit.reopen()
	return true
}
