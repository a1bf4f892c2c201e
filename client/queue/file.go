package queue

import (
	"errors"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// State is the state of a job.
type State string

// The states of a job. A job that is done no longer exists.
const (
	Ready    State = livestate.Ready
	Reserved State = livestate.Reserved
	Delayed  State = livestate.Delayed
	Buried   State = livestate.Buried
)

// Message is a job as it is stored.
type Message struct {
	// ID identifies the job. It never changes.
	ID   string
	Body []byte
	// Tries is the number of times that the job was reserved since it was put or
	// kicked. A try that ended with Job.Return does not count.
	Tries int
	// Reason describes the last failure that Job.Fail has recorded or that was
	// caused by the job's worker.
	Reason string
	// TTR is the time to run: the time after which a worker loses the job unless it
	// calls Done or Touch.
	TTR time.Duration
	// Path is the path of the job's file, and Since is the time at which the file
	// was last written.
	Path  string
	Since time.Time

	rev   int64
	delay time.Duration
	// size is the length of the file's path and content together.
	size int
	// limits apply to a reserved job whose worker dies or is too slow.
	limits retryLimits
}

// retryLimits are the parameters of Queue.BuryAfter. Zero values mean no limit and no
// pause.
type retryLimits struct {
	tries int
	pause time.Duration
}

// A full directory rejects a write that adds even one byte. But a job's path and header
// grow when it is reserved. So the header is padded with spaces when the job is put,
// and the file keeps its size from then on. Only a failure may add its reason.
const (
	// headerRoom is the room for the header, and for the part of the path that depends
	// on the job's state.
	headerRoom = 256
	// smallFile is the size up to which a file needs no padding, because the store
	// counts at least 1 KiB for each file, of which it needs 240 bytes itself.
	smallFile = 1024 - 240
)

// fullSize returns the size at which the file has room for all states and for the
// reason.
func (q *Queue) fullSize(m *Message) int {
	return len(q.path("", m.ID)) + headerRoom + len(recipe.JSON(m.Reason)) + len(m.Body)
}

// write returns the operation that writes the job to path. The file gets m.size, for
// which write shortens the reason if necessary.
func (m Message) write(path string) client.Op {
	room := max(m.size, smallFile) - len(path) - len(m.Body) - len("\n")
	j := livestate.Job{
		V:        livestate.JobVersion,
		Tries:    m.Tries,
		TTRms:    m.TTR.Milliseconds(),
		DelayMs:  m.delay.Milliseconds(),
		Reason:   m.Reason,
		MaxTries: m.limits.tries,
		PauseMs:  m.limits.pause.Milliseconds(),
		Body:     m.Body,
	}
	for j.Reason != "" && len(j.Header()) > room {
		j.Reason = strings.ToValidUTF8(j.Reason[:len(j.Reason)*3/4], "")
	}
	if m.size > smallFile {
		j.Padding = max(room-len(j.Header()), 0)
	}
	return client.SetOp(path, j.Encode())
}

// writePadded calls write with a job that has its full size. If the store has no room for
// that, it calls write again with the current size.
func (q *Queue) writePadded(m Message, write func(Message) error) error {
	if full := q.fullSize(&m); full > max(m.size, smallFile) {
		grown := m
		grown.size = full
		if err := write(grown); !errors.Is(err, client.ErrTooLarge) {
			return err
		}
	}
	return write(m)
}

// parse decodes a job's file. If the file has no header, it was created by hand and
// all of it is the body.
func parse(f client.File) Message {
	m := Message{Body: f.Value, TTR: DefaultTTR, Path: f.Path, Since: f.Time, rev: f.Rev, size: len(f.Path) + len(f.Value)}
	if h, ok := livestate.ParseJob(f.Value); ok {
		m.Body = h.Body
		m.Tries = h.Tries
		m.TTR = max(time.Duration(h.TTRms)*time.Millisecond, MinTTR)
		m.delay = time.Duration(h.DelayMs) * time.Millisecond
		m.Reason = h.Reason
		m.limits = retryLimits{h.MaxTries, time.Duration(h.PauseMs) * time.Millisecond}
	}
	_, _, m.ID = livestate.SplitJobPath(f.Path)
	return m
}

// isLastTry reports whether a reserved job is buried if its try fails.
func (m Message) isLastTry() bool { return m.limits.tries > 0 && m.Tries >= m.limits.tries }

// failed returns the job after a failed try, and its next state.
func (m Message) failed(reason string) (Message, State) {
	reason = reason[:min(len(reason), maxReason)]
	isLastTry := m.isLastTry()
	pause := m.limits.pause
	m.Reason = strings.ToValidUTF8(reason, "?")
	m.limits = retryLimits{}
	m.delay = 0
	switch {
	case isLastTry:
		return m, Buried
	case pause > 0:
		m.delay = pause
		return m, Delayed
	}
	return m, Ready
}
