package life

import (
	"bytes"
	"context"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cluster"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/cmd/doozer/internal/redis"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// patience limits the wait for a state. Only a hang exceeds it.
const patience = 5 * time.Minute

// maxFailures is the number of failures after which any run gives up.
const maxFailures = 40

// site has the parts that differ between simulated and real time.
type site interface {
	nodes() []node
	// adminKey returns the administrator's key file. The nodes' files are beside it.
	adminKey() string
	dial(ctx context.Context, addr string) (net.Conn, error)
	// start starts the archiver, and whatever else belongs to this kind of site.
	start(w *world)
	// monitor records metrics at the given interval, until the returned function is called.
	// That function evaluates queries at the end of the recording.
	monitor(w *world, interval time.Duration) func([]query)
	// measure adds the gauges of memory, goroutines and open files to s.
	measure(w *world, s *sample)
}

// node is a node of a site. Only the test's goroutine may start, stop and freeze it.
type node interface {
	Name() string
	URL() string
	EtcdAddr() string
	Dir() string
	Start()
	Stop()
	Crash()
	Freeze()
	Thaw()
}

// world is a run. The operator is the test's goroutine, and each program has its own.
type world struct {
	plan
	t     *testing.T
	site  site
	dir   string // for key files and the archive
	began time.Time

	// ctx is done when the programs have to stop.
	ctx      context.Context
	cancel   context.CancelFunc
	programs sync.WaitGroup
	failures atomic.Int32
	// harmed has the names of the nodes that the current event may keep from serving.
	harmed sync.Map

	admin *client.Client
	// apps are the clients of two servers. The counter uses the first, and the readers the
	// second, because each idle client costs processor time.
	apps  [2]*client.Client
	web   *http.Client
	token string // for HTTP

	journal *journal
	record  *record
	book    book
	counter counter
	people  people
	roster  roster
	moments []pastState // written by hourly, and read after it has stopped

	// These belong to the operator.
	rand *rand.Rand
	// repairedAt is the time of the last repair of a disk, or zero.
	repairedAt time.Time
}

// live runs a plan on a site whose nodes are ready.
func live(t *testing.T, p plan, s site, j *journal, out string) {
	w := &world{plan: p, t: t, site: s, dir: t.TempDir(), began: time.Now(), journal: j}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	w.rand = w.newRand("operator")
	w.record = &record{Nodes: p.nodes, Seed: p.seed, Length: p.length}
	defer w.record.save(t, out)
	defer w.stop()

	w.found()
	w.operate()
	w.checkUndo()
	w.stop()
	w.checkArchive()
	w.checkGrowth()
	t.Log(w.record.summary())
}

// found creates the identities, and starts the company's programs.
func (w *world) found() {
	w.admin = w.open(w.site.adminKey())
	transport := &http.Transport{
		DisableCompression: true,
		DialContext:        func(ctx context.Context, _, addr string) (net.Conn, error) { return w.site.dial(ctx, addr) },
	}
	w.t.Cleanup(transport.CloseIdleConnections)
	w.web = &http.Client{Transport: transport}

	for name, rights := range map[string]string{
		"app":      "--write /app/** --write /once/** --write /queue/** --write /service/** --lock **",
		"ci":       "--write /app/release/**",
		"web":      "--read /app/** --token",
		"legacy":   "--write /etcd/** --session",
		"archiver": "--read /**",
	} {
		w.doozer(append(strings.Fields("access add "+name+" "+rights), "--out", w.key(name))...)
	}
	token, err := os.ReadFile(w.key("web"))
	w.must(err)
	w.token = strings.TrimSpace(string(token))

	for i := range w.apps {
		w.apps[i] = w.open(w.key("app"))
	}
	w.startReaders()
	w.startCounter()
	w.startServers()
	w.startPeople()
	w.programs.Go(w.runVisitors)
	w.inShifts(func(s *shift) {
		s.keep("the etcd program", func() error { return w.keepLease(s.ctx) })
	})
	w.programs.Go(w.runShifts)
	w.site.start(w)
	w.programs.Go(w.hourly)
	w.sleep(closeInterval) // until the logs of other processes have been read
	w.journal.takeWarnings()
}

// stop stops the programs, and waits for them.
func (w *world) stop() {
	w.cancel()
	w.programs.Wait()
}

// hourly checks the book, and records a past state and a sample.
func (w *world) hourly() {
	w.every(w.hour(), func() {
		w.audit()
		w.takeMoment()
		w.takeSample()
	})
}

// age returns the time since the start of the run.
func (w *world) age() time.Duration { return time.Since(w.began) }

// key returns the path of an identity's key file or access token.
func (w *world) key(identity string) string { return filepath.Join(w.dir, identity+".key") }

// newRand returns a source that depends only on the seed and on its user.
func (w *world) newRand(user string) *rand.Rand {
	h := fnv.New64()
	h.Write([]byte(user))
	return rand.New(rand.NewPCG(w.seed, h.Sum64()))
}

// sleep waits for d, and reports whether the run continues.
func (w *world) sleep(d time.Duration) bool { return sleep.For(w.ctx, d) == nil }

// every calls f after each period, until the run ends.
func (w *world) every(period time.Duration, f func()) {
	for w.sleep(period) {
		f()
	}
}

// await waits until ok returns true, and fails the run if that takes too long.
func (w *world) await(what string, ok func() bool) {
	deadline := time.Now().Add(patience)
	for !ok() && w.sleep(200*time.Millisecond) {
		if time.Now().After(deadline) {
			w.failf("waited in vain until %s", what)
			return
		}
	}
}

// failf reports a broken promise. It ignores what happens while the programs stop.
func (w *world) failf(format string, args ...any) {
	if w.ctx.Err() != nil {
		return
	}
	w.t.Errorf("after %v: %s", w.age().Round(time.Millisecond), fmt.Sprintf(format, args...))
	if w.failures.Add(1) == maxFailures || w.failFast {
		w.cancel()
	}
}

// ok fails the run if err is not nil, and reports whether it is nil.
func (w *world) ok(what string, err error) bool {
	if err != nil {
		w.failf("%s: %v", what, err)
	}
	return err == nil
}

// okAt is like ok, for a call that only the node n can serve. It may fail if the current event
// harms that node: guarantee 3 covers only nodes that are connected to a majority.
func (w *world) okAt(n node, what string, err error) bool {
	if _, harmed := w.harmed.Load(n.Name()); harmed {
		return w.tolerate(what, err)
	}
	return w.ok(what+" at "+n.Name(), err)
}

// tolerate is like ok, for a call that may fail during an event.
func (w *world) tolerate(what string, err error) bool {
	if err != nil && w.ctx.Err() == nil {
		w.logger(what).Warn("a call failed", "err", err)
	}
	return err == nil
}

// must ends the run if err is not nil. Only the operator may call it.
func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("after %v: %v", w.age(), err)
	}
}

