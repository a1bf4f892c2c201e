package cluster_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

// start starts a cluster with the doozerd program of this tree. It puts the test into
// the second tier.
func start(t *testing.T, o testbed.Options) *testbed.Cluster {
	t.Helper()
	o.Binary = programs.Doozerd(t)
	return testbed.Start(t, o)
}

// history is so large that nodes never forget a change during a test.
const history = 5_000_000

// pinned returns a client that connects only to n, even if it learns of other nodes.
func pinned(c *doozertest.Cluster, n *doozertest.Node) *client.Client {
	return c.Client(client.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != n.Addr() {
			return nil, fmt.Errorf("this client may connect only to %s", n.Name())
		}
		return c.Dial(ctx, addr)
	})))
}

// others returns the nodes of a cluster except one.
func others(c *doozertest.Cluster, but *doozertest.Node) []*doozertest.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *doozertest.Node) bool { return n == but })
}

// within returns a context with a timeout for one call.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// mustSet writes a file. It fails the test if there is an error.
func mustSet(t *testing.T, cl *client.Client, path, value string, opts ...client.WriteOption) int64 {
	t.Helper()
	rev, err := cl.Set(within(t, testbed.RecoverLimit), path, []byte(value), opts...)
	if err != nil {
		t.Fatalf("set %s: %v", path, err)
	}
	return rev
}

// mustGet reads a file. It fails the test if the value is not want.
func mustGet(t *testing.T, cl *client.Client, path, want string, opts ...client.ReadOption) client.File {
	t.Helper()
	f, err := cl.Get(within(t, testbed.RecoverLimit), path, opts...)
	if err != nil || string(f.Value) != want {
		t.Fatalf("get %s: %q at rev %d, %v; want %q", path, f.Value, f.Rev, err, want)
	}
	return f
}

// clients returns n clients of all nodes.
func clients(c *testbed.Cluster, n int) []*client.Client {
	c.TB().Helper()
	var cs []*client.Client
	for range n {
		cs = append(cs, c.Client())
	}
	return cs
}

// watcher records the events of a watch until it is stopped.
type watcher struct {
	glob   string
	cancel context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex
	items   []check.Item // guarded by mu
	changes int          // number of changes in items; guarded by mu
	err     error        // guarded by mu
}

// watch starts a watcher. It stops at the end of the test.
func watch(t *testing.T, cl *client.Client, glob string, opts ...client.WatchOption) *watcher {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{glob: glob, cancel: cancel, done: make(chan struct{})}
	opts = append(opts, client.Progress(func(rev int64) { w.add(check.Item{Kind: check.Mark, Rev: rev}) }))
	go func() {
		defer close(w.done)
		for e, err := range cl.Watch(ctx, glob, opts...) {
			if err != nil {
				w.fail(err)
				return
			}
			w.add(check.Item{Event: testbed.EventOf(e), More: e.More})
		}
	}()
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *watcher) add(it check.Item) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.items = append(w.items, it)
	if it.Kind == check.Change {
		w.changes++
	}
}

func (w *watcher) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

// progress returns the number of changes received so far, and the last rev of any
// item.
func (w *watcher) progress() (changes int, rev int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, it := range w.items[max(0, len(w.items)-1):] {
		rev = max(it.Rev, it.Event.Rev)
	}
	return w.changes, rev
}

// stop stops the watch and returns the recorded items.
func (w *watcher) stop() []check.Item {
	w.cancel()
	<-w.done
	return w.items
}

// failure returns the error of the watch, if it failed before it was stopped.
func (w *watcher) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// await waits until the watcher has received as many changes as the log has for it.
func (w *watcher) await(t *testing.T, log []check.Event, from, to int64) {
	t.Helper()
	want := len(check.Filter(log, w.glob, from, to))
	testbed.Eventually(t, readLimit, "the watcher of "+w.glob+" has received all changes", func() (bool, string) {
		n, rev := w.progress()
		return n >= want || w.failure() != nil, fmt.Sprintf("%d of %d changes, up to rev %d", n, want, rev)
	})
	if err := w.failure(); err != nil {
		t.Fatalf("watch %s: %v", w.glob, err)
	}
}

// verdict stops the watcher, which must have started at rev from, and checks its
// events against the log.
func (w *watcher) verdict(t *testing.T, log []check.Event, from int64) {
	t.Helper()
	to := log[len(log)-1].Rev
	w.await(t, log, from, to)
	if err := check.Watch(check.Stream{Glob: w.glob, From: from, To: to, Items: w.stop()}, log); err != nil {
		t.Errorf("watch %s from %d:\n%v", w.glob, from, err)
	}
}
