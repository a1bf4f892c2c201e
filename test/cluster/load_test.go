package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

// loadOptions configures the writers of a load.
type loadOptions struct {
	writers   int // number of writers, which share the clients
	clients   []*client.Client
	valueSize int           // minimum size of values
	timeout   time.Duration // timeout of each call; 0 means testbed.RecoverLimit
	pause     time.Duration // after each call
}

// loadDir is the directory to which a load writes.
const loadDir = "/load"

// load runs concurrent writers. Each writer alternates between new files,
// loadDir/u/<writer>/<n>, and its own file, loadDir/c/<writer>, which it changes
// with compare-and-set.
type load struct {
	loadOptions
	history *check.History
	stopped atomic.Bool
	running sync.WaitGroup
	written atomic.Int64 // successful writes
}

func startLoad(o loadOptions) *load {
	if o.timeout == 0 {
		o.timeout = testbed.RecoverLimit
	}
	l := &load{loadOptions: o, history: check.NewHistory()}
	for i := range o.writers {
		l.running.Go(func() { l.write(i, o.clients[i%len(o.clients)]) })
	}
	return l
}

// write runs one writer.
func (l *load) write(id int, cl *client.Client) {
	own := fmt.Sprintf("%s/c/%d", loadDir, id)
	var rev int64 // of the writer's own file
	revUnknown := false
	for n := 0; !l.stopped.Load(); n++ {
		unique := fmt.Sprintf("%d.%d", id, n)
		op := check.Op{Client: id, Path: own, Value: unique + strings.Repeat(".", max(0, l.valueSize-len(unique))), ID: "load " + unique}
		switch {
		case revUnknown:
			op = check.Op{Client: id, Kind: check.Read, Path: own}
		case n%2 == 0:
			op.Kind, op.If = check.CAS, rev
		default:
			op.Kind = check.Write
			op.Path = fmt.Sprintf("%s/u/%d/%d", loadDir, id, n)
		}
		op = testbed.Call(l.history, cl, l.timeout, op)
		if op.Path == own {
			rev = op.Rev
			revUnknown = op.Outcome != check.OK
		}
		if op.Outcome == check.OK && op.Writes() {
			l.written.Add(1)
		}
		time.Sleep(l.pause)
	}
}

// stop waits until every writer has finished its current call, and returns all
// operations.
func (l *load) stop() []check.Op {
	l.stopped.Store(true)
	l.running.Wait()
	return l.history.Ops()
}

// await waits until the given number of additional writes have succeeded.
func (l *load) await(t *testing.T, more int64) {
	t.Helper()
	target := l.written.Load() + more
	testbed.Eventually(t, testbed.RecoverLimit, fmt.Sprintf("%d more writes succeed", more), func() (bool, string) {
		n := l.written.Load()
		return n >= target, fmt.Sprintf("%d of %d", n, target)
	})
}

// gap calls inject under load, and waits until enough more writes have succeeded.
// It returns the longest time without a successful write in that period.
func (l *load) gap(t *testing.T, enough int64, inject func()) time.Duration {
	t.Helper()
	l.await(t, enough)
	from := l.history.Now()
	inject()
	l.await(t, enough)
	_, gap := check.WidestGap(l.history.Ops(), from, l.history.Now())
	return gap
}

// readLimit bounds the time for reading a whole log or tree.
const readLimit = 2 * time.Minute

// logOf returns all changes of all paths since the first rev.
func logOf(c *testbed.Cluster, cl *client.Client) []check.Event {
	c.TB().Helper()
	ctx, cancel := context.WithTimeout(context.Background(), readLimit)
	defer cancel()
	var log []check.Event
	for e, err := range cl.Log(ctx, "/**", client.From(1)) {
		if err != nil {
			c.TB().Fatalf("log: %v", err)
		}
		log = append(log, testbed.EventOf(e))
	}
	return log
}

// filesOf returns the files that match glob.
func filesOf(c *testbed.Cluster, cl *client.Client, glob string) []check.Event {
	c.TB().Helper()
	ctx, cancel := context.WithTimeout(context.Background(), readLimit)
	defer cancel()
	var files []check.Event
	for f, err := range cl.Walk(ctx, glob) {
		if err != nil {
			c.TB().Fatalf("walk %s: %v", glob, err)
		}
		files = append(files, testbed.FileOf(f))
	}
	return files
}

// verify checks the operations below dir. Each write must be in the log at most
// once, and must match the outcome that its caller received. The log must be
// consistent with real time, and the files with the log. All running nodes must
// have the same data. verify returns the log.
func verify(c *testbed.Cluster, cl *client.Client, dir string, ops []check.Op) []check.Event {
	t := c.TB()
	t.Helper()
	log := logOf(c, cl)
	l, err := check.NewChangeLog(log)
	if err != nil {
		t.Fatalf("the log has gaps: %v", err)
	}
	for what, err := range map[string]error{
		"exactly once": check.ExactlyOnce(ops, l, dir),
		"serializable": check.Serializable(ops, l),
		"files":        l.SameFiles("the tree", dir+"/**", l.Rev(), filesOf(c, cl, dir+"/**")),
	} {
		if err != nil {
			t.Errorf("%s, %d operations:\n%v", what, len(ops), err)
		}
	}
	c.WaitEqual(testbed.StartLimit)
	return log
}

// tally counts writes by outcome.
func tally(ops []check.Op) (ok, unknown, failed int) {
	for _, o := range ops {
		switch {
		case !o.Writes():
		case o.Outcome == check.OK:
			ok++
		case o.Outcome == check.Unknown:
			unknown++
		case o.Outcome == check.Failed:
			failed++
		}
	}
	return ok, unknown, failed
}

// losses formats some of the writes that were not acknowledged, one per line.
func losses(ops []check.Op) string {
	const shown = 5
	s := ""
	n := 0
	for _, o := range ops {
		if n < shown && o.Writes() && (o.Outcome == check.Unknown || o.Outcome == check.Failed) {
			n++
			s += "\n" + o.String()
		}
	}
	return s
}
