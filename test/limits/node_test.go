package limits

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	doozerpb "github.com/doozer-store/doozer/proto"
)

const (
	// recommendedMemory is the node's memory in TestLimits.
	recommendedMemory = 2 << 30
	// patience limits the steps that take long because the node is busy. Only a hang exceeds it.
	patience = 4 * time.Minute
	// smallWriteTimeout is the default timeout of a call.
	smallWriteTimeout = 10 * time.Second
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

func TestLimits(t *testing.T) {
	need.Tier(t, need.Long)
	need.Linux(t, "ulimit -d")
	capped := ulimit(t, programs.Doozerd(t), recommendedMemory)
	for _, row := range rows {
		if row.use == nil {
			continue
		}
		t.Run(row.what, func(t *testing.T) {
			n := start(t, capped, 1)
			stop := n.keepWriting()
			row.use(n)
			slowest := stop()
			n.checkAlive()
			t.Logf("peak memory %d MiB, slowest small write %v", n.PeakRSS()>>20, slowest.Round(time.Millisecond))
			n.Kill()
			n.leave()
			n.Restart()
			if _, err := n.cluster.Client().Set(t.Context(), smallFile, nil); err != nil {
				t.Errorf("a write after the restart: %v", err)
			}
		})
	}
}

// TestRows checks that rows has the limits of the manual, in the same order.
func TestRows(t *testing.T) {
	page, err := os.ReadFile("../../docs/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\[(.*)\]\(.*\)`)
	var documented, tested []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, " | ")
		if len(cells) == 3 && cells[0] != "| what" {
			documented = append(documented, link.ReplaceAllString(strings.TrimPrefix(cells[0], "| "), "$1"))
		}
	}
	for _, row := range rows {
		tested = append(tested, row.what)
	}
	if !slices.Equal(documented, tested) {
		t.Errorf("the manual has the limits\n%q\nthe test has\n%q", documented, tested)
	}
}

// node is the node under test, with the callers of one row.
type node struct {
	*testbed.Node
	t       *testing.T
	cluster *testbed.Cluster
	db      *client.Client

	ctx     context.Context // of all callers
	cancel  context.CancelFunc
	callers sync.WaitGroup // those that outlive a step
	conns   []net.Conn     // see connect
}

// smallFile is rewritten all the time. A full store accepts that too.
const smallFile = "/small"

// start starts a cluster, and returns its leader.
func start(t *testing.T, binary string, nodes int) *node {
	return leaderOf(t, testbed.Start(t, testbed.Options{Binary: binary, Nodes: nodes, Etcd: true}))
}

// leaderOf returns the leader of c, once the store has a limit.
func leaderOf(t *testing.T, c *testbed.Cluster) *node {
	n := &node{Node: c.Leader(), t: t, cluster: c, db: c.Client(client.WithTimeout(patience))}
	n.ctx, n.cancel = context.WithCancel(t.Context())
	t.Cleanup(n.leave)
	testbed.Eventually(t, testbed.RecoverLimit, "the store has a limit", func() (bool, string) {
		return !strings.Contains(n.Metrics(), `doozer_directory_limit_bytes{dir="/"} +Inf`), "it is infinite"
	})
	n.set(smallFile, nil)
	return n
}

// leave ends all callers.
func (n *node) leave() {
	n.cancel()
	n.closeConnections()
	n.callers.Wait()
}

func (n *node) checkAlive() {
	n.t.Helper()
	if !n.Running() {
		fatal := regexp.MustCompile(`(?m)^(fatal error|panic).*`).FindString(n.Output())
		n.t.Fatalf("the node has died: %s", fatal)
	}
}

// smallWrite sets smallFile. Without keys, a flood may take all pending writes of the node.
// smallWrite then tries again, as clients do.
func smallWrite(ctx context.Context, c doozerpb.DoozerClient) error {
	for {
		_, err := c.Set(ctx, &doozerpb.SetRequest{Path: smallFile})
		if err == nil || !strings.HasSuffix(err.Error(), "limit of 200000 pending writes") {
			return err
		}
	}
}

// keepWriting makes small writes and reads on a separate connection, until stop is called.
// stop returns the time of the slowest write.
func (n *node) keepWriting() (stop func() time.Duration) {
	other := doozerpb.NewDoozerClient(n.dial(n.Addr()))
	write := func() time.Duration {
		ctx, cancel := context.WithTimeout(n.ctx, smallWriteTimeout)
		defer cancel()
		began := time.Now()
		if err := smallWrite(ctx, other); err != nil && n.ctx.Err() == nil && n.Running() {
			n.t.Errorf("a small write has failed: %v", err)
		}
		took := time.Since(began)
		ctx, cancel = context.WithTimeout(n.ctx, smallWriteTimeout)
		defer cancel()
		if _, err := other.Get(ctx, &doozerpb.GetRequest{Path: smallFile}); err != nil && n.ctx.Err() == nil && n.Running() {
			n.t.Errorf("a small read has failed: %v", err)
		}
		return took
	}
	slowest := write()
	stopped := make(chan struct{})
	done := make(chan struct{})
	n.callers.Go(func() {
		defer close(done)
		for {
			select {
			case <-time.After(100 * time.Millisecond):
				slowest = max(slowest, write())
			case <-stopped:
				return
			case <-n.ctx.Done():
				return
			}
		}
	})
	return func() time.Duration {
		close(stopped)
		<-done
		return max(slowest, write())
	}
}

