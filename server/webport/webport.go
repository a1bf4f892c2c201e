package webport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Limits of the listener. It is meant for a few people and probes at a time.
const (
	// readyTimeout limits the read of /readyz.
	readyTimeout = time.Second
	// liveTimeout limits the time in which /livez must acquire the locks.
	liveTimeout = 5 * time.Second
	// headerTimeout closes a connection that doesn't send the header of a request.
	headerTimeout = 5 * time.Second
	// readTimeout closes a connection that sends a request too slowly. idleTimeout
	// closes a connection without further requests. The API extends readTimeout and
	// writeTimeout while a transfer makes progress.
	readTimeout = 30 * time.Second
	idleTimeout = 2 * time.Minute
	// writeTimeout leaves enough time for a profile, whose duration the client sets
	// in seconds (?seconds=, 30 by default).
	writeTimeout = 5 * time.Minute
	// maxHeader is the maximum size of a request's header in bytes. A larger one
	// fails with 431.
	maxHeader = 64 << 10
	// maxProbes is the maximum number of pending probes of each kind. Further
	// probes fail immediately with 503, so that goroutines don't accumulate on a
	// stuck node.
	maxProbes = 64
	// maxConns is the default of Config.Conns. A connection needs about 20 KiB. The
	// API leaves some of them to probes (package httpapi, limits.go).
	maxConns = 10_000
	// maxPages is the maximum number of HTTP/1 requests for Page in progress. Further
	// ones fail with 503. Slow readers could otherwise use all connections.
	maxPages = 64
	// shortTimeout closes a connection that doesn't read the response of a probe, the
	// metrics or a page.
	shortTimeout = 10 * time.Second
	// closeGrace is the time that Close gives pending requests. If a write is cut
	// off, its client doesn't know whether the write was applied.
	closeGrace = time.Second
)

// Config configures a Server. Ready, Live and Metrics are required.
type Config struct {
	// Name is the display name of the node.
	Name string
	// Ready returns nil if a read that needs a majority succeeds.
	Ready func(context.Context) error
	// Live returns nil if it could acquire the node's locks.
	Live func(context.Context) error
	// Metrics are served at /metrics.
	Metrics prometheus.Gatherer
	// Admit returns an error if a request may only see the probes, API and Page.
	// The error explains what is missing. Nil admits all requests.
	Admit func(*http.Request) error
	// API serves the paths below /v1/ and does its own authorization. Nil disables
	// them.
	API http.Handler
	// Page serves /, /page/* and /doozer.*. It must not reveal anything about
	// the node. If it is nil, / lists the other paths.
	Page http.Handler
	// TLS enables HTTPS, with HTTP/2. Nil means plain HTTP/1.1.
	TLS *tls.Config
	// AllowPlain makes a server with TLS accept plain HTTP too. It then has no HTTP/2,
	// and offers TLS only to clients that use ALPN.
	AllowPlain bool
	// Conns is the maximum number of open connections (default 10,000). Each further
	// one replaces the connection that has been without a request for the longest
	// time, or is closed if all have requests. Surplus, if not nil, is called for each
	// closed connection on the accepting goroutine.
	Conns   int
	Surplus func(conns int)
	// Log receives the errors of net/http. Nil discards them.
	Log *slog.Logger
}

// Server serves the pages on a listener. Its methods are safe for concurrent use.
type Server struct {
	cfg   Config
	http  *http.Server
	ready chan struct{} // has a token for each running probe
	live  chan struct{}
	pages chan struct{} // has a token for each request for Page
	conns connLimiter

	// wg counts the pending requests and the running probes, which can outlive
	// their requests. mu guards closed, which Close sets before it waits for wg.
	wg     sync.WaitGroup
	mu     sync.Mutex
	closed bool
}

