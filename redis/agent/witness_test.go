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

// TestStranger checks that a replica leaves the master's address when another process answers there,
// even without an election.
func TestStranger(t *testing.T) {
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
	o.until("it has seen the other process", func() bool { return o.agent.witness.saw(v.Epoch).occupant == policy.Stranger })
	o.until("it is fenced", func() bool { return o.redis.Info("master_port") == fencePort })
}

func TestOccupant(t *testing.T) {
	for _, tt := range []struct {
		isMaster bool
		err      error
		want     policy.Occupant
	}{
		{true, nil, policy.TheMaster},
		{false, nil, policy.Stranger},
		{false, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, policy.Nobody},
		{false, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, policy.TheMaster},
		{false, replica.Refusal("WRONGPASS"), policy.TheMaster},
	} {
		if got := occupant(policy.TheMaster, tt.isMaster, tt.err); got != tt.want {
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
