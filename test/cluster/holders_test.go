package cluster_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// nodeFaults are the ways to lose a node. Each returns the function that heals it.
var nodeFaults = []struct {
	name   string
	inject func(*testbed.Cluster, *testbed.Node) (heal func())
}{
	{"killed", func(_ *testbed.Cluster, n *testbed.Node) func() { n.Kill(); return n.Start }},
	{"frozen", func(_ *testbed.Cluster, n *testbed.Node) func() { n.Pause(); return n.Resume }},
	// Clients still reach the node, so they must notice that it is of no use.
	{"cut off", func(c *testbed.Cluster, n *testbed.Node) func() { c.Cut(n, c.Others(n)...); return c.Heal }},
}

// TestDrillCommands checks that commands with the default TTL keep running while a
// standby, a follower and the leader are in turn killed, frozen and cut off. Each
// fault lasts until all sessions have been renewed in spite of it.
//
// It does not run in parallel, because a TTL passes even if the machine is overloaded.
func TestDrillCommands(t *testing.T) {
	need.Tier(t, need.All)
	// Only founders have links that can be cut, so two of them become the standbys.
	c := start(t, testbed.Options{Nodes: 5, Proxy: true, Args: []string{"--swap-after", "10m"}})
	h := newHolders(t, c)
	followers, standbys := h.shrink()

	h.run(c.URI(), "queue", "put", "jobs", "--ttr", "1h", "job")
	h.start("lock", c.URI(), "lock", "a")
	h.start("elect", c.URI(), "elect", "b")
	h.start("run", c.URI(), "run", "--count", "1", "c")
	h.start("once", c.URI(), "once", "--every", "1h", "--ttl", session.DefaultTTL.String(), "d")
	h.start("work", c.URI(), "queue", "work", "jobs")
	h.startAt("standby", standbys)
	h.startAt("follower", followers)

	// A holder that leaves one node of its pair stays at the other, which fails next.
	for _, role := range []struct {
		name string
		node func(turn int) *testbed.Node
	}{
		{"a standby", func(turn int) *testbed.Node { return standbys[turn%2] }},
		{"a follower", func(turn int) *testbed.Node { return followers[turn%2] }},
		{"the leader", func(int) *testbed.Node { return c.Leader() }},
	} {
		for turn, fault := range nodeFaults {
			n := role.node(turn)
			what := fmt.Sprintf("%s (%s) is %s", role.name, n.Name, fault.name)
			observer := c.ClientAt(c.Others(n)[0])
			before := h.sessions(h.store)
			began := time.Now()
			heal := fault.inject(c, n)
			h.awaitHeartbeats(what, observer, before)
			renewed := time.Since(began)
			heal()
			n.WaitReady()
			t.Logf("%s: all sessions were renewed after %.1f s, and the node was back after %.1f s", what, renewed.Seconds(), time.Since(began).Seconds())
		}
	}
	// The next heartbeat shows that the last one was acknowledged.
	h.awaitHeartbeats("all nodes are back", h.store, h.sessions(h.store))
}

// holders are processes of doozer that each run a command.
type holders struct {
	t         *testing.T
	c         *testbed.Cluster
	store     *client.Client
	bin, dir  string
	processes map[string]*testbed.Process // by name
}

func newHolders(t *testing.T, c *testbed.Cluster) *holders {
	bin := programs.Doozer(t)
	return &holders{t: t, c: c, store: c.Client(), bin: bin, dir: t.TempDir(), processes: map[string]*testbed.Process{}}
}

// run runs doozer, which must succeed.
func (h *holders) run(uri string, args ...string) {
	h.t.Helper()
	if out, err := exec.Command(h.bin, append([]string{"-a", uri}, args...)...).CombinedOutput(); err != nil {
		h.t.Fatalf("doozer %v: %v\n%s", args, err, out)
	}
}

// shrink reduces the voters to three, and returns the nodes other than the leader.
func (h *holders) shrink() (followers, standbys []*testbed.Node) {
	h.run(h.c.URI(), "cluster", "size", "3")
	testbed.Eventually(h.t, testbed.RecoverLimit, "there are two standbys", func() (bool, string) {
		leader := h.c.Leader()
		followers, standbys = nil, nil
		members := h.c.Status()[leader.Name].Members
		for _, m := range members {
			n := h.c.Node(m.Name)
			if !m.Voter {
				standbys = append(standbys, n)
			} else if n != leader {
				followers = append(followers, n)
			}
		}
		return len(followers) == 2 && len(standbys) == 2, fmt.Sprintf("%+v", members)
	})
	return followers, standbys
}

// holderScript is the command of a holder. It records its start and SIGTERM.
const holderScript = `trap 'echo stopped >>"$0"; exit' TERM; echo started >>"$0"; sleep 3600 & wait`

// start starts a verb of doozer, and waits until its command runs.
func (h *holders) start(name, uri string, verb ...string) {
	args := slices.Concat([]string{"-a", uri}, verb, []string{"--", "sh", "-c", holderScript, filepath.Join(h.dir, name)})
	p, err := testbed.StartProcess(h.logOf(name), h.bin, args...)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		_ = p.Signal(syscall.SIGKILL) // the guard then stops the command
		testbed.Poll(testbed.RecoverLimit, func() (bool, string) { return !strings.HasSuffix(h.events(name), "started"), "" })
	})
	h.processes[name] = p
	testbed.Eventually(h.t, testbed.RecoverLimit, "the command of "+name+" runs", func() (bool, string) {
		return h.events(name) == "started", testbed.Tail(h.logOf(name), 5)
	})
}

// startAt starts lock and elect with stay=named and a pair of nodes. They begin at the
// first, because the second is down meanwhile.
func (h *holders) startAt(role string, pair []*testbed.Node) {
	pair[1].Kill()
	for _, verb := range []string{"lock", "elect"} {
		name := verb + "-at-" + role
		h.start(name, h.c.URI(pair...)+"&stay=named", verb, name)
	}
	pair[1].Restart()
}

func (h *holders) logOf(name string) string { return filepath.Join(h.dir, name+".log") }

// events returns what the command of a holder has recorded.
func (h *holders) events(name string) string {
	text, _ := os.ReadFile(filepath.Join(h.dir, name)) // missing until the command runs
	return strings.Join(strings.Fields(string(text)), ", ")
}

// sessions returns the revs of all session files by path.
func (h *holders) sessions(cl *client.Client) map[string]int64 {
	revs := map[string]int64{}
	for f, err := range cl.Walk(within(h.t, testbed.RecoverLimit), liveness.Dir+"/*") {
		if err != nil {
			h.t.Fatal(err)
		}
		revs[f.Path] = f.Rev
	}
	return revs
}

// awaitHeartbeats waits until all sessions are newer than before. It fails the test
// if a command has been stopped.
func (h *holders) awaitHeartbeats(what string, cl *client.Client, before map[string]int64) {
	h.t.Helper()
	if len(before) != len(h.processes) {
		h.t.Fatalf("%s: %d sessions of %d holders", what, len(before), len(h.processes))
	}
	testbed.Eventually(h.t, testbed.RecoverLimit, what+", and all sessions are renewed", func() (bool, string) {
		now := h.sessions(cl)
		for name, p := range h.processes {
			if events := h.events(name); events != "started" || !p.Running() {
				h.t.Errorf("%s: the command of %s: %s\n%s", what, name, events, testbed.Tail(h.logOf(name), 5))
			}
		}
		if h.t.Failed() {
			h.t.FailNow()
		}
		for path, rev := range before {
			if now[path] <= rev {
				return false, path + " has no new heartbeat"
			}
		}
		return true, ""
	})
}
