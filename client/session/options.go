package session

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
	"github.com/doozer-store/doozer/internal/timing"
)

// Option configures a session.
type Option func(*config)

type config struct {
	ttl         time.Duration
	who         string
	log         *slog.Logger
	clock       func() time.Duration
	customClock bool // clock is not BootTime
	onBeat      func(id string, deadline time.Duration)
	pids        []int
	anonymous   bool
	group       string
	guarded     bool
	evenIfFull  bool
	times       timing.Times // set by newConfig
}

// TTL sets the time after the last heartbeat at which other clients may end the
// session. The default is 15 s. When a machine dies, its locks become available
// after this time. Locks can be lost if the store is unreachable for about half of
// it. The default outlasts a node that hangs and an election of three seconds.
func TTL(d time.Duration) Option { return func(c *config) { c.ttl = d } }

// Who describes the owner in the output of "doozer locks". The default is the
// program's name.
func Who(text string) Option { return func(c *config) { c.who = text } }

// WithLogger logs failed heartbeats and lost sessions to l. By default nothing is
// logged.
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// WithClock replaces the clock that deadlines refer to, for tests and simulations.
// now returns the time since an arbitrary fixed moment. It must continue while the
// machine is suspended. The default is BootTime or, in a testing/synctest bubble,
// the bubble's time.
func WithClock(now func() time.Duration) Option {
	return func(c *config) {
		c.clock = now
		c.customClock = true
	}
}

// OnBeat calls fn after every acknowledged heartbeat, with the new deadline on the
// session's clock (see Session.Now). This lets a second process stop the work at
// the deadline if this one can't. fn delays further heartbeats until it returns, so
// it must not block.
func OnBeat(fn func(id string, deadline time.Duration)) Option {
	return func(c *config) { c.onBeat = fn }
}

// Procs adds processes of this host to the session's owner, which is this process
// by default. Other clients on this host end the session early only when all of
// these processes have exited.
func Procs(pids ...int) Option {
	return func(c *config) { c.pids = append(c.pids, pids...) }
}

// Anonymous omits the host and the processes from the session's file. If the owner
// dies, such a session always lasts until its TTL has passed.
func Anonymous() Option { return func(c *config) { c.anonymous = true } }

// InStep makes sessions with the same group and TTL send their heartbeats at the
// same time, if the clocks of their machines agree. These heartbeats then share a
// log entry and a sync. Use it for a few sessions that exist together.
func InStep(group string) Option { return func(c *config) { c.group = group } }

// Guarded is for an owner that begins to stop its work up to a third of the TTL
// before the deadline, as "doozer lock" does with its command. The session sends
// heartbeats twice as often, which leaves time to outlast the loss of a node.
func Guarded() Option { return func(c *config) { c.guarded = true } }

// EvenIfFull makes Open succeed if the store has no room for the session's file. The
// session then has no generation until there is room; see Session.Full. Use it for a worker
// of package queue, which can do jobs meanwhile and so makes room.
func EvenIfFull() Option { return func(c *config) { c.evenIfFull = true } }

func newConfig(opts []Option) (config, error) {
	cfg := config{ttl: DefaultTTL, log: slog.New(slog.DiscardHandler), clock: BootTime}
	if inBubble() {
		began := time.Now()
		WithClock(func() time.Duration { return time.Since(began) })(&cfg)
	}
	for _, o := range opts {
		o(&cfg)
	}
	if cfg.ttl < MinTTL || cfg.ttl > MaxTTL {
		return config{}, fmt.Errorf("%w: %v is not between %v and %v", ErrBadTTL, cfg.ttl, MinTTL, MaxTTL)
	}
	cfg.times = timing.Of(cfg.ttl)
	if cfg.guarded {
		cfg.times = timing.Guarded(cfg.ttl)
	}
	if cfg.group != "" {
		cfg.times = cfg.times.InStep()
	}
	return cfg, nil
}

// record returns the content of the session file, except for Beat and Mark.
func (c *config) record() Record {
	r := Record{V: recordVersion, TTLms: c.ttl.Milliseconds(), Who: c.who}
	if c.anonymous {
		return r
	}
	if r.Who == "" && len(os.Args) > 0 {
		r.Who = filepath.Base(os.Args[0])
	}
	host, err := os.Hostname()
	if err != nil {
		return r
	}
	r.Host = host
	r.Boot, r.NS, r.Procs = identify(append([]int{os.Getpid()}, c.pids...))
	return r
}

// newAlarm returns an alarm for the deadline. The kernel's takes a file descriptor, and a program may
// have thousands of sessions. So only a guarded session gets it: its owner does little but wait.
func (c *config) newAlarm() bootclock.Alarm {
	if c.guarded && !c.customClock {
		return bootclock.NewAlarm(c.times.Check)
	}
	return bootclock.NewPollingAlarm(c.clock, c.times.Check)
}