func (w *world) logger(program string) *slog.Logger { return w.journal.logger.With("at", program) }

func (w *world) dialOption() client.Option {
	return client.WithDialOptions(grpc.WithContextDialer(w.site.dial))
}

// connect returns a new client for a key file.
func (w *world) connect(key string) (*client.Client, error) {
	return client.Open(w.ctx, key, w.dialOption(), client.WithLogger(w.logger(filepath.Base(key))))
}

// open is like connect, for the operator. The client is closed when the test ends.
func (w *world) open(key string) *client.Client {
	w.t.Helper()
	db, err := w.connect(key)
	w.must(err)
	w.t.Cleanup(func() { db.Close() })
	return db
}

var verbs = clitest.Of(files.Register, cluster.Register, access.Register, bulk.Register, redis.Register)

// doozer runs a command line as the administrator, and returns its output. It must succeed.
func (w *world) doozer(args ...string) string {
	return w.doozerAs(w.site.adminKey(), args...)
}

func (w *world) doozerAs(key string, args ...string) string {
	var stdout, stderr bytes.Buffer
	c := cli.New([]string{"DOOZER_URI=" + key}, strings.NewReader(""), &stdout, &stderr)
	c.Options = []client.Option{w.dialOption()}
	if status := c.Run(w.ctx, verbs(c), args); status != 0 {
		w.failf("doozer %s: status %d: %s", strings.Join(args, " "), status, &stderr)
	}
	return stdout.String()
}
