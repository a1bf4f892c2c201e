package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Config configures a node. Fields without a default are required.
type Config struct {
	// ID is the node's Raft id. It is never 0, and never reused, not even by a node
	// that returns without its data.
	ID uint64
	// Nonce is a random number, different for each process.
	Nonce uint64
	// State describes the initial state of Machine: its last durable checkpoint.
	State Meta

	Log       Log
	Transport Transport
	Machine   StateMachine
	// CheckVersion returns an error if a command has a version that Machine does not
	// know. The node then fails before it applies the entry, and a leader does not
	// accept the command from a peer. Nil means that Machine knows all versions.
	CheckVersion func(command []byte) error
	// Yield lets goroutines and processes that wait for a processor run first. It
	// returns immediately if nothing waits. A leader that expects more writes calls
	// it before it proposes an entry: see gather. Nil means that a leader does not
	// yield.
	Yield func()

	// Tick is raft's unit of time (25 ms). A leader sends heartbeats every
	// HeartbeatTicks (6). A follower starts an election if it hears nothing for a
	// random time between ElectionTicks (18) and twice that. ElectionTicks should
	// be a multiple of HeartbeatTicks. Otherwise, a leader without a majority steps
	// down up to a heartbeat later.
	Tick           time.Duration
	HeartbeatTicks int
	ElectionTicks  int
	// CheckpointBytes is the amount of log that is applied between checkpoints (128
	// MiB).
	CheckpointBytes int64

	Limits Limits
	Hooks  Hooks
	Logger *slog.Logger
	// WallClock returns the time for stamping entries, in nanoseconds since 1970.
	WallClock func() int64
}

// Hooks are called by the node's goroutines and must not block. Nil hooks are
// skipped.
type Hooks struct {
	// Commit receives the time from proposing an entry to its commit, on the
	// leader.
	Commit func(time.Duration)
	// Apply receives the time to apply a batch of committed entries, and their
	// number.
	Apply func(d time.Duration, entries int)
	// Leader is called when the leader or the term changes. leader is 0 if there is
	// no leader.
	Leader func(leader, term uint64)
	// Members is called when the members change and when a snapshot is installed.
	Members func(Members)
	// Checkpoint receives the duration of each checkpoint and its error.
	Checkpoint func(d time.Duration, err error)
	// Damage is called whenever applied entries can't be read for a follower. The
	// follower may have to wait for Node.Repair.
	Damage func(error)
	// LowOnSpace reports whether a checkpoint might fill the disk. The node then omits the extra
	// checkpoint that follows a period with few writes (quiet.go). It still makes all others.
	LowOnSpace func() bool
}

func (c *Config) prepare() error {
	if c.ID == 0 {
		return errors.New("consensus: node id 0")
	}
	if c.Log == nil || c.Transport == nil || c.Machine == nil || c.WallClock == nil {
		return errors.New("consensus: Config lacks Log, Transport, Machine or WallClock")
	}
	if len(c.State.ConfState.GetVoters()) == 0 || c.State.Index == 0 {
		return fmt.Errorf("consensus: the state at index %d has no voters", c.State.Index)
	}
	if err := checkConfState(c.State.ConfState); err != nil {
		return fmt.Errorf("consensus: the state at index %d: %w", c.State.Index, err)
	}
	c.Tick = cmp.Or(c.Tick, 25*time.Millisecond)
	c.HeartbeatTicks = cmp.Or(c.HeartbeatTicks, 6)
	c.ElectionTicks = cmp.Or(c.ElectionTicks, 18)
	c.CheckpointBytes = cmp.Or(c.CheckpointBytes, 128<<20)
	c.Limits = c.Limits.withDefaults()
	if c.CheckVersion == nil {
		c.CheckVersion = func([]byte) error { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

func (c *Config) electionTimeout() time.Duration { return time.Duration(c.ElectionTicks) * c.Tick }

func (c *Config) heartbeat() time.Duration { return time.Duration(c.HeartbeatTicks) * c.Tick }

// readRetry is the time after which an unanswered read request is first repeated.
func (c *Config) readRetry() time.Duration { return 2 * c.heartbeat() }

// Bootstrap returns the initial state of all nodes of a new cluster. Index 1 stands
// for the list of voters, and the log begins after it.
func Bootstrap(voters []uint64) Meta {
	return Meta{Index: 1, Term: 1, ConfState: &raftpb.ConfState{Voters: voters}}
}

// raftLogger passes raft's log lines to slog. Raft's info lines become debug lines,
// since the node itself logs what an operator needs.
type raftLogger struct{ log *slog.Logger }

func (l raftLogger) Debug(v ...any)            { l.log.Debug(fmt.Sprint(v...)) }
func (l raftLogger) Debugf(f string, v ...any) { l.debugf(f, v...) }
func (l raftLogger) Info(v ...any)             { l.log.Debug(fmt.Sprint(v...)) }
func (l raftLogger) Infof(f string, v ...any)  { l.debugf(f, v...) }
func (l raftLogger) Warning(v ...any)          { l.log.Warn(fmt.Sprint(v...)) }
func (l raftLogger) Warningf(f string, v ...any) {
	if strings.Contains(f, "cannot campaign") { // normal: the node still has to apply its log
		l.debugf(f, v...)
		return
	}
	l.log.Warn(fmt.Sprintf(f, v...))
}
func (l raftLogger) Error(v ...any)            { l.log.Error(fmt.Sprint(v...)) }
func (l raftLogger) Errorf(f string, v ...any) { l.log.Error(fmt.Sprintf(f, v...)) }
func (l raftLogger) Fatal(v ...any)            { panic(fmt.Sprint(v...)) }
func (l raftLogger) Fatalf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
func (l raftLogger) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (l raftLogger) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }

func (l raftLogger) debugf(f string, v ...any) {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		l.log.Debug(fmt.Sprintf(f, v...))
	}
}
