package chores

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/archive"
	"github.com/doozer-store/doozer/cmd/doozer/internal/backup"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cluster"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/cmd/doozer/internal/lock"
	"github.com/doozer-store/doozer/cmd/doozer/internal/redis"
	"github.com/doozer-store/doozer/cmd/doozer/internal/render"
	"github.com/doozer-store/doozer/cmd/doozer/internal/ring"
	"github.com/doozer-store/doozer/cmd/doozer/internal/services"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// site is a cluster with its operator and one application. It belongs to the test's
// goroutine. The operator's files are in the working directory.
type site struct {
	t       *testing.T
	network memnet.Ports
	clients *meter
	web     *http.Client
	logFile *os.File
	log     *slog.Logger
	// realTime is set outside a synctest bubble.
	realTime bool
	// redisChanges is the result of countRedisChanges.
	redisChanges atomic.Int64

	nodes []*node // oldest first
	// app and session belong to an application that runs from the first day on.
	app     *client.Client
	session *session.Session

	doing    string // the routine and the round, for messages
	names    int    // the number of names that newName has returned
	cleanups []func()
}

const (
	keyDir   = "keys"
	adminKey = "keys/admin.key"
	appKey   = "keys/app.key"
)

// newSite follows docs/deployment.md.
func newSite(t *testing.T, realTime bool) *site {
	t.Chdir(t.TempDir())
	s := &site{t: t, network: memnet.Ports{Net: new(memnet.Net)}, realTime: realTime, doing: "the first day"}
	s.clients = &meter{network: s.network}
	s.web = &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return s.clients.dial(ctx, addr) },
	}}
	var err error
	s.logFile, err = os.Create("log")
	s.must(err)
	s.log = slog.New(slog.NewTextHandler(s.logFile, nil))
	t.Cleanup(s.close)

	for range 3 {
		s.nodes = append(s.nodes, s.newNode(s.newName()))
	}
	s.initKeys()
	s.startAll()
	s.doozer("set /ctl/cluster/max-clients %d", maxClients)
	s.doozer("access add app --write /** --lock ** --out %s", appKey)
	s.startApp()
	s.set(appFile, "yes")
	return s
}

func (s *site) startApp() {
	s.app = s.connect(appKey)
	var err error
	s.session, err = session.Open(s.t.Context(), s.app)
	s.must(err)
}

func (s *site) stopApp() {
	if s.session != nil {
		s.session.Close()
	}
	if s.app != nil {
		s.app.Close()
	}
}

func (s *site) close() {
	if s.t.Failed() {
		log, _ := os.ReadFile(s.logFile.Name())
		s.t.Logf("the end of the log:\n%s", log[max(0, len(log)-3000):])
	}
	s.cleanUp()
	s.stopApp()
	s.kill(s.nodes...)
	s.logFile.Close()
}

// afterRoutine calls f after the verdict on the current routine.
func (s *site) afterRoutine(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *site) cleanUp() {
	for _, f := range s.cleanups {
		f()
	}
	s.cleanups = nil
}

// newName returns a name that was never used. All have the same length.
func (s *site) newName() string {
	s.names++
	return fmt.Sprintf("n%06d", s.names)
}

func (s *site) connect(key string) *client.Client {
	s.t.Helper()
	db, err := client.Open(s.t.Context(), key, s.clients.option())
	s.must(err)
	return db
}

var verbs = clitest.Of(files.Register, cluster.Register, lock.Register, ring.Register, access.Register,
	services.Register, render.Register, redis.Register, backup.Register, bulk.Register, archive.Register)

// run runs a command line as the administrator. Spaces separate its words.
func (s *site) run(ctx context.Context, line string, stdout, stderr io.Writer) (status int) {
	c := cli.New([]string{"DOOZER_URI=" + adminKey}, strings.NewReader(""), stdout, stderr)
	c.Options = []client.Option{s.clients.option()}
	if s.realTime {
		c.Options = append(c.Options, client.WithStatusTimeout(clitest.Patience))
		line = fmt.Sprintf("--timeout %v %s", clitest.Patience, line)
	}
	return c.Run(ctx, verbs(c), strings.Fields(line))
}

// try runs a command line, and returns its output without the last newline.
func (s *site) try(format string, args ...any) (string, error) {
	line := fmt.Sprintf(format, args...)
	var stdout, stderr strings.Builder
	if status := s.run(s.t.Context(), line, &stdout, &stderr); status != 0 {
		return "", fmt.Errorf("doozer %s: status %d: %s%s", line, status, &stdout, &stderr)
	}
	return strings.TrimSuffix(stdout.String(), "\n"), nil
}

// doozer is like try, for a command that must succeed.
func (s *site) doozer(format string, args ...any) string {
	s.t.Helper()
	out, err := s.try(format, args...)
	s.must(err)
	return out
}

// service is like daemon, but also stops the command after the routine.
func (s *site) service(format string, args ...any) (stop func()) {
	stop = s.daemon(format, args...)
	s.afterRoutine(stop)
	return stop
}

// daemon runs a command line until stop is called.
func (s *site) daemon(format string, args ...any) (stop func()) {
	line := fmt.Sprintf(format, args...)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if status := s.run(ctx, line, s.logFile, s.logFile); status != 0 || ctx.Err() == nil {
			s.t.Errorf("doozer %s has ended with status %d", line, status)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// request sends a request to the web port of n, and returns the body of the response. The
// token may be empty.
func (s *site) request(n *node, token, methodAndPath, body string) string {
	s.t.Helper()
	method, path, _ := strings.Cut(methodAndPath, " ")
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+n.Web+path, strings.NewReader(body))
	s.must(err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := s.web.Do(req)
	s.must(err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	s.must(err)
	if res.StatusCode >= http.StatusMultipleChoices {
		s.t.Fatalf("%s: %s: %s: %s", s.doing, methodAndPath, res.Status, text)
	}
	return string(text)
}

// set writes a file of the store as the application, and returns the rev.
func (s *site) set(path, value string) int64 {
	s.t.Helper()
	rev, err := s.app.Set(s.t.Context(), path, []byte(value))
	s.must(err)
	return rev
}

// get reads a file of the store as the application.
func (s *site) get(path string) string {
	s.t.Helper()
	f, err := s.app.Get(s.t.Context(), path)
	s.must(err)
	return string(f.Value)
}

func (s *site) readFile(path string) string {
	s.t.Helper()
	data, err := os.ReadFile(path)
	s.must(err)
	return string(data)
}

func (s *site) writeFile(path, text string) {
	s.t.Helper()
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(text), 0o600))
}

// remove deletes the local files and directories that match a pattern. There must be one.
func (s *site) remove(pattern string) {
	s.t.Helper()
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		s.t.Fatalf("%s: there is no %s", s.doing, pattern)
	}
	for _, path := range paths {
		s.must(os.RemoveAll(path))
	}
}

func (s *site) await(what string, ok func() bool) {
	s.t.Helper()
	poll.Until(s.t, s.doing+": "+what, ok)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", s.doing, err)
	}
}

func (s *site) equal(got, want any) {
	s.t.Helper()
	if got != want {
		s.t.Fatalf("%s: got %v, want %v", s.doing, got, want)
	}
}
