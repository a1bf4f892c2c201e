package agenthost

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/logqueue"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/healthport"
	"github.com/doozer-store/doozer/redis/sentinel"
)

const (
	// restartPause is the pause before a stopped agent is started again.
	restartPause = 5 * time.Second
	// storePause is the pause between attempts to reach the store.
	storePause = time.Second
	// remindEvery is the number of attempts after which the reason for a wait is logged again.
	remindEvery = 60
)

// Config configures a process with one or more agents. A port whose listener is nil
// is not served.
type Config struct {
	// Agents are for different groups. Run sets their Store to the result of Open.
	Agents []agent.Config
	// Open opens the store for all agents. It is called again while the store can't
	// be reached, since at boot an agent may start before the store.
	Open func(ctx context.Context) (session.Store, error)
	// Sentinel and Web are the listeners of the ports. Run closes them. If an
	// agent's configuration does not have their addresses, the addresses of the
	// listeners are published.
	Sentinel, Web net.Listener
	// Credentials returns the user and password for clients of the Sentinel port.
	// If it is nil, clients need none. While they equal an agent's Credentials, the port also
	// accepts the other passwords that the user has in that agent's Redis.
	Credentials func() (user, password string)
	// MaxClients limits the connections to the Sentinel port. Zero means
	// sentinel.Config's default.
	MaxClients int
	// Logger receives the log. A nil Logger discards it.
	Logger *slog.Logger
	// DroppedLines, if not nil, returns how many lines Logger has dropped because nobody read
	// them. It is the metric doozer_stderr_dropped_lines_total.
	DroppedLines func() int64
}

// Run runs all agents until ctx is done. If there is only one agent, Run also
// returns when that agent stops. It returns agent.ErrStoreReplaced if the store has to
// be opened again.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	var supervisors []*supervisor
	for _, a := range cfg.Agents {
		if a.Sentinel == "" {
			a.Sentinel = announced(cfg.Sentinel, a.Announce)
		}
		if a.Web == "" {
			a.Web = announced(cfg.Web, a.Announce)
		}
		a.WaitForUsableRedis = a.WaitForUsableRedis || len(cfg.Agents) > 1
		supervisors = append(supervisors, newSupervisor(a, cfg.Logger))
	}
	close, err := serve(&cfg, supervisors)
	if err != nil {
		return err
	}
	defer close()
	var store session.Store
	err = await(ctx, cfg.Logger, func() (err error) { store, err = cfg.Open(ctx); return err })
	if err != nil || ctx.Err() != nil {
		return err
	}
	for _, s := range supervisors {
		s.cfg.Store = store
	}
	if len(supervisors) == 1 {
		return supervisors[0].run(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var wg sync.WaitGroup
	for _, s := range supervisors {
		wg.Go(func() { stop(s.keepRunning(ctx)) })
	}
	wg.Wait()
	if err := context.Cause(ctx); errors.Is(err, agent.ErrStoreReplaced) {
		return err
	}
	return nil
}

// serve serves the ports until close is called, which waits for the servers to
// stop.
func serve(cfg *Config, supervisors []*supervisor) (close func(), err error) {
	var wg sync.WaitGroup
	var stops []func() error
	agentOf := func(group string) *agent.Agent {
		for _, s := range supervisors {
			if s.cfg.Group == group {
				return s.agent()
			}
		}
		return nil
	}
	if cfg.Sentinel != nil {
		var groups []sentinel.Group
		for _, s := range supervisors {
			g := sentinel.Group{Source: s, Self: s.cfg.Name}
			// A client without a password must not control a Redis that has one.
			if cfg.Credentials != nil || s.cfg.Credentials == nil {
				g.Switcher = s
			}
			groups = append(groups, g)
		}
		its := sentinel.Config{Groups: groups, Logger: cfg.Logger, Peers: promiseAnswerer(agentOf), MaxConns: cfg.MaxClients}
		if cfg.Credentials != nil {
			its.Auth = login(cfg.Credentials)
			its.Verifier = newSharedLogin(cfg)
		}
		s, err := sentinel.New(its)
		if err != nil {
			return nil, err
		}
		wg.Go(func() {
			if err := s.Serve(cfg.Sentinel); !errors.Is(err, sentinel.ErrClosed) {
				cfg.Logger.Error("the Sentinel port stopped", "err", err)
			}
		})
		stops = append(stops, s.Close)
	}
	if cfg.Web != nil {
		var groups []healthport.Group
		for _, s := range supervisors {
			groups = append(groups, healthport.Group{Source: s, Self: s.cfg.Name, Lag: s.lag})
		}
		metrics := prometheus.NewRegistry()
		metrics.MustRegister(logqueue.Metric(cfg.DroppedLines))
		s := healthport.NewServer(healthport.Config{Groups: groups, Metrics: metrics, Logger: cfg.Logger})
		mux := http.NewServeMux()
		mux.Handle("/", s.Handler)
		mux.Handle(agent.PromisePath, agent.Promises(agentOf))
		s.Handler = mux
		wg.Go(func() {
			if err := s.Serve(cfg.Web); !errors.Is(err, http.ErrServerClosed) {
				cfg.Logger.Error("the HTTP port stopped", "err", err)
			}
		})
		stops = append(stops, s.Close)
	}
	return func() {
		for _, stop := range stops {
			if err := stop(); err != nil {
				cfg.Logger.Warn("closing a port failed", "err", err)
			}
		}
		wg.Wait()
	}, nil
}

// promiseAnswerer answers the requests of other agents at the Sentinel port. It returns the
// agent for a group's name, or nil.
type promiseAnswerer func(group string) *agent.Agent

func (p promiseAnswerer) Answer(signature, request string) (response string, err error) {
	return agent.AnswerPromise(p, signature, request)
}

// login provides Config.Credentials to a Sentinel port.
type login func() (user, password string)

func (l login) Credentials() (user, password string) { return l() }

// announced returns the address at which others reach a port. If the port listens
// on all addresses, the result has the host of the Redis.
func announced(lis net.Listener, announce string) string {
	if lis == nil {
		return ""
	}
	host, port, err := net.SplitHostPort(lis.Addr().String())
	if ip := net.ParseIP(host); err == nil && (ip == nil || ip.IsUnspecified()) {
		host, _, _ = net.SplitHostPort(announce)
	}
	return net.JoinHostPort(host, port)
}

// await repeats fn while the store can't be reached, or the group does not exist. It
// returns nil if ctx is done first.
func await(ctx context.Context, log *slog.Logger, fn func() error) error {
	logged := ""
	for attempt := 0; ; attempt++ {
		err := fn()
		var why string
		switch {
		case err != nil && ctx.Err() != nil:
			return nil
		case errors.Is(err, failover.ErrNoGroup):
			why = "waiting for 'doozer redis init'"
		case errors.Is(err, client.ErrUnreachable), errors.Is(err, client.ErrNoQuorum), errors.Is(err, context.DeadlineExceeded):
			why = "waiting for the store"
		default:
			return err
		}
		if why != logged || attempt%remindEvery == 0 {
			log.Warn(why, "err", err)
			logged = why
		}
		_ = sleep.For(ctx, storePause)
	}
}

// supervisor runs the agent of one group and replaces an agent that has stopped. It is
// the failover.ViewSource of the ports, which are served even while there is no
// agent.
type supervisor struct {
	cfg agent.Config
	log *slog.Logger

	mu         sync.Mutex // guards the fields below
	a          *agent.Agent
	noAgentWhy string          // why a is nil, unless the store is the cause
	changed    sleep.Broadcast // notified when the view changes, with the same or another agent
}

func newSupervisor(cfg agent.Config, log *slog.Logger) *supervisor {
	return &supervisor{cfg: cfg, log: log.With("group", cfg.Group)}
}

// agent returns the current agent, or nil.
func (s *supervisor) agent() *agent.Agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.a
}

