package pipe

import (
	"cmp"
	"maps"
	"runtime"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/timing"
)

// MaxSilence bounds how long a pending call stays at a silent node after its response
// was due, in every state of the client. A response is due at once, or after the
// call's Delay. The call goes to another node, provided that one responds.
// A node is not silent while a transfer makes progress, or pauses for up to maxPause. The
// times of sessions depend on this bound.
const MaxSilence = timing.MaxSilence

const (
	// A SilenceMonitor pings a node whose message is overdue by pingAfter. If the ping is
	// unanswered for silentAfter, the client looks for another node. After CloseAfter,
	// it replaces a connection to its only address, which may be a load balancer.
	// pingAfter + CloseAfter must be below MaxSilence.
	pingAfter   = 400 * time.Millisecond
	silentAfter = 400 * time.Millisecond
	CloseAfter  = 1500 * time.Millisecond

	// If a full queue drops a packet, nothing can be read until TCP's copy has passed that
	// queue, and the copy may be dropped too. So a transfer may pause for pauseFactor times
	// as long as a ping has waited behind it, up to maxPause. The first drop comes early, when
	// a ping has waited for only a part of the queue. On a fast link no ping waits, and
	// nothing may pause.
	pauseFactor = 4
	maxPause    = 3 * time.Second
)

// SilenceMonitor detects that the node at the other end of a connection is silent. The streams
// of calls and watches report when their next message is due. It pings a stream that is
// overdue by pingAfter, and times the ping. So the time before the ping, during which
// this process may have been suspended, never counts against the node. If the monitor
// itself runs late, the response may only be waiting to be read, and gets as long again.
//
// A ping may wait behind a large message in either direction. So the time begins
// again whenever a transfer on the connection makes progress, after the pause that this
// transfer may take.
//
// Set OnSilent before use. A SilenceMonitor is safe for concurrent use.
type SilenceMonitor struct {
	// OnSilent is called when a stream's ping has been unanswered for silentAfter, for
	// CloseAfter, and whenever that time has doubled. It gets the result of Silence. When
	// the silence ends, it is called with zero. Locks are held then, and it must not block.
	OnSilent func(waited time.Duration)

	mu      sync.Mutex // acquired after the mutex of a stream
	streams map[*MonitoredStream]struct{}
	timer   *time.Timer // runs check
	next    time.Time   // when timer fires; zero if it doesn't
	// movingUntil is the time until which transfers count as making progress.
	movingUntil time.Time
}

// MonitoredStream is the state of one stream at a SilenceMonitor.
type MonitoredStream struct {
	m     *SilenceMonitor
	ping  func()
	close func(cause error)
	// due is the time at which the next message is due, or zero. m.mu guards it and the fields
	// below.
	due time.Time
	// pinged is the time of the unanswered ping, or zero.
	pinged time.Time
	// silence is the age of the ping at the last call of OnSilent, or zero if the node has
	// shown a sign of life since then.
	silence time.Duration
	// extended reports that the ping has got more time because check ran late.
	extended bool
}

// Add starts to monitor a stream. ping must not block, and its response must lead to a
// call of Responded.
func (m *SilenceMonitor) Add(ping func(), close func(cause error)) *MonitoredStream {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.streams == nil {
		m.streams = map[*MonitoredStream]struct{}{}
		m.timer = time.AfterFunc(0, m.check)
	}
	s := &MonitoredStream{m: m, ping: ping, close: close}
	m.streams[s] = struct{}{}
	return s
}

// Streams returns the number of monitored streams.
func (m *SilenceMonitor) Streams() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.streams)
}

// Remove stops monitoring s.
func (s *MonitoredStream) Remove() {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	delete(s.m.streams, s)
}

// Expect records that a message is due at the given time, unless one is due earlier.
func (s *MonitoredStream) Expect(due time.Time) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if s.due.IsZero() || due.Before(s.due) {
		s.due = due
		s.m.checkAt(due.Add(pingAfter))
	}
}

