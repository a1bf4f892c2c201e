package liveness

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
	"github.com/doozer-store/doozer/internal/timing"
)

// Option configures a session. It is an alias, so that session.Open accepts it too.
type Option = func(*Config)

// Config collects the options. Those of package session set the exported fields.
type Config struct {
	TTL        time.Duration
	Who        string
	Logger     *slog.Logger
	Anonymous  bool
	EvenIfFull bool

	clock       func() time.Duration
	customClock bool // clock is not bootclock.Now
	onBeat      func(id string, deadline time.Duration)
	pids        []int
	group       string
	guarded     bool
	times       timing.Times // set by newConfig
}

// WithClock replaces the clock that deadlines refer to, for tests and simulations.
// now returns the time since an arbitrary fixed moment. It must continue while the
// machine is suspended. The default is bootclock.Now or, in a testing/synctest bubble,
// the bubble's time.
func WithClock(now func() time.Duration) Option {
	return func(c *Config) {
		c.clock = now
		c.customClock = true
	}
}

// OnBeat calls fn after every acknowledged heartbeat, with the new deadline on the
// session's clock (see Session.Now). This lets a second process stop the work at
// the deadline if this one can't. fn delays further heartbeats until it returns, so
// it must not block.
func OnBeat(fn func(id string, deadline time.Duration)) Option {
	return func(c *Config) { c.onBeat = fn }
}

// Procs adds processes of this host to the session's owner, which is this process
// by default. Other clients on this host end the session early only when all of
// these processes have exited.
func Procs(pids ...int) Option {
	return func(c *Config) { c.pids = append(c.pids, pids...) }
}

// InStep makes sessions with the same group and TTL send their heartbeats at the
// same time, if the clocks of their machines agree. These heartbeats then share a
// log entry and a sync. Use it for a few sessions that exist together.
func InStep(group string) Option { return func(c *Config) { c.group = group } }

// Guarded is for an owner that begins to stop its work up to a third of the TTL
// before the deadline, as "doozer lock" does with its command. The session sends
// heartbeats twice as often, which leaves time to outlast the loss of a node.
func Guarded() Option { return func(c *Config) { c.guarded = true } }

func newConfig(opts []Option) (Config, error) {
	cfg := Config{TTL: DefaultTTL, Logger: slog.New(slog.DiscardHandler), clock: bootclock.Now}
	if inBubble() {
		began := time.Now()
		WithClock(func() time.Duration { return time.Since(began) })(&cfg)
	}
	for _, o := range opts {
		o(&cfg)
	}
	if cfg.TTL < MinTTL || cfg.TTL > MaxTTL {
		return Config{}, fmt.Errorf("%w: %v is not between %v and %v", ErrBadTTL, cfg.TTL, MinTTL, MaxTTL)
	}
	cfg.times = timing.Of(cfg.TTL)
	if cfg.guarded {
		cfg.times = timing.Guarded(cfg.TTL)
	}
	if cfg.group != "" {
		cfg.times = cfg.times.InStep()
	}
	return cfg, nil
}

// record returns the content of the session file, except for Beat and Mark.
func (c *Config) record() Record {
	r := Record{V: recordVersion, TTLms: c.TTL.Milliseconds(), Who: c.Who}
	if c.Anonymous {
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
func (c *Config) newAlarm() bootclock.Alarm {
	if c.guarded && !c.customClock {
		return bootclock.NewAlarm(c.times.Check)
	}
	return bootclock.NewPollingAlarm(c.clock, c.times.Check)
}

// inBubble reports whether the caller runs in a testing/synctest bubble, whose time
// is not the machine's. In a bubble the machine's clock would never reach a
// deadline, and waiting for a process would stop the bubble's time.
//
// Only there does time.Now lack a monotonic reading, apart from dates after 2156. Go
// does not promise this, so TestBubbleTime and TestMachineTime check it.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0) && now.Year() < 2157
}