// call is a request. i counts the callers.
type call func(ctx context.Context, i int) error

// atOnce makes a call from many callers at once, and returns their errors.
func (n *node) atOnce(callers int, c call) []error {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.ctx, patience)
	defer cancel()
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() { errs[i] = c(ctx, i) })
	}
	wg.Wait()
	n.checkAlive()
	return errs
}

// busy matches the errors of a node that sheds load. It may also close a connection, and
// calls with a fixed timeout may run out of time.
var busy = regexp.MustCompile(`ResourceExhausted|OVERLOADED|too many requests|Unavailable|connection reset|broken pipe|UNKNOWN_OUTCOME|NO_QUORUM|timed out`)

// accepts makes a legal call from many callers at once. The node may ask some of them to come
// back later, or fail them with an error that matches also. Then it must serve one alone.
func (n *node) accepts(name string, callers int, c call, also ...string) {
	n.t.Helper()
	began := time.Now()
	served := 0
	for _, err := range n.atOnce(callers, c) {
		expected := func(text string) bool { return strings.Contains(err.Error(), text) }
		if err == nil {
			served++
		} else if !busy.MatchString(err.Error()) && !slices.ContainsFunc(also, expected) {
			n.t.Fatalf("%s: %.300v", name, err)
		}
	}
	if served == 0 {
		testbed.Eventually(n.t, patience, name+" succeeds alone", func() (bool, string) {
			err := n.atOnce(1, c)[0]
			return err == nil, fmt.Sprintf("%.300v", err)
		})
	}
	n.report(name, fmt.Sprintf("%d of %d served", served, callers), began)
}

// serves is like accepts, but all callers must succeed.
func (n *node) serves(name string, callers int, c call) {
	n.t.Helper()
	began := time.Now()
	for _, err := range n.atOnce(callers, c) {
		if err != nil {
			n.t.Fatalf("%s: %.300v", name, err)
		}
	}
	n.report(name, fmt.Sprintf("all %d served", callers), began)
}

// refuses makes a call past a limit, from many callers at once and then from one. Its error must
// contain want. The single call has only the default timeout.
func (n *node) refuses(name string, callers int, want string, c call) {
	n.t.Helper()
	for _, err := range n.atOnce(callers, c) {
		if err == nil || !strings.Contains(err.Error(), want) && !busy.MatchString(err.Error()) {
			n.t.Fatalf("%s: %.300v, want %q", name, err, want)
		}
	}
	ctx, cancel := context.WithTimeout(n.ctx, smallWriteTimeout)
	defer cancel()
	began := time.Now()
	if err := c(ctx, 0); err == nil || !strings.Contains(err.Error(), want) {
		n.t.Fatalf("%s alone: %.300v, want %q", name, err, want)
	}
	n.report(name, "refused", began)
}

func (n *node) report(name, result string, began time.Time) {
	n.t.Helper()
	n.t.Logf("%s: %s in %v; peak %d MiB", name, result, time.Since(began).Round(time.Millisecond), n.PeakRSS()>>20)
}

func (n *node) check(err error) {
	n.t.Helper()
	if err != nil {
		n.checkAlive()
		n.t.Fatalf("%.300v", err)
	}
}

func (n *node) set(path string, value []byte) int64 {
	n.t.Helper()
	rev, err := n.db.Set(n.ctx, path, value)
	n.check(err)
	return rev
}

// create writes count files with the given value, in large transactions. It returns the last rev.
func (n *node) create(count int, path func(i int) string, value []byte) (rev int64, err error) {
	perTxn := min(20_000, 4<<20/(len(path(0))+len(value)+16))
	for i := 0; i < count && err == nil; i += perTxn {
		var txn client.Txn
		for k := i; k < min(count, i+perTxn); k++ {
			txn.Do = append(txn.Do, client.SetOp(path(k), value))
		}
		rev, err = n.db.Txn(n.ctx, txn)
	}
	return rev, err
}

// await waits until a metric has at least the given value, and returns its value.
func (n *node) await(metric string, least int) (value float64) {
	n.t.Helper()
	testbed.Eventually(n.t, patience, fmt.Sprint(metric, " reaches ", least), func() (bool, string) {
		value = n.metric(metric)
		return value >= float64(least), fmt.Sprint(value)
	})
	return value
}

// metric returns the value of a metric, or 0 if the node doesn't have it.
func (n *node) metric(name string) (value float64) {
	n.checkAlive()
	_, rest, _ := strings.Cut(n.Metrics(), "\n"+name+" ")
	fmt.Sscan(rest, &value)
	return value
}