// Responded records that no message is due until the next call of Expect.
func (s *MonitoredStream) Responded() {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.due, s.pinged = time.Time{}, time.Time{}
	s.endSilence()
}

// endSilence records a sign of life. The caller holds s.m.mu.
func (s *MonitoredStream) endSilence() {
	if s.silence > 0 {
		s.m.OnSilent(0)
	}
	s.silence = 0
}

// Progress records that a transfer on the connection has made progress.
func (m *SilenceMonitor) Progress() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	var pause time.Duration
	for s := range m.streams {
		if !s.pinged.IsZero() {
			pause = max(pause, pauseFactor*now.Sub(s.pinged))
		}
		s.endSilence()
	}
	if until := now.Add(min(pause, maxPause)); until.After(m.movingUntil) {
		m.movingUntil = until
	}
	if !m.next.IsZero() { // after a long silence, the next check is far away
		m.checkAt(m.movingUntil.Add(pingAfter + silentAfter))
	}
}

// ProgressedSince reports whether a transfer has made progress after t, or may only have
// paused then.
func (m *SilenceMonitor) ProgressedSince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.movingUntil.After(t)
}

// waited returns the age of the unanswered ping. After progress, the ping counts as
// sent when a new one would be, so the age can be negative. The caller holds s.m.mu.
func (s *MonitoredStream) waited(now time.Time) time.Duration {
	return min(now.Sub(s.pinged), now.Sub(s.m.movingUntil)-pingAfter)
}

// nextReport returns the age of the ping at which OnSilent is called next. The caller
// holds s.m.mu.
func (s *MonitoredStream) nextReport() time.Duration {
	switch {
	case s.silence == 0:
		return silentAfter
	case s.silence < CloseAfter:
		return CloseAfter
	}
	return 2 * s.silence
}

// Silence returns the longest age of a ping that OnSilent has reported, or zero if the
// node is not silent.
func (m *SilenceMonitor) Silence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	var longest time.Duration
	for s := range m.streams {
		longest = max(longest, s.silence)
	}
	return longest
}

// CloseStreams closes all streams, which must then call Remove.
func (m *SilenceMonitor) CloseStreams(cause error) {
	m.mu.Lock()
	streams := maps.Clone(m.streams)
	m.mu.Unlock()
	for s := range streams {
		s.close(cause)
	}
}

// checkAt makes check run at t or earlier. The caller holds m.mu.
func (m *SilenceMonitor) checkAt(t time.Time) {
	if m.next.IsZero() || t.Before(m.next) {
		m.next = t
		m.timer.Reset(time.Until(t))
	}
}

// check takes the steps that are due, and sets the timer for the next one.
func (m *SilenceMonitor) check() {
	runtime.Gosched() // waits for a processor, like the goroutine that reads a response
	var pings []func()
	isSilent := false
	m.mu.Lock()
	now := time.Now()
	lag := now.Sub(cmp.Or(m.next, now))
	m.next = time.Time{}
	for s := range m.streams {
		switch waited := s.waited(now); {
		case s.due.IsZero():
		case now.Sub(s.due) < pingAfter:
			m.checkAt(s.due.Add(pingAfter))
		case s.pinged.IsZero():
			s.pinged = now
			s.extended = false
			pings = append(pings, s.ping)
			m.checkAt(now.Add(silentAfter))
		case waited < s.nextReport():
			m.checkAt(now.Add(s.nextReport() - waited))
		case lag > 0 && !s.extended:
			s.extended = true
			s.pinged = s.pinged.Add(min(2*lag, now.Sub(s.pinged)))
			m.checkAt(now.Add(s.nextReport() - s.waited(now)))
		default:
			s.silence = waited
			isSilent = true
			m.checkAt(now.Add(s.nextReport() - waited))
		}
	}
	m.mu.Unlock()
	for _, ping := range pings {
		ping()
	}
	if isSilent {
		m.OnSilent(m.Silence())
	}
}
