package httpsession

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/client/session"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Right is a right that a request needs.
type Right int

const (
	// HaveSession is the right to open and renew a session. It has no path.
	HaveSession Right = iota
	// HoldLock is the right to have the queue entry at a path.
	HoldLock
	// WriteFile is the right to write the file at a path.
	WriteFile
	// ReadDir is the right to read all files below a path. For a service, the files
	// directly in its directory are enough.
	ReadDir
)

// Config configures a Service. Open and Authorize are required.
type Config struct {
	// Open returns the store. It is called at most once, for the first request that
	// Authorize accepts.
	Open func() (session.Store, error)
	// Authorize returns the identity of the caller in ctx, which is "" in an open
	// cluster. It returns an error if the caller lacks the right.
	Authorize func(ctx context.Context, right Right, path string) (identity string, err error)
	// ForWaiters, if not nil, returns the store for the requests that may wait for a lock. Its
	// argument is the result of Open. A node needs it, because it has more waiters than one
	// client may have pending Awaits.
	ForWaiters func(session.Store) session.Store
}

// Service serves the requests for sessions, locks and services. It is safe for
// concurrent use. Requests run on the goroutines of their callers, which limit their
// number.
type Service struct {
	cfg   Config
	store func() (session.Store, error)

	ctx    context.Context // done after Close
	cancel context.CancelFunc
	mu     sync.Mutex     // orders wg.Add in begin with cancel in Close
	wg     sync.WaitGroup // counts requests and tasks

	entryReapers      taskSet[entryReaper]      // by session id
	heartbeatTimeouts taskSet[heartbeatTimeout] // by session id
	instanceReapers   taskSet[*instanceReaper]  // by directory of the service
	listings          taskSet[*listingCache]    // by name of the lock
}

// New returns a Service. It does nothing until the first request.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.entryReapers.ctx, s.entryReapers.wg = s.ctx, &s.wg
	s.heartbeatTimeouts.ctx, s.heartbeatTimeouts.wg = s.ctx, &s.wg
	s.instanceReapers.ctx, s.instanceReapers.wg = s.ctx, &s.wg
	s.listings.ctx, s.listings.wg = s.ctx, &s.wg
	s.store = sync.OnceValues(cfg.Open)
	return s
}

// Close fails all pending and later requests, and waits for them and for the
// goroutines of s. Sessions are not affected. Close does not close the store.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
}

// begin reports whether a request may run. If so, the caller must call wg.Done.
func (s *Service) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.wg.Add(1)
	return true
}

// handlers has the function for each method and collection.
var handlers = map[string]func(*call) (status int, response any, err error){
	"POST sessions":   (*call).openSession,
	"PUT sessions":    (*call).heartbeat,
	"DELETE sessions": (*call).closeSession,
	"PUT locks":       (*call).acquire,
	"GET locks":       (*call).getLock,
	"DELETE locks":    (*call).release,
	"PUT services":    (*call).join,
	"GET services":    (*call).listInstances,
	"DELETE services": (*call).leave,
}

// Serve executes a request for a path below /v1/sessions, /v1/locks or
// /v1/services. It returns the HTTP status, and a response to encode as JSON. An
// error is a gRPC status with doozer's code, as a node returns it.
func (s *Service) Serve(ctx context.Context, method, path string, query url.Values, body []byte) (status int, response any, err error) {
	collection, name, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	if method == http.MethodHead {
		method = http.MethodGet
	}
	handle := handlers[method+" "+collection]
	if handle == nil {
		return 0, nil, badRequest("%s %s does not exist", method, path)
	}
	if !s.begin() {
		return 0, nil, newError(doozerpb.Code_STOPPING, "", "the node is stopping: use another node")
	}
	defer s.wg.Done()
	ctx = route.ViaLeader(ctx) // the session may have a short TTL
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()

	c := &call{s: s, name: name}
	if err := c.request.parse(query, body); err != nil {
		return 0, nil, err
	}
	c.ctx, cancel = context.WithTimeout(ctx, requestTimeout+c.wait())
	defer cancel()
	if status, response, err = handle(c); err != nil {
		return 0, nil, statusOf(err, c.changed)
	}
	return status, response, nil
}

// call is one request in progress. Its goroutine owns it.
type call struct {
	request
	s    *Service
	ctx  context.Context
	name string // of the session, lock or service

	// authorize sets st and identity.
	st       session.Store
	identity string
	// changed is set once the change of the request is known to be applied.
	changed bool
}

// authorize checks a right of the caller. It must precede all use of the store.
func (c *call) authorize(right Right, path string) (err error) {
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if c.identity, err = c.s.cfg.Authorize(ctx, right, path); err != nil {
		return err
	}
	c.st, err = c.s.store()
	return err
}
