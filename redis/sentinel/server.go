package sentinel

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Config configures a Server. The zero value of every field except Groups means its
// default.
type Config struct {
	// Groups are the groups for which the server answers.
	Groups []Group
	// Auth returns the user and password that clients must give. It is called at each AUTH, so
	// they can change while the server runs. If Auth is nil, none are needed.
	Auth Auth
	// Verifier decides on other passwords of the same user. If it is nil, they are refused.
	Verifier Verifier
	// Peers answers the requests of other agents. They are authenticated by their
	// signature instead of a password. If Peers is nil, such requests are rejected.
	Peers Peers
	// MasterWait limits how long a request for the master waits during an election or a
	// switch. The default is 0.7 s. If it is negative, such requests do not wait.
	MasterWait time.Duration
	// MaxConns limits the number of connections. The default is 10,000.
	MaxConns int
	// Logger receives errors that a correct client does not cause. A nil Logger
	// discards them.
	Logger *slog.Logger
}

// Auth provides credentials that can change. An empty user means Redis's default
// user. It is an interface so that Configs can be compared.
type Auth interface {
	Credentials() (user, password string)
}

// Verifier lets a user have several passwords, as while one replaces another.
type Verifier interface {
	// Accepts reports whether the password is valid. It may block briefly.
	Accepts(ctx context.Context, password string) bool
}

// Peers answers a request of another agent, which is a signature and a message. It is
// an interface so that Configs can be compared.
type Peers interface {
	Answer(signature, request string) (response string, err error)
}

// Server implements the Sentinel protocol for one or more groups. It is safe for
// concurrent use.
type Server struct {
	cfg    Config
	groups []*groupState
	life   context.Context
	stop   context.CancelFunc
	wg     sync.WaitGroup // calls of Serve, connections and their pushers
	nextID atomic.Int64
	once   sync.Once // starts watch

	mu     sync.Mutex // guards the fields below
	closed bool
	conns  map[*conn]bool
	logged time.Time // when a rejected client was last logged
}

// ErrClosed is returned by Serve after Close.
var ErrClosed = errors.New("sentinel: server closed")

// New returns a server.
func New(cfg Config) (*Server, error) {
	if len(cfg.Groups) == 0 {
		return nil, errors.New("sentinel: no group")
	}
	cfg.MasterWait = cmp.Or(cfg.MasterWait, defaultMasterWait)
	if cfg.MaxConns <= 0 {
		cfg.MaxConns = maxConns
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, conns: make(map[*conn]bool)}
	for _, g := range cfg.Groups {
		s.groups = append(s.groups, &groupState{Group: g})
	}
	s.life, s.stop = context.WithCancel(context.Background())
	return s, nil
}

// Serve accepts and serves connections on lis until Close. It closes lis before it
// returns. It returns ErrClosed after Close, or the error of the listener. Existing
// connections stay open until Close.
func (s *Server) Serve(lis net.Listener) error {
	if !s.enter() {
		lis.Close()
		return ErrClosed
	}
	defer s.wg.Done()
	defer lis.Close()
	defer context.AfterFunc(s.life, func() { lis.Close() })()
	s.once.Do(func() { s.wg.Go(s.watch) })
	pause := backoff.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := lis.Accept()
		switch {
		case err == nil:
			pause.Reset()
			s.accept(nc)
		case s.life.Err() != nil:
			return ErrClosed
		case !transient(err):
			return err
		default:
			// For example, the process may be out of file descriptors until other
			// connections close.
			s.cfg.Logger.Warn("sentinel port: accepting a connection failed", "reason", err)
			_ = sleep.For(s.life, pause.Fail())
		}
	}
}

// watch closes connections with stale views until Close. Their subscribers would
// otherwise miss the next master.
func (s *Server) watch() {
	tick := time.NewTicker(staleEvery)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			s.closeStale(now)
		case <-s.life.Done():
			return
		}
	}
}

// closeStale closes all connections while no group is fresh. If only some groups
// are stale, it closes, once, the connections that were accepted before the last of
// these groups became stale. Clients of the other groups reconnect.
func (s *Server) closeStale(now time.Time) {
	var last time.Time // when the last group became stale
	for _, g := range s.groups {
		if since := g.refresh(now); since.After(last) {
			last = since
		}
	}
	all := allStale(s.groups)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if all && now.Sub(c.began) > staleGrace || !all && c.began.Before(last) {
			c.nc.Close()
		}
	}
}

// transient reports whether accepting connections may work again later.
func transient(err error) bool {
	var ne net.Error
	return !errors.Is(err, net.ErrClosed) && errors.As(err, &ne)
}

// enter adds a call of Serve to wg, unless the server is closed.
func (s *Server) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.wg.Add(1)
	}
	return !s.closed
}

// accept starts serving a connection, or rejects it.
func (s *Server) accept(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		nc.Close()
	case len(s.conns) >= s.cfg.MaxConns:
		if time.Since(s.logged) >= rejectLogEvery {
			s.logged = time.Now()
			s.cfg.Logger.Warn("sentinel port: too many clients; raise --sentinel-max-clients", "limit", s.cfg.MaxConns)
		}
		s.wg.Go(func() { // with TLS, the write waits for the client's handshake
			nc.SetDeadline(time.Now().Add(rejectLimit))
			_, _ = nc.Write([]byte("-ERR max number of clients reached\r\n"))
			nc.Close()
		})
	default:
		c := newConn(s, nc, s.nextID.Add(1))
		s.conns[c] = true
		s.wg.Go(func() {
			c.serve()
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.conns, c)
		})
	}
}

// credentials returns the user and password that clients must give. An empty
// password means that none is needed.
func (s *Server) credentials() (user, password string) {
	if s.cfg.Auth != nil {
		user, password = s.cfg.Auth.Credentials()
	}
	return cmp.Or(user, defaultUser), password
}

// hasNoPassword reports whether there is no password.
func (s *Server) hasNoPassword() bool {
	_, password := s.credentials()
	return password == ""
}

// Close closes all listeners and connections and waits for their goroutines. It may
// be called more than once.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	s.stop()
	for c := range s.conns {
		c.nc.Close()
	}
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}
