package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
)

// submit submits a command to the group and returns the resulting view.
func (g *group) submit(cmd failover.Cmd) (failover.View, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	return failover.Ask(ctx, g.store.Client(), g.f, cmd)
}

// awaitReady waits until the agents have reported that all replicas are connected.
func (g *group) awaitReady(m *node) {
	g.t.Helper()
	m.awaitRecord()
	g.awaitReplicas(m)
	// The link of a new replica is up for up to a second before it receives any
	// data.
	g.spread(m, "ready")
	connected := func(v failover.View) bool {
		n := 0
		for i := range v.Nodes {
			if s := v.Nodes[i].Stat; s.Role == failover.RoleReplica && s.Link == "up" && s.Note == "" {
				n++
			}
		}
		return n == len(g.nodes)-1 && v.Register.State == failover.Running
	}
	g.await("all replicas are connected", connected)
	// Each agent decides by its own view, which may be behind the test's.
	for _, n := range g.nodes {
		if n.cancel != nil {
			n.until("it sees that all replicas are connected", func() bool { return connected(n.agent.f.View()) })
		}
	}
}

// spread writes a key to m and waits until all other nodes have it.
func (g *group) spread(m *node, key string) {
	g.t.Helper()
	// A gate that was attached ahead of time but is too old has to be opened again.
	m.until("it accepts the write", func() bool { _, err := m.redis.Try("SET", key, "1"); return err == nil })
	for _, o := range g.others(m) {
		o.until("the write has arrived", func() bool { return o.redis.Do("EXISTS", key) == "1" })
	}
}

// TestSwitch checks that a switch under load loses no accepted write and needs no
// full copy.
func TestSwitch(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	full := make(map[*node]string)
	for _, n := range g.nodes {
		full[n] = n.redis.Info("sync_full")
	}
	to := g.others(m)[1]
	load := startLoad(g)
	load.wait(50)
	v2, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: to.name})
	if err != nil {
		t.Fatal(err)
	}
	if v2.Register.Node != to.name || v2.Epoch <= v.Epoch || v2.Cmd != nil {
		t.Errorf("%+v", v2.Register)
	}
	load.wait(50)
	written := load.end()
	for _, id := range written {
		if to.redis.Do("EXISTS", id) != "1" {
			t.Errorf("%s was accepted but is lost", id)
		}
	}
	g.awaitReplicas(to)
	for _, n := range g.nodes {
		if got := n.redis.Info("sync_full"); got != full[n] {
			t.Errorf("%s sent %s full copies, before the switch %s", n.name, got, full[n])
		}
	}
	g.awaitReady(to)
	// An impossible command is rejected with the reason.
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: to.name}); !errors.Is(err, failover.ErrRefused) ||
		!strings.Contains(err.Error(), "is the master") {
		t.Error(err)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbPromote, To: m.name, AcceptLoss: true}); !errors.Is(err, failover.ErrRefused) {
		t.Error(err)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: "nobody"}); !errors.Is(err, failover.ErrRefused) {
		t.Error(err)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch}); err != nil {
		t.Error(err)
	}
}

// load writes unique keys to any server that accepts them.
type load struct {
	g       *group
	stop    chan struct{}
	ended   chan struct{}
	count   chan int
	written []string // owned by run until ended
}

func startLoad(g *group) *load {
	l := &load{g: g, stop: make(chan struct{}), ended: make(chan struct{}), count: make(chan int)}
	go l.run() // ends with end
	g.t.Cleanup(func() { l.end() })
	return l
}

func (l *load) run() {
	defer close(l.ended)
	for i := 0; ; i++ {
		select {
		case <-l.stop:
			return
		default:
		}
		id := fmt.Sprintf("id:%d", i)
		for _, n := range l.g.nodes {
			if _, err := n.redis.Try("SET", id, n.name); err == nil {
				l.written = append(l.written, id)
				select {
				case l.count <- len(l.written):
				default:
				}
				break
			}
		}
	}
}

// wait waits for n more accepted writes.
func (l *load) wait(n int) {
	for first, now := <-l.count, 0; now < first+n; now = <-l.count {
	}
}

func (l *load) end() []string {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	<-l.ended
	return l.written
}

