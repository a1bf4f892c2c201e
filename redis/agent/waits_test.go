package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestWaitingSaysWhy checks that an agent that can't use its Redis publishes the
// reason, even before it has joined the group.
func TestWaitingSaysWhy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, user, password, want string
		dead                       bool
	}{
		{"a wrong password", "", "wrong", "WRONGPASS", false},
		{"no password", "", "", "NOAUTH", false},
		{"no server", "", "right", "refused", true},
		{"a right that a switch needs", "few", "x", "ACL SETUSER few +psync +client|unpause", false},
		{"no rights", "none", "x", "ACL SETUSER none +info +config|get +config|set +replicaof", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := redistest.Start(t, redistest.Fence, "requirepass right",
				"user few on >x +@all -psync -client|unpause", "user none on >x +ping")
			if tt.dead {
				s.Kill()
			}
			g := newGroup(t, 0, func(c *failover.Conf) { c.Nodes = 1 })
			n := &node{g: g, name: "n1", redis: s, st: g.store.Client()}
			n.cfg = Config{Store: n.st, Group: "g", Name: "n1", Redis: s.Addr, User: tt.user, Password: tt.password, Dir: t.TempDir()}
			n.start()
			defer n.stop()
			g.await("it reports why it is waiting", func(v failover.View) bool {
				return len(v.Waiting) == 1 && strings.Contains(v.Waiting[0].Stat.Note, tt.want)
			})
		})
	}
}

// TestRightsTakenAway checks that the agent warns while its user lacks permissions
// that were revoked, and that the check itself does not change Redis.
func TestRightsTakenAway(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 1, nil, func(n *node) { n.cfg.User, n.cfg.Password = "agent", "x" }, "requirepass other", "user agent on >x "+agentRights)
	m, v := g.awaitMaster(0)
	if missing, err := missingRights(t.Context(), m.agent.redis.target); err != nil || len(missing) > 0 {
		t.Errorf("missing: %v, %v", missing, err)
	}
	if role := m.redis.Info("role"); role != "master" || m.redis.Info("connected_slaves") != "1" {
		t.Errorf("after the check it is a %s", role)
	}
	m.redis.Do("ACL", "SETUSER", "agent", "-client|pause")
	if err := m.stop(); err != nil {
		t.Fatal(err)
	}
	m.start()
	g.awaitMaster(v.Epoch)
	g.await("there is a warning", func(v failover.View) bool {
		return strings.HasSuffix(v.Nodes[0].Stat.Warning, "ACL SETUSER agent +client|pause")
	})
	m.redis.Do("ACL", "SETUSER", "agent", "+client|pause")
	g.await("the warning ends", func(v failover.View) bool { return v.Nodes[0].Stat.Warning == "" })
}

// TestPasswordChange changes the password of all servers and agents while they run.
// After that, a switch must work, and agents must stop on request.
func TestPasswordChange(t *testing.T) {
	t.Parallel()
	var password atomic.Value
	password.Store("old")
	g := newGroupWith(t, 3, nil, func(n *node) {
		n.cfg.Credentials = func() (string, string) { return "agent", password.Load().(string) }
	}, "requirepass other", "user agent on >old ~* &* +@all")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	for _, n := range g.nodes {
		n.redis.Do("ACL", "SETUSER", "agent", "resetpass", ">new")
	}
	password.Store("new")
	for _, n := range g.nodes {
		n.until("its Redis has the new password", func() bool { return strings.Contains(n.redis.Do("CONFIG", "GET", "masterauth"), "new") })
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch}); err != nil {
		t.Fatal(err)
	}
	next, _ := g.awaitMaster(v.Epoch)
	if err := next.stop(); err != nil {
		t.Error(err)
	}
}

