package agent

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/process"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/client/failover/replica"
	"github.com/doozer-store/doozer/internal/backoff"
)

// probe detects whether a Redis responds. It keeps one connection, which closes
// when the process exits; a refused reconnect then proves the exit. A process that
// hangs does not answer pings.
type probe struct {
	target replica.Target
	// conf returns the settings, which limit how long Redis may be silent.
	conf func() failover.Conf
	// onChange is called after each change of the state.
	onChange func()
	log      *slog.Logger

	mu    sync.Mutex // guards the fields below
	state probeState
}

// probeState is the known state of the process.
type probeState struct {
	// up reports that Redis responds, dead that it responded before and has exited,
	// and hung that it has been silent for too long.
	up, dead, hung bool
	// why explains why Redis is not up.
	why string
	// denied is the error with which Redis rejects writes, because it can't save
	// them to disk, or "".
	denied string
	// answered is the time at which the last answered ping was sent.
	answered time.Time
	runID    string
	proc     process.Process
}

func newProbe(t replica.Target, conf func() failover.Conf, news func(), log *slog.Logger) *probe {
	return &probe{target: t, conf: conf, onChange: news, log: log}
}

func (p *probe) hang() time.Duration { return p.conf().Hang() }

func (p *probe) get() probeState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state
}

// responsive reports whether Redis answered a recent ping. The gate sends
// acknowledgements only if it did. Otherwise they would pile up in a suspended
// Redis, which would count them as new when it resumes.
func (p *probe) responsive() bool {
	s := p.get()
	return s.up && time.Since(s.answered) < p.conf().Silence()
}

func (p *probe) change(fn func(s *probeState)) {
	p.mu.Lock()
	old := p.state
	fn(&p.state)
	s := p.state
	p.mu.Unlock()
	if s.up != old.up || s.dead != old.dead || s.hung != old.hung || s.runID != old.runID || s.denied != old.denied {
		p.onChange()
	}
}

// run keeps a connection open until ctx is done.
func (p *probe) run(ctx context.Context) {
	pause := backoff.Backoff{Min: redialFirst, Max: redialMax}
	var lost time.Time // when the last connection ended
	for ctx.Err() == nil {
		err := p.once(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			// The connection closed, but the process may still be running.
			// Reconnecting at once shows whether it is.
			pause.Reset()
			lost = time.Now()
			continue
		}
		refused := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT)
		p.change(func(s *probeState) {
			s.up, s.why = false, wait.Reason(err)
			s.dead = s.dead || refused && s.runID != "" && s.proc.Gone()
			// A Redis that responds with an error does not hang.
			s.hung = !s.dead && s.runID != "" && wait.TimedOut(err) && time.Since(lost) > p.hang()
		})
		wait.Sleep(ctx, pause.Fail())
	}
}

// once opens a connection and uses it until it closes. It returns an error if it
// can't connect.
func (p *probe) once(ctx context.Context) error {
	dial, cancel := context.WithTimeout(ctx, p.hang())
	defer cancel()
	c, err := replica.Open(dial, p.target)
	if err != nil {
		return err
	}
	defer c.Close()
	text, err := c.Do(dial, "INFO", "server")
	if err != nil {
		if why := describeMissingRights(dial, p.target); why != "" {
			return errors.New(why)
		}
		return err
	}
	in := parseInfo(text)
	list, _ := c.Do(dial, "CONFIG", "GET", "dir") // without the right to do so, the directory is unknown
	_, dir, _ := strings.Cut(list, "\n")
	now := time.Now()
	p.change(func(s *probeState) {
		*s = probeState{up: true, answered: now, denied: s.denied, runID: in["run_id"], proc: process.Find(c.RemoteAddr(), dir, in)}
	})
	c.SetDeadline(time.Time{})
	replies := make(chan error)
	done := make(chan struct{})
	defer close(done)
	go func() { // ends with the connection
		for {
			_, err := c.Reply()
			select {
			case replies <- err:
			case <-done:
				return
			}
			if err != nil && !errors.Is(err, replica.ErrRefused) {
				return
			}
		}
	}()
	p.ping(ctx, c, replies)
	return nil
}

// ping sends pings until the connection closes.
func (p *probe) ping(ctx context.Context, c *replica.Conn, replies <-chan error) {
	proc := p.get().proc
	var w watchdog
	waiting := false
	tick := time.NewTimer(0)
	defer tick.Stop()
	last := time.Now()
	for {
		every := min(p.hang()/5, 200*time.Millisecond)
		select {
		case <-ctx.Done():
			return
		case err := <-replies:
			if err != nil && !errors.Is(err, replica.ErrRefused) {
				return
			}
			waiting = false
			if why, busy := refusal(err, "BUSY"); busy {
				p.change(func(s *probeState) { s.up, s.why = false, why })
				continue
			}
			// Any other response shows that Redis does not hang, even a LOADING error.
			denied := cantSave(err)
			p.change(func(s *probeState) { s.up, s.hung, s.denied, s.answered = true, false, denied, w.sent })
			w.stop()
		case <-tick.C:
			tick.Reset(every)
			now := time.Now()
			if waiting && now.Sub(last) > every+p.hang()/2 {
				// The agent was suspended, so the response may be on its way.
				w.from = now
			}
			last = now
			if !waiting {
				if w.busy(now) >= p.hang() && !p.endScript(ctx, c, replies, w.busy(now)) {
					return
				}
				w.start(now, proc)
				waiting = true
				c.SetDeadline(time.Time{})
				if c.Send("PING") != nil {
					return
				}
				continue
			}
			if w.hangs(now, proc, p.hang()) {
				p.change(func(s *probeState) { s.up, s.hung, s.why = false, true, "" })
			}
		}
	}
}