// TestLostWritesAreSaved checks a master whose agent loses the store. Redis accepts
// writes until the agent's session is no longer valid. When the agent reaches the
// store again, it saves exactly the writes that only this server had. Deletions, by a
// client or by Redis, go to a second file.
func TestLostWritesAreSaved(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.TTLms = 12_000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.spread(m, "deleted")
	m.redis.Do("SET", "volatile", "1", "EX", "3600")
	g.spread(m, "both")
	for _, o := range g.others(m) {
		// Break the link to the master, as a partition would. The agent must not
		// restore it.
		o.stop()
		o.redis.Do("REPLICAOF", "127.0.0.1", "0")
	}
	m.redis.Do("SET", "alone", "1")
	m.redis.Do("SELECT", "0")
	m.redis.Do("LPUSH", "list", "a", "b")
	m.redis.Do("DEL", "deleted")
	m.st.Cut()
	if err := session.AwaitDeath(t.Context(), g.store.Client(), v.Register.Session); err != nil {
		t.Fatal(err)
	}
	// An eviction looks like an expiration, and needs no wait. Only a master evicts, so this
	// must happen before the other agents start and make m a replica.
	m.redis.Do("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", "1")
	m.until("the key is evicted", func() bool { return m.redis.Info("evicted_keys") == "1" })
	m.redis.Do("CONFIG", "SET", "maxmemory", "0")
	for _, o := range g.others(m) {
		o.start()
	}
	next, _ := g.awaitMaster(v.Epoch)
	if next == m {
		t.Fatal("the disconnected node is the master")
	}
	if _, err := m.redis.Try("SET", "late", "1"); err == nil {
		t.Error("the old master accepts writes")
	}
	m.st.Heal()
	g.awaitReplicas(next)
	h := g.await("the loss is known", func(v failover.View) bool {
		return len(v.History) > 0 && len(v.History[len(v.History)-1].Lost) > 0
	}).History
	last := h[len(h)-1]
	lost := last.Lost[m.name]
	if lost.Commands != 2 || last.Deletions[m.name].Commands != 2 || lost.Why != "" || last.From != m.name || last.To != next.name {
		t.Errorf("%+v", last)
	}
	text, err := os.ReadFile(lost.File)
	if err != nil {
		t.Fatal(err)
	}
	want := "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$5\r\nalone\r\n$1\r\n1\r\n*4\r\n$5\r\nLPUSH\r\n$4\r\nlist\r\n$1\r\na\r\n$1\r\nb\r\n"
	if string(text) != want {
		t.Errorf("saved %q, want %q", text, want)
	}
	if filepath.Base(lost.File) != SavedCommandsFile("g", last.Epoch) {
		t.Error(lost.File)
	}
	if m.redis.Do("EXISTS", "alone") != "0" || m.redis.Do("EXISTS", "both") != "1" {
		t.Error("the old master did not become a replica")
	}
	next.replay(lost.File)
	if got := next.redis.Do("MGET", "alone", "volatile", "deleted"); got != "[1 1 1]" {
		t.Errorf("after the replay of the writes: %s", got)
	}
	next.replay(last.Deletions[m.name].File)
	if got := next.redis.Do("MGET", "alone", "volatile", "deleted"); got != "[1 <nil> <nil>]" {
		t.Errorf("after the replay of the deletions: %s", got)
	}
}

// TestAgentRestart checks that the master stays the master when its agent restarts,
// without an election. Redis rejects writes in between.
func TestAgentRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, v := g.awaitMaster(0)
	m.stop()
	if set := m.redis.Do("CONFIG", "GET", "min-replicas-to-write"); set != fmt.Sprintf("[min-replicas-to-write %d]", rejectAllWrites) {
		t.Errorf("the agent stopped before Redis rejected writes: %s", set)
	}
	if _, err := m.redis.Try("SET", "a", "1"); err == nil {
		t.Error("a Redis without an agent accepts writes")
	}
	m.start()
	_, v2 := g.awaitMaster(v.Epoch)
	if v2.Register.ReplID != v.Register.ReplID || len(v2.History) != len(v.History) {
		t.Errorf("%+v", v2.Register)
	}
}

