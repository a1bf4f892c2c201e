package agents

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/agent"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
)

// runner runs the agent of one group and replaces an agent that has stopped. It is
// the failover.ViewSource of the ports, which are served even while there is no
// agent.
type runner struct {
	cfg agent.Config
	log *slog.Logger

	mu      sync.Mutex // guards the fields below
	a       *agent.Agent
	changed chan struct{} // closed when the view changes, with the same or another agent
}

func newRunner(cfg agent.Config, log *slog.Logger) *runner {
	return &runner{cfg: cfg, log: log.With("group", cfg.Group), changed: make(chan struct{})}
}

// agent returns the current agent, or nil.
func (s *runner) agent() *agent.Agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.a
}

func (s *runner) set(a *agent.Agent) {
	s.mu.Lock()
	s.a = a
	s.mu.Unlock()
	s.notify()
}

// notify wakes those that wait for a change.
func (s *runner) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.changed)
	s.changed = make(chan struct{})
}

// forward calls notify after each change of the agent's view, until ctx is done.
// changed is closed at the next change.
func (s *runner) forward(ctx context.Context, a *agent.Agent, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = a.Changed() // before notify, so that no change is missed
		s.notify()
	}
}

// View returns the agent's view. Without an agent, the view is not fresh.
func (s *runner) View() failover.View {
	if a := s.agent(); a != nil {
		return a.View()
	}
	return failover.View{Group: s.cfg.Group, Conf: failover.DefaultConf()}
}

// Changed returns a channel that is closed when the view changes.
func (s *runner) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *runner) lag() (bytes int64, age time.Duration, ok bool) {
	if a := s.agent(); a != nil {
		return a.Lag()
	}
	return 0, 0, false
}

// Switch implements sentinel.Switcher.
func (s *runner) Switch(ctx context.Context) (wait func(context.Context) error, err error) {
	a := s.agent()
	if a == nil {
		return nil, errors.New("the agent is not running")
	}
	result, err := failover.Submit(ctx, s.cfg.Store, a.Follower(), failover.Cmd{Verb: failover.VerbSwitch})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { _, err := result(ctx); return err }, nil
}

// run opens an agent and runs it until it stops.
func (s *runner) run(ctx context.Context) error {
	var a *agent.Agent
	err := await(ctx, s.log, func() (err error) { a, err = agent.Open(ctx, s.cfg); return err })
	if err != nil || a == nil {
		return err
	}
	changed := a.Changed()
	s.set(a)
	defer s.set(nil)
	forward, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { s.forward(forward, a, changed) })
	defer wg.Wait()
	defer stop()
	return a.Run(ctx)
}

// keepRunning runs one agent after another until ctx is done. It returns
// agent.ErrStoreReplaced if no agent can run before the store is opened again.
func (s *runner) keepRunning(ctx context.Context) error {
	for ctx.Err() == nil {
		err := s.run(ctx)
		if errors.Is(err, agent.ErrStoreReplaced) {
			return err
		}
		if err != nil && ctx.Err() == nil {
			s.log.Error("the agent stopped; restarting it", "after", restartPause, "err", err)
		}
		wait.Sleep(ctx, restartPause)
	}
	return nil
}