// New returns a Server that is not serving yet.
func New(cfg Config) (*Server, error) {
	if cfg.Ready == nil || cfg.Live == nil || cfg.Metrics == nil {
		return nil, errors.New("web: Config lacks Ready, Live or Metrics")
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Server{
		cfg:   cfg,
		ready: make(chan struct{}, maxProbes),
		live:  make(chan struct{}, maxProbes),
		pages: make(chan struct{}, maxPages),
		conns: connLimiter{limit: cmp.Or(cfg.Conns, maxConns), surplus: cfg.Surplus},
	}
	s.http = &http.Server{
		Handler:           s.Handler(),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		HTTP2:             http2Config(),
		ConnState:         s.conns.change,
		ConnContext:       withConn,
		ErrorLog:          slog.NewLogLogger(cfg.Log.Handler(), slog.LevelWarn),
	}
	return s, nil
}

// Serve accepts connections on lis until Close, and then returns nil.
func (s *Server) Serve(lis net.Listener) error {
	switch {
	case s.cfg.TLS == nil:
	case s.cfg.AllowPlain:
		lis = newOptionalTLSListener(lis, s.cfg.TLS)
	default:
		lis = tls.NewListener(lis, s.negotiate(s.cfg.TLS))
	}
	if err := s.http.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("web: serve %v: %w", lis.Addr(), err)
	}
	return nil
}

// Close gives pending requests closeGrace to complete. Then it closes all
// connections and waits for the goroutines. It may be called more than once.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.wg.Wait()
	return err
}

// begin reports whether a request may run. If so, Close waits until the caller
// calls wg.Done.
func (s *Server) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.wg.Add(1)
	}
	return !s.closed
}

// Handler returns the handler for all paths.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.cfg.Metrics, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, r *http.Request) {
		s.probe(w, r, s.live, liveTimeout, s.cfg.Live)
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		s.probe(w, r, s.ready, readyTimeout, s.cfg.Ready)
	})
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	if s.cfg.Page == nil {
		mux.HandleFunc("GET /{$}", s.index)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.begin() {
			http.Error(w, "the node is stopping", http.StatusServiceUnavailable)
			return
		}
		defer s.wg.Done()
		defer s.conns.begin(r)()
		setTLS(r)
		path := r.URL.Path
		switch {
		case s.cfg.API != nil && strings.HasPrefix(path, "/v1/"):
			// Bypass mux, which would redirect malformed paths.
			s.cfg.API.ServeHTTP(w, r)
			return
		case !strings.HasPrefix(path, "/debug/"):
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(shortTimeout)) // fails only if deadlines are not supported
		}
		switch {
		case s.cfg.Page != nil && (path == "/" || strings.HasPrefix(path, "/page/") || strings.HasPrefix(path, "/doozer.")):
			s.servePage(w, r)
			return
		case s.cfg.Admit == nil || path == "/livez" || path == "/readyz":
		default:
			if err := s.cfg.Admit(r); err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		mux.ServeHTTP(w, r)
	})
}

// servePage serves a file of Page. Over HTTP/2, a browser requests all files at once,
// and they occupy no further connections, so maxPages does not apply.
func (s *Server) servePage(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		select {
		case s.pages <- struct{}{}:
			defer func() { <-s.pages }()
		default:
			http.Error(w, "too many requests for pages", http.StatusServiceUnavailable)
			return
		}
	}
	s.cfg.Page.ServeHTTP(w, r)
}

// probe responds with 200 if check succeeds within timeout, and otherwise with 503
// and the error. If check doesn't return in time, it continues without the request
// and keeps its slot.
func (s *Server) probe(w http.ResponseWriter, r *http.Request, slots chan struct{}, timeout time.Duration, check func(context.Context) error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	select {
	case slots <- struct{}{}:
	default:
		http.Error(w, "too many pending probes", http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	done := make(chan error, 1)
	s.wg.Go(func() {
		defer func() { <-slots }()
		done <- check(ctx)
	})
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = fmt.Errorf("no answer within %v", timeout)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	io.WriteString(w, "ok\n")
}

const indexHTML = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><title>doozer %[1]s</title></head>
<body>
<h1>doozer %[1]s</h1>
<ul>
<li><a href="/metrics">/metrics</a> measurements, for Prometheus</li>
<li><a href="/livez">/livez</a> 200 while the process works</li>
<li><a href="/readyz">/readyz</a> 200 when a read that needs a majority succeeds within a second, unless the node waits for its vote</li>
<li><a href="/debug/pprof/">/debug/pprof/</a> profiles of the process</li>
</ul>
</body>
</html>
`

func (s *Server) index(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintf(w, indexHTML, html.EscapeString(s.cfg.Name))
}