// TestLeave checks that an agent hands over before it stops.
func TestLeave(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Do("SET", "a", "1")
	if err := m.stop(); err != nil {
		t.Fatal(err)
	}
	next, v2 := g.awaitMaster(v.Epoch)
	if next == m || v2.Register.Auto || !v2.History[len(v2.History)-1].HandedOver {
		t.Errorf("%+v, %+v", v2.Register, v2.History)
	}
	if next.redis.Do("GET", "a") != "1" {
		t.Error("a write is lost")
	}
	m.start()
	g.awaitReplicas(next)
}

// TestEmptyRestart checks that a master that restarts empty at once does not accept
// writes, and that the replicas keep their data.
func TestEmptyRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.spread(m, "a")
	m.redis.Kill()
	m.redis.Run()
	next, _ := g.awaitMaster(v.Epoch)
	if next == m || next.redis.Do("GET", "a") != "1" {
		t.Errorf("%s is the master", next.name)
	}
	g.awaitReplicas(next)
}

// TestPause checks that a paused group starts no failover until it is resumed.
func TestPause(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.change(func(c *failover.Conf) { c.Paused = true })
	m.redis.Kill()
	v2 := g.await("the master is down", func(v failover.View) bool {
		n, _ := v.Node(m.name)
		return n.Stat.Role == failover.RoleDown
	})
	if v2.Epoch != v.Epoch {
		t.Errorf("%+v", v2.Register)
	}
	if _, err := failover.SetConf(t.Context(), m.st, "g", func(c *failover.Conf) error { c.Paused = false; return nil }); err != nil {
		t.Fatal(err)
	}
	if next, _ := g.awaitMaster(v.Epoch); next == m {
		t.Error("a dead master")
	}
}

// TestStaleIsRefused checks that a server with outdated data is not elected until
// an operator accepts the loss.
func TestStaleIsRefused(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	stale := g.others(m)[0]
	stale.stop()
	stale.redis.Do("REPLICAOF", "127.0.0.1", "0") // its process keeps running and keeps its data
	m.redis.Do("SET", "a", "1")
	other := g.others(stale)[0]
	if other == m {
		other = g.others(stale)[1]
	}
	other.until("the write has arrived", func() bool { return other.redis.Do("EXISTS", "a") == "1" })
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: other.name}); err != nil {
		t.Fatal(err)
	}
	g.awaitMaster(v.Epoch)
	// m and other lose all their data. The old master m is killed first, so that it
	// can't be elected when other exits.
	m.redis.Kill()
	other.redis.Kill()
	m.redis.Wipe()
	other.redis.Wipe()
	m.redis.Run()
	other.redis.Run()
	stale.start()
	stuck := g.await("all bids are there", func(v failover.View) bool { return v.Register.State == failover.Electing && len(v.Bids) == 3 })
	if c := policy.Elect(&stuck, testTimeout, testTimeout); c.Winner != nil || stuck.Epoch <= v.Epoch {
		t.Errorf("%+v", c)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: stale.name}); !errors.Is(err, failover.ErrRefused) {
		t.Error(err)
	}
	v2, err := g.submit(failover.Cmd{Verb: failover.VerbPromote, To: stale.name, AcceptLoss: true})
	if err != nil || v2.Register.Node != stale.name {
		t.Fatalf("%v: %+v", err, v2.Register)
	}
	n, v3 := g.awaitMaster(stuck.Epoch)
	g.awaitReplicas(n)
	if h := v3.History[len(v3.History)-1]; !h.AcceptedLoss {
		t.Errorf("%+v", h)
	}
}