// TestDisklessIsKept checks that the agent restores the setting for diskless copies
// after it made Redis a master, and after it failed to.
func TestDisklessIsKept(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "repl-diskless-sync no")
	m, _ := g.awaitMaster(0)
	if got := m.redis.Do("CONFIG", "GET", "repl-diskless-sync"); got != "[repl-diskless-sync no]" {
		t.Error(got)
	}

	s := redistest.Start(t, "repl-diskless-sync no", "user few on >x +@all -psync")
	few := testEnv(t, replica.Target{Addr: s.Addr, User: "few", Password: "x"}).redis
	// The timeouts end the attempt at different commands.
	for timeout := 50 * time.Microsecond; timeout < 50*time.Millisecond; timeout += timeout / 16 {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		err := few.makeBacklog(ctx)
		cancel()
		if err == nil {
			t.Fatal("a backlog without the right to PSYNC")
		}
		for name, want := range map[string]string{"repl-diskless-sync": "no", "repl-diskless-sync-delay": "0"} {
			if got := s.Do("CONFIG", "GET", name); got != "["+name+" "+want+"]" {
				t.Fatalf("after a timeout of %v: %s", timeout, got)
			}
		}
	}
}

// TestReplicaPriority checks that a server with replica-priority 0 never becomes
// the master.
func TestReplicaPriority(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 3, nil, func(n *node) {
		if n.name == "n2" {
			n.redis.Do("CONFIG", "SET", "replica-priority", "0")
		}
	})
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	if m.name != "n1" {
		t.Fatalf("%s is the master", m.name)
	}
	m.redis.Kill()
	if next, _ := g.awaitMaster(v.Epoch); next.name != "n3" {
		t.Errorf("%s is the master", next.name)
	}
}

// TestFence checks that the agent recognizes a fence wherever it is set, and that a
// node whose configuration was rewritten continues with a warning.
func TestFence(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, v := g.awaitMaster(0)
	for range 2 {
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
		m.start()
		_, v = g.awaitMaster(v.Epoch)
	}
	m.redis.Do("CONFIG", "REWRITE") // this removes the fence, since Redis is a master
	warns := func(text string) {
		t.Helper()
		g.await("there is a warning", func(v failover.View) bool { return strings.Contains(v.Nodes[0].Stat.Warning, text) })
	}
	warns("has no replicaof")
	if err := m.stop(); err != nil {
		t.Fatal(err)
	}
	m.start()
	g.awaitMaster(v.Epoch)
	warns("has no replicaof")
	m.redis.Append(redistest.Fence)
	// CONFIG REWRITE also wrote the agent's own value.
	warns("min-replicas-to-write")
	m.redis.Append("min-replicas-to-write 0")
	g.await("the warnings end", func(v failover.View) bool { return v.Nodes[0].Stat.Warning == "" })
	more := filepath.Join(t.TempDir(), "more.conf")
	if err := os.WriteFile(more, []byte("replicaof 10.0.0.9 6379\nmin-replicas-to-write 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.redis.Append("include " + more)
	warns(more + " has 'replicaof 10.0.0.9 6379'")
	warns("min-replicas-to-write 1 in more.conf has no effect")

	s := redistest.Start(t) // its configuration file has no fence
	s.Kill()
	s.RunWith("--replicaof", "127.0.0.1 0")
	e := testEnv(t, replica.Target{Addr: s.Addr})
	a := bootFenceCheck{env: e, state: newObservedState(e)}
	if err := a.state.reread(t.Context(), &failover.View{Conf: g.conf}); err != nil {
		t.Fatal(err)
	}
	if !a.startedFenced(t.Context()) {
		t.Error("a fence on the command line is not seen")
	}
	s.Master()
	a.records.wait()
	a.records = openRecords(a.cfg.Dir)
	if !a.startedFenced(t.Context()) {
		t.Error("the fence was forgotten")
	}
	a.records = openRecords(t.TempDir())
	if a.startedFenced(t.Context()) {
		t.Error("a master was started fenced")
	}
}

// TestOldRedis checks that a Redis that is too old is rejected before any of its
// settings change.
func TestOldRedis(t *testing.T) {
	t.Parallel()
	s := setup{state: &observedState{info: info{"redis_version": "6.2.14"}}}
	s.state.setProblem(s.check(t.Context(), &failover.View{}))
	if err := s.startError(); !errors.Is(err, ErrOldRedis) || !strings.Contains(err.Error(), "6.2.14") {
		t.Error(err)
	}
}
