package cli

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/doozer-store/doozer/internal/sys/logqueue"
)

// Log returns the writer for the verb's own lines on stderr. Each call of Write takes one line.
// Child processes and checks for a terminal use Stderr instead.
func (e *Env) Log() io.Writer {
	if e.queue == nil {
		return e.Stderr
	}
	return e.queue
}

// QueueLog keeps a blocked stderr from stopping Log, Warn and PrintError. A verb that serves or
// holds a lock calls it before it starts goroutines. Other verbs wait for their reader, which may be
// a pager.
func (e *Env) QueueLog() {
	if e.queue != nil {
		return
	}
	e.queue = logqueue.New(e.Stderr, func(dropped int64) {
		if e.Format == FormatJSON {
			fmt.Fprintf(e.Stderr, `{"event":"dropped","lines":%d}`+"\n", dropped)
		} else {
			fmt.Fprintf(e.Stderr, "doozer: stderr was blocked, and %d lines were dropped\n", dropped)
		}
	})
}

// QueueLogger is QueueLog for a verb that logs with slog. It returns the logger, and a function
// that counts the dropped lines.
func (e *Env) QueueLogger(level slog.Level) (log *slog.Logger, dropped func() int64) {
	log, e.queue = logqueue.NewLogger(e.Stderr, func(w io.Writer) slog.Handler {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
	})
	e.outages.log = log
	return log, e.queue.Dropped
}
