package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// TestOtherClients checks that ioredis and node-redis, which have no support for
// doozer, continue after a failover and after a switch without a restart.
func TestOtherClients(t *testing.T) {
	need.Tier(t, need.All)
	g := start(t, fault{})
	t.Setenv("GROUP", groupName)
	clients := map[string]<-chan string{}
	for _, name := range []string{"ioredis.js", "noderedis.js"} {
		clients[name] = viewtest.Script(t, "../../redis/sentinel/testdata/clients", name, g.system.(*agents).fronts...)
	}
	since := time.Now()
	write := func(what string) {
		t.Helper()
		port := g.host(g.master()).redis.Port
		for name, lines := range clients {
			last := awaitLine(t, name+" writes to the master "+what, lines, "OK "+port)
			t.Logf("%s writes to the master %s, %v after it; its previous line was %q", name, what, time.Since(since).Round(time.Millisecond), last)
		}
	}
	write("at the start")
	old := g.host(g.master())
	since = time.Now()
	old.redis.Kill()
	testbed.Eventually(t, testbed.RecoverLimit, "there is another master", func() (bool, string) {
		m := g.master()
		return m != "" && m != old.name, m
	})
	write("after a kill")
	g.awaitRecovery()
	old = g.host(g.master())
	since = time.Now()
	if err := g.change(); err != nil {
		t.Fatal(err)
	}
	testbed.Eventually(t, testbed.RecoverLimit, "there is another master", func() (bool, string) {
		m := g.master()
		return m != "" && m != old.name, m
	})
	write("after a switch")
}

// awaitLine reads lines until it finds want, and returns the previous line.
func awaitLine(t *testing.T, what string, lines <-chan string, want string) (before string) {
	t.Helper()
	hang := time.After(testbed.RecoverLimit)
	for {
		select {
		case line, ok := <-lines:
			if !ok {
				t.Fatalf("%s: the client exited after %q", what, before)
			}
			if strings.TrimSpace(line) == want {
				return before
			}
			before = line
		case <-hang:
			t.Fatalf("%s: not in %v; got %q, want %q", what, testbed.RecoverLimit, before, want)
		}
	}
}