func (s *supervisor) set(a *agent.Agent) {
	s.mu.Lock()
	s.a = a
	s.mu.Unlock()
	s.changed.Notify()
}

func (s *supervisor) setNoAgentWhy(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noAgentWhy = why
}

// forward notifies s.changed after each change of the agent's view, until ctx is done.
// changed is closed at the next change.
func (s *supervisor) forward(ctx context.Context, a *agent.Agent, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = a.Changed() // before Notify, so that no change is missed
		s.changed.Notify()
	}
}

// View returns the agent's view. Without an agent, the view is not fresh.
func (s *supervisor) View() failover.View {
	if a := s.agent(); a != nil {
		return a.View()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return failover.View{Group: s.cfg.Group, Conf: failover.DefaultConf(), StaleWhy: s.noAgentWhy}
}

// Changed returns a channel that is closed when the view changes.
func (s *supervisor) Changed() <-chan struct{} { return s.changed.Next() }

func (s *supervisor) lag() (bytes int64, age time.Duration, ok bool) {
	if a := s.agent(); a != nil {
		return a.Lag()
	}
	return 0, 0, false
}

// Switch implements sentinel.Switcher.
func (s *supervisor) Switch(ctx context.Context) (wait func(context.Context) error, err error) {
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
func (s *supervisor) run(ctx context.Context) error {
	defer s.setNoAgentWhy("the agent of group " + s.cfg.Group + " has stopped (see its log)")
	var a *agent.Agent
	err := await(ctx, s.log, func() (err error) {
		a, err = agent.Open(ctx, s.cfg)
		why := ""
		if errors.Is(err, failover.ErrNoGroup) {
			why = "group " + s.cfg.Group + " does not exist (check its name, or run 'doozer redis init')"
		}
		s.setNoAgentWhy(why)
		return err
	})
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
func (s *supervisor) keepRunning(ctx context.Context) error {
	for ctx.Err() == nil {
		err := s.run(ctx)
		if errors.Is(err, agent.ErrStoreReplaced) {
			return err
		}
		if err != nil && ctx.Err() == nil {
			s.log.Error("the agent stopped; restarting it", "after", restartPause, "err", err)
		}
		_ = sleep.For(ctx, restartPause)
	}
	return nil
}
