package cli

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/doozer-store/doozer/internal/sys/logqueue"
)

// Log returns the writer for the verb's own lines on stderr. Each call of Write takes one line.
// Child processes and checks for a terminal use Stderr instead.
func (c *Env) Log() io.Writer {
	if c.queue == nil {
		return c.Stderr
	}
	return c.queue
}

// QueueLog keeps a blocked stderr from stopping Log, Warn and PrintError. A verb that serves or
// holds a lock calls it before it starts goroutines. Other verbs wait for their reader, which may be
// a pager.
func (c *Env) QueueLog() {
	if c.queue != nil {
		return
	}
	c.queue = logqueue.New(c.Stderr, func(dropped int64) {
		if c.Format == FormatJSON {
			fmt.Fprintf(c.Stderr, `{"event":"dropped","lines":%d}`+"\n", dropped)
		} else {
			fmt.Fprintf(c.Stderr, "doozer: stderr was blocked, and %d lines were dropped\n", dropped)
		}
	})
}

// QueueLogger is QueueLog for a verb that logs with slog. It returns the logger, and a function
// that counts the dropped lines.
func (c *Env) QueueLogger(level slog.Level) (log *slog.Logger, dropped func() int64) {
	log, c.queue = logqueue.NewLogger(c.Stderr, func(w io.Writer) slog.Handler {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
	})
	c.outages.log = log
	return log, c.queue.Dropped
}
