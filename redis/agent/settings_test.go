package agent

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/redistest"
)

// agentRights are the minimum permissions of an agent's user.
// docs/reference/redis.md has the same list.
const agentRights = "+ping +info +config|get +config|set +replicaof +replconf +psync +sync " +
	"+client|kill +client|pause +client|unpause +script|kill +function|kill +bgrewriteaof +xread %R~doozer:gate"

// TestTLSAndUser checks failover of servers that require TLS, also for replication,
// with an ACL user that has only the required permissions.
func TestTLSAndUser(t *testing.T) {
	t.Parallel()
	cert := redistest.Certify(t)
	g := newGroupWith(t, 3, nil, func(n *node) {
		// This address is in addition to the port without TLS, which only the test
		// uses.
		n.cfg.Redis = loopback.Addr(t)
		_, port, _ := net.SplitHostPort(n.cfg.Redis)
		n.redis.Do("CONFIG", "SET", "tls-cert-file", cert.CertFile, "tls-key-file", cert.KeyFile, "tls-ca-cert-file", cert.CertFile,
			"tls-auth-clients", "no", "tls-replication", "yes", "tls-port", port)
		n.cfg.User = "agent"
		n.cfg.Password = "secret"
		n.cfg.TLS = &tls.Config{RootCAs: cert.Pool}
	}, "requirepass other", "user agent on >secret "+agentRights)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	if got := m.redis.Do("CLIENT", "LIST"); !strings.Contains(got, "user=agent") {
		t.Errorf("the agent does not use its own user: %s", got)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch}); err != nil {
		t.Fatal(err)
	}
	next, v2 := g.awaitMaster(v.Epoch)
	if next == m {
		t.Fatal("no switch")
	}
	g.awaitReady(next)
	next.redis.Kill()
	last, _ := g.awaitMaster(v2.Epoch)
	if last == next {
		t.Fatal("a dead master was chosen")
	}
}

// TestStrict checks that in strict mode there is no new master until the gate of an
// unreachable old master has closed by itself.
func TestStrict(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) {
		c.TTLms = 8000
		c.GateLagS = 1
		c.Strict = true
	})
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.st.Cut()
	m.redis.Signal(syscall.SIGSTOP)
	defer m.redis.Signal(syscall.SIGCONT)
	_, v2 := g.awaitMaster(v.Epoch)
	h := v2.History[len(v2.History)-1]
	if took := time.Duration(h.Ended-h.Began) * time.Millisecond; took < g.conf.GateBound() {
		t.Errorf("%s was the master %v after the election began, the gate of %s may be open for %v", h.To, took, m.name, g.conf.GateBound())
	}
}

// TestMaxLag checks that a replica that is further behind than max_lag_bytes
// becomes the master only if an operator accepts the loss.
func TestMaxLag(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) {
		c.MaxLagBytes = 1 << 20
		c.MaxLagS = 0 // on a busy machine, the writes take long enough for this limit to apply
	})
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	for _, o := range g.others(m) {
		o.redis.Signal(syscall.SIGSTOP)
	}
	// More than the socket buffers hold.
	big := strings.Repeat("x", 1<<20)
	for range 64 {
		m.redis.Do("SET", "big", big)
	}
	g.await("the master's offset is known", func(v failover.View) bool {
		n, _ := v.Node(m.name)
		return n.Stat.Offset > 60<<20
	})
	m.redis.Kill()
	for _, o := range g.others(m) {
		o.redis.Signal(syscall.SIGCONT)
	}
	v = g.await("an agent reports why there is no winner", func(v failover.View) bool {
		for i := range v.Nodes {
			if strings.Contains(v.Nodes[i].Stat.Note, "max_lag_bytes") {
				return true
			}
		}
		return false
	})
	if v.Register.State != failover.Electing {
		t.Errorf("%+v", v.Register)
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbPromote, AcceptLoss: true}); err != nil {
		t.Fatal(err)
	}
	if next, v := g.awaitMaster(v.Epoch); next == m || !v.History[len(v.History)-1].AcceptedLoss {
		t.Errorf("%s: %+v", next.name, v.History)
	}
}

// TestFlap checks that no automatic failover follows another within flap_ms, unless
// the Redis process has exited.
func TestFlap(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.TTLms, c.FlapMs = 8000, 3_600_000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Kill()
	next, v2 := g.awaitMaster(v.Epoch) // allowed, because the process has exited
	g.awaitReplicas(next, m)
	next.st.Cut()
	for _, o := range g.others(next) {
		o.until("it knows that the master's agent is gone", func() bool {
			v := o.agent.Follower().View()
			return v.Register.Node == next.name && !v.MasterAlive
		})
	}
	if v := g.f.View(); v.Register.Rev != v2.Register.Rev {
		t.Errorf("a failover too soon: %+v", v.Register)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	allowed := time.Now().UnixMilli()
	if _, err := failover.SetConf(ctx, g.store.Client(), "g", func(c *failover.Conf) error { c.FlapMs = 0; return nil }); err != nil {
		t.Fatal(err)
	}
	_, v3 := g.awaitMaster(v2.Epoch)
	if h := v3.History[len(v3.History)-1]; h.Began < allowed {
		t.Errorf("it began %d ms too soon: %+v", allowed-h.Began, h)
	}
}

// TestEndsWithoutStore checks that an agent stops on request, even if it has
// something to write and can't reach the store.
func TestEndsWithoutStore(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	m.st.Cut()
	m.redis.Kill()
	m.until("it knows that Redis has exited", func() bool { return m.agent.probe.get().dead })
	if err := m.stop(); err != nil {
		t.Error(err)
	}
}

// TestLag checks that Lag returns the current lag, not the last published one.
func TestLag(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	if _, _, ok := m.agent.Lag(); ok {
		t.Error("a master has a lag")
	}
	o.until("it has all data", func() bool {
		bytes, age, ok := o.agent.Lag()
		return ok && bytes == 0 && age == 0
	})
	for range 100 {
		m.redis.Do("SET", "a", strings.Repeat("x", 1000))
	}
	o.until("it has all data", func() bool {
		bytes, _, ok := o.agent.Lag()
		return ok && bytes == 0 && o.redis.Info("master_repl_offset") == m.redis.Info("master_repl_offset")
	})
	m.redis.Signal(syscall.SIGSTOP)
	defer m.redis.Signal(syscall.SIGCONT)
	if bytes, _, ok := o.agent.Lag(); ok && bytes != -1 {
		t.Errorf("%d bytes behind a master that does not respond", bytes)
	}
}
