package agent

import (
	"context"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// forward returns an address that leads to addr until block is called or the test ends.
func forward(t *testing.T, addr string) (front string, block func()) {
	lis, err := net.Listen("tcp", loopback.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	ctx, block := context.WithCancel(t.Context())
	context.AfterFunc(ctx, func() { lis.Close() })
	pass := func(to, from net.Conn) {
		context.AfterFunc(ctx, func() { to.Close() })
		io.Copy(to, from)
		to.Close()
	}
	go func() { // ends with lis
		for {
			in, err := lis.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", addr)
			if err != nil {
				in.Close()
				continue
			}
			go pass(in, out)
			go pass(out, in)
		}
	}()
	return lis.Addr().String(), block
}

// TestUnreachableMaster checks that a master that only its own agent can reach is replaced.
func TestUnreachableMaster(t *testing.T) {
	t.Parallel()
	block := map[*node]func(){}
	g := newGroupWith(t, 3, nil, func(n *node) { n.cfg.Announce, block[n] = forward(t, n.redis.Addr) })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	// The running agents keep the long TTL of their sessions.
	if _, err := failover.SetConf(t.Context(), g.store.Client(), "g", func(c *failover.Conf) error {
		c.TTLms = 3000
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	block[m]()
	m.until("another server is the master", func() bool { return g.f.View().Register.Node != m.name })
	next, _ := g.awaitMaster(v.Epoch)
	if next == m {
		t.Fatalf("%s is the master again, want another server", m.name)
	}
	g.awaitReplicas(next)
}

// TestOtherServerAtMasterAddr checks that a replica leaves the master's address when another
// process answers there, even without an election.
func TestOtherServerAtMasterAddr(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	if _, err := failover.SetConf(t.Context(), g.store.Client(), "g", func(c *failover.Conf) error {
		c.Paused = true
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m.until("it sees the pause", func() bool { return m.agent.f.View().Conf.Paused })
	o := g.others(m)[0]
	m.redis.Kill()
	m.redis.Append("replicaof no one")
	m.redis.Run()
	o.until("it has seen the other process", func() bool { return o.agent.masterProbe.result(v.Epoch).occupant == policy.OccupantOther })
	o.until("it is fenced", func() bool { return o.redis.Info("master_port") == fencePort })
}

// TestReplicaSaysWhyItCannotJoin checks the note of a replica that has never reached the master.
func TestReplicaSaysWhyItCannotJoin(t *testing.T) {
	t.Parallel()
	block := map[*node]func(){}
	g := newGroupWith(t, 2, nil, func(n *node) { n.cfg.Announce, block[n] = forward(t, n.redis.Addr) })
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Kill()
	o.redis.Wipe()
	block[m]()
	o.redis.Run()
	want := "can't connect to the master at " + m.cfg.Announce + ": connection refused"
	g.await("the note names the cause", func(v failover.View) bool {
		n, _ := v.Node(o.name)
		return n.Stat.Note == want && n.Stat.Role == failover.RoleReplica
	})
}

// TestFailingLookups checks when a masterProbe excuses a master whose name it can't look up.
func TestFailingLookups(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t)
	const name = "no..name:6379" // the resolver rejects it without a query
	gone, block := forward(t, master.Addr)
	block()
	for _, tt := range []struct {
		name        string
		lastAt      string
		runID       string
		resolves    string
		wantMissing bool
	}{
		{"all names fail", master.Addr, master.Info("run_id"), "", false},
		{"each host knows its own name", master.Addr, master.Info("run_id"), "b", false},
		{"only the master's name is gone", master.Addr, master.Info("run_id"), "c", true},
		{"the master is unreachable too", gone, master.Info("run_id"), "", true},
		{"another server has its address", master.Addr, "other", "", true},
		{"it has never answered", "", master.Info("run_id"), "", true},
	} {
		w := &masterProbe{env: testEnv(t, replica.Target{}), resolved: map[string]string{name: tt.lastAt}}
		w.cfg.Name = "b"
		w.lookUp = func(_ context.Context, host string) ([]string, error) {
			if host == tt.resolves {
				return []string{"127.0.0.1"}, nil
			}
			return nil, &net.DNSError{Name: host, IsTimeout: true}
		}
		v := failover.View{Register: failover.Register{State: failover.Running, Node: "a", Addr: name, RunID: tt.runID}}
		for _, n := range []string{"a", "b", "c"} {
			v.Nodes = append(v.Nodes, failover.NodeView{Name: n, Addr: n + ":6379"})
		}
		if s := w.check(t.Context(), &v); s.missed != tt.wantMissing {
			t.Errorf("%s: the probe saw %+v", tt.name, s)
		}
		v.Nodes = v.Nodes[:2]
		if s := w.check(t.Context(), &v); !s.missed {
			t.Errorf("%s, in a group of two: the probe saw %+v", tt.name, s)
		}
	}
}

func TestOccupant(t *testing.T) {
	for _, tt := range []struct {
		isMaster bool
		err      error
		want     policy.Occupant
	}{
		{true, nil, policy.OccupantMaster},
		{false, nil, policy.OccupantOther},
		{false, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, policy.OccupantNone},
		{false, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, policy.OccupantMaster},
		{false, replica.ErrorReply("WRONGPASS"), policy.OccupantMaster},
	} {
		if got := occupant(policy.OccupantMaster, tt.isMaster, tt.err); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}

// TestNewReplicationID checks that a failover works after the master has begun a new
// history.
func TestNewReplicationID(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, func(c *failover.Conf) { c.Paused = true })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Do("REPLICAOF", fenceHost, fencePort)
	m.redis.Master()
	_, v = g.awaitMaster(v.Epoch)
	if want := m.redis.Info("master_replid"); v.Register.ReplID != want {
		t.Fatalf("the register has the ID %s, want %s", v.Register.ReplID, want)
	}
	g.spread(m, "new")
	if _, err := failover.SetConf(t.Context(), g.store.Client(), "g", func(c *failover.Conf) error {
		c.Paused = false
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m.redis.Kill()
	g.awaitMaster(v.Epoch)
}

// An old master that can't reach its successor sends its clients away. Other servers keep them.
func TestClientsLeaveStrandedMaster(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	gone, block := forward(t, server.Addr)
	block()
	v := &failover.View{Epoch: 7, Register: failover.Register{State: failover.Running, Addr: gone}}
	gated := info{"min_slaves_good_slaves": "0"}
	for name, c := range map[string]struct {
		state *observedState
		leave bool
	}{
		"replica":          {&observedState{info: gated}, false},
		"old master":       {&observedState{info: gated, local: policy.RedisState{Master: true}}, true},
		"promoted by hand": {&observedState{local: policy.RedisState{Master: true}}, false},
	} {
		a := &Agent{env: testEnv(t, replica.Target{Addr: server.Addr}), state: c.state}
		before := server.Do("CLIENT", "ID")
		if err := a.checkMaster(t.Context(), v); err == nil {
			t.Fatal("the master is reachable")
		}
		if left := server.Do("CLIENT", "ID") != before; left != c.leave {
			t.Errorf("%s: its client was disconnected: %v, want %v", name, left, c.leave)
		}
	}
}
