package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestBlockedClients checks that a switch closes the connections of blocked clients
// without an error, on the old master and on a replica that follows the new one.
func TestBlockedClients(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	others := g.others(m)
	conns := map[*node]*replica.Conn{}
	for n, args := range map[*node][]string{m: {"BRPOP", "jobs", "0"}, others[1]: {"XREAD", "BLOCK", "0", "STREAMS", "jobs", "$"}} {
		c, err := replica.Open(t.Context(), replica.Target{Addr: n.redis.Addr})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.Send(args...); err != nil {
			t.Fatal(err)
		}
		command := "cmd=" + strings.ToLower(args[0])
		n.until("a client is blocked", func() bool { return strings.Contains(n.redis.Do("CLIENT", "LIST"), command) })
		conns[n] = c
	}
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: others[0].name}); err != nil {
		t.Fatal(err)
	}
	for n, c := range conns {
		if reply, err := c.Reply(); err == nil || errors.Is(err, replica.ErrRefused) {
			t.Errorf("the client of %s got %q, %v", n.name, reply, err)
		}
	}
}