// TestRefusals checks that unsuitable servers are rejected, with the remedy.
func TestRefusals(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, _ := g.awaitMaster(0)
	m.redis.Do("SET", "a", "1")
	include := filepath.Join(t.TempDir(), "include.conf")
	if err := os.WriteFile(include, []byte("replicaof 127.0.0.1 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name  string
		lines []string
		data  bool
		want  error
		text  string
	}{
		{"it would start as a master", nil, false, ErrUnfenced, "replicaof 127.0.0.1 0"},
		{"an included file overrides the fence", []string{redistest.Fence, "include " + include}, false, ErrUnfenced, include + " has 'replicaof 127.0.0.1 1'"},
		{"its replicas accept writes", []string{redistest.Fence, "replica-read-only no"}, false, ErrUnfenced, "replica-read-only"},
		{"it has other data", []string{redistest.Fence}, true, ErrForeignData, "start it without its files"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := redistest.Start(t, c.lines...)
			if c.data {
				s.Master()
				s.Do("SET", "other", "1")
			}
			n := &node{g: g, name: "other", redis: s, st: g.store.Client()}
			n.cfg = Config{Store: n.st, Group: "g", Name: "other", Redis: s.Addr, Dir: t.TempDir()}
			n.start()
			if err := <-n.ended; !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
				t.Error(err)
			}
			n.cancel()
		})
	}
	t.Run("its directory is another's", func(t *testing.T) {
		cfg := m.cfg
		if _, err := Open(t.Context(), cfg); !errors.Is(err, ErrTaken) {
			t.Error(err)
		}
	})
	t.Run("its Redis is another's", func(t *testing.T) {
		cfg := m.cfg
		cfg.Name = "again"
		cfg.Dir = t.TempDir()
		a, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Run(t.Context()); !errors.Is(err, ErrTaken) {
			t.Error(err)
		}
	})
	t.Run("no group", func(t *testing.T) {
		cfg := m.cfg
		cfg.Group = "none"
		cfg.Dir = t.TempDir()
		if _, err := Open(t.Context(), cfg); !errors.Is(err, failover.ErrNoGroup) || !strings.Contains(err.Error(), "redis init") {
			t.Error(err)
		}
	})
}

// TestPassword checks replication and failover of servers with a password.
func TestPassword(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 3, nil, func(n *node) { n.cfg.Password = "secret" }, "requirepass secret")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Kill()
	next, _ := g.awaitMaster(v.Epoch)
	m.redis.Run()
	g.awaitReplicas(next)
}

// TestHook checks that the hook runs for each new master.
func TestHook(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	g := newGroupWith(t, 1, nil, func(n *node) {
		n.cfg.OnChange = []string{
			"sh",
			"-c",
			`echo "$DOOZER_REDIS_GROUP $DOOZER_REDIS_STATE $DOOZER_REDIS_MASTER $DOOZER_REDIS_ROLE $DOOZER_REDIS_ADDR" >> ` + out,
		}
	})
	m, _ := g.awaitMaster(0)
	m.until("the hook has run", func() bool {
		text, _ := os.ReadFile(out)
		return strings.Contains(string(text), "g running n1 master "+m.redis.Addr+"\n")
	})
}

// TestClientsOfALostMaster checks a master that stays reachable while its agent has
// lost the store, so it can't follow the new master. Clients that connect to it must
// be disconnected, however late they connect.
func TestClientsOfALostMaster(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.TTLms = 8000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.st.Cut()
	g.awaitMaster(v.Epoch)
	for i := range 3 {
		c, err := net.Dial("tcp", m.redis.Addr)
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(testTimeout))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("client %d of the lost master: %v", i, err)
		}
		c.Close()
	}
}

// TestAgentEndsAtEachStep checks that the group gets a master that accepts writes
// regardless of the step at which the new master's agent stops.
func TestAgentEndsAtEachStep(t *testing.T) {
	t.Parallel()
	for _, kind := range []policy.ActionKind{policy.FreezeAndBid, policy.WriteRegister, policy.Promote, policy.OpenGate} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 3, nil)
			m, v := g.awaitMaster(0)
			g.awaitReady(m)
			g.spread(m, "a")
			// The first of the other agents to reach this step stops there.
			ended := make(chan *node, 1)
			var one atomic.Bool
			for _, o := range g.others(m) {
				o.stop()
				o.cfg.Step = func(act policy.Action) error {
					if act.Kind == kind && (kind != policy.WriteRegister || act.Next.State == failover.Promoting) && one.CompareAndSwap(false, true) {
						ended <- o
						return errors.New("stopped by the test")
					}
					return nil
				}
				o.start()
			}
			g.awaitReady(m)
			m.redis.Kill()
			dead := <-ended
			<-dead.ended
			dead.cancel = nil
			next, v2 := g.awaitMaster(v.Epoch)
			if next == dead && kind != policy.OpenGate || next.redis.Do("GET", "a") != "1" {
				t.Errorf("%s is the master in %+v", next.name, v2.Register)
			}
			dead.cfg.Step = nil
			dead.start()
			m.redis.Run()
			next, _ = g.awaitMaster(v.Epoch)
			g.awaitReplicas(next)
		})
	}
}
