package logqueue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// reader takes a line in the given time, once open is closed.
type reader struct {
	open  chan struct{}
	delay time.Duration
	text  bytes.Buffer
}

func newReader(delay time.Duration) *reader { return &reader{open: make(chan struct{}), delay: delay} }

func (r *reader) Write(line []byte) (int, error) {
	<-r.open
	time.Sleep(r.delay)
	return r.text.Write(line)
}

func (r *reader) queue() *Writer {
	return New(r, func(dropped int64) { fmt.Fprintln(r, "dropped", dropped) })
}

func TestLineIsWrittenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader(time.Millisecond)
		close(r.open)
		q := r.queue()
		for i := range 200 {
			fmt.Fprint(q, "x")
			if r.text.Len() != i+1 {
				t.Fatalf("Write returned before line %d was written", i)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestSlowReaderLosesNothing(t *testing.T) {
	for _, delay := range []time.Duration{maxWait / 2, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r := newReader(delay)
			close(r.open)
			q := r.queue()
			var want bytes.Buffer
			began := time.Now()
			for i := range 10000 {
				fmt.Fprintln(io.MultiWriter(q, &want), "line", i)
			}
			if waited := time.Since(began); waited > maxWait {
				t.Errorf("with %v for a line, the program waited for %v", delay, waited)
			}
			time.Sleep(10000 * delay)
			q.Flush()
			if r.text.String() != want.String() || q.Dropped() != 0 {
				t.Errorf("with %v for a line, %d of %d bytes arrived", delay, r.text.Len(), want.Len())
			}
		})
	}
}

func TestBlockedReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, fit, extra = 1024, maxBytes / 1024, 7
		line := func(i int) string { return fmt.Sprintf("%*d\n", size-1, i) }
		r := newReader(0)
		q := r.queue()
		began := time.Now()
		for i := range 1 + extra + fit {
			fmt.Fprint(q, line(i))
		}
		if waited := time.Since(began); waited != maxWait {
			t.Errorf("the program waited for %v", waited)
		}
		if q.Dropped() != extra {
			t.Errorf("%d lines were dropped, want %d", q.Dropped(), extra)
		}

		close(r.open)
		q.Flush()
		var want strings.Builder
		fmt.Fprint(&want, line(0), "dropped 7\n")
		for i := range fit {
			want.WriteString(line(1 + extra + i))
		}
		if r.text.String() != want.String() {
			t.Errorf("the log has %.20q", strings.Fields(r.text.String())[:5])
		}
	})
}

// A slow reader delays an exit only briefly, and still gets the last line, unless it is blocked.
func TestFlushIsLimited(t *testing.T) {
	for _, delay := range []time.Duration{20 * time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			r := newReader(delay)
			close(r.open)
			q := r.queue()
			for i := range 3000 {
				fmt.Fprintf(q, "%100d\n", i)
			}
			began := time.Now()
			q.Flush()
			if waited := time.Since(began); waited > flushTimeout {
				t.Errorf("with %v for a line, Flush waited for %v", delay, waited)
			}
			if delay < time.Second {
				if text := r.text.String(); !strings.Contains(text, "dropped") || !strings.HasSuffix(text, " 2999\n") {
					t.Errorf("the log lacks the notice or the last line: %q", strings.Fields(text))
				}
			}
			time.Sleep(100 * delay) // for the end of the queue's goroutine
		})
	}
}

func TestNoticeHasTheFormatOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader(0)
		log, q := NewLogger(r, func(w io.Writer) slog.Handler {
			return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: slog.LevelError})
		})
		log.Error("first")
		log.Error("second")
		log.Error(strings.Repeat("x", maxBytes))
		close(r.open)
		q.Flush()
		lines := strings.Split(strings.TrimSpace(r.text.String()), "\n")
		var notice struct{ Lines int }
		if len(lines) != 3 || json.Unmarshal([]byte(lines[1]), &notice) != nil || notice.Lines != 1 {
			t.Errorf("the log has %.100q", lines)
		}
	})
}
