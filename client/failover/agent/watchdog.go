package agent

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover/internal/process"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// watchdog measures for how long a Redis has not executed a ping. It distinguishes
// a hanging process from a busy process.
type watchdog struct {
	sent time.Time // when the last ping was sent
	// blocked is the start of the first ping since Redis last executed one. It is
	// zero if Redis has executed the last ping.
	blocked time.Time
	from    time.Time     // start of the silence
	used    time.Time     // start of the period in which processor time is measured
	cpu     time.Duration // processor time of the process at the start of that period
	saved   int64         // size of the RDB file that the process is writing
}

// start notes that a ping is being sent.
func (w *watchdog) start(now time.Time, p process.Process) {
	w.sent, w.from, w.used, w.cpu, w.saved = now, now, now, p.CPU(), 0
	if w.blocked.IsZero() {
		w.blocked = now
	}
}

// stop notes that Redis has executed a ping.
func (w *watchdog) stop() { w.blocked = time.Time{} }

// busy returns for how long Redis has replied to pings with a BUSY error, or with
// nothing before that.
func (w *watchdog) busy(now time.Time) time.Duration {
	if w.blocked.IsZero() {
		return 0
	}
	return now.Sub(w.blocked)
}

// hangs reports whether a silent Redis hangs. It has more time while it executes a
// long command, and all the time that it needs to save its data.
func (w *watchdog) hangs(now time.Time, p process.Process, limit time.Duration) bool {
	if n := p.Saving(); n != w.saved {
		w.saved, w.from = n, now
	}
	silent := now.Sub(w.from)
	if silent < limit {
		return false
	}
	busy := p.CPU()-w.cpu > time.Since(w.used)/2
	return !busy || silent >= busyFactor*limit
}

// refusal returns the text of an error reply that begins with the given code.
func refusal(err error, code string) (text string, ok bool) {
	if r, _ := errors.AsType[replica.Refusal](err); strings.HasPrefix(string(r), code+" ") {
		return string(r), true
	}
	return "", false
}

// cantSave returns a short form of the error with which Redis rejects writes
// because it can't save data to disk, or "". Redis rejects pings with it too.
func cantSave(err error) string {
	text, ok := refusal(err, "MISCONF")
	if ok && strings.Contains(text, "RDB snapshots") {
		text = "MISCONF: saving the RDB file failed; see the log of Redis"
	}
	return text
}

// endScript stops the script or function that has blocked Redis for the given time,
// as Sentinel does. Redis can't stop a script that has written data. If such a
// script does not end by itself, the process counts as hung. endScript returns
// false if the connection closed.
func (p *probe) endScript(ctx context.Context, c *replica.Conn, replies <-chan error, blocked time.Duration) bool {
	c.SetDeadline(time.Now().Add(p.hang())) // until the next ping
	var err error
	for _, kind := range []string{"SCRIPT", "FUNCTION"} {
		if c.Send(kind, "KILL") != nil {
			return false
		}
		select {
		case err = <-replies:
		case <-ctx.Done():
			return false
		}
		if err == nil {
			p.log.Warn("stopped a script that blocked Redis", "command", kind+" KILL", "after", blocked.Round(time.Millisecond))
			return true
		}
		if !errors.Is(err, replica.ErrRefused) {
			return false
		}
		if _, busy := refusal(err, "BUSY"); !busy {
			break // otherwise, a function is running, not a script
		}
	}
	if _, ended := refusal(err, "NOTBUSY"); ended {
		return true
	}
	why, _ := errors.AsType[replica.Refusal](err)
	if _, denied := refusal(err, "NOPERM"); denied {
		why += "; grant them with: redis-cli ACL SETUSER USER +script|kill +function|kill"
	}
	p.change(func(s *probeState) {
		s.why, s.hung = "a script blocks it: "+string(why), blocked >= scriptFactor*p.hang()
	})
	return true
}
