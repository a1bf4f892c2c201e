package boot

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/ctl"
)

// newName is the address that a joining node advertises in these tests.
const newName = "d.test:8046"

// laggingDNS is a network in which newName leads to the address old until a time, and then to
// current. If old is empty, the name does not exist at first.
type laggingDNS struct {
	Network
	old, current string
	until        time.Time
}

func (d *laggingDNS) Dial(ctx context.Context, addr string) (net.Conn, error) {
	switch {
	case addr != newName:
		return d.Network.Dial(ctx, addr)
	case time.Now().After(d.until):
		return d.Network.Dial(ctx, d.current)
	case d.old == "":
		return nil, errors.New("no such host")
	}
	return d.Network.Dial(ctx, d.old)
}

// startWithLaggingDNS starts a node that learns the address of newName only after lag. It
// returns the configuration of the node with that name.
func (c *testCluster) startWithLaggingDNS(lag time.Duration, old func(*testCluster) string) Config {
	dns := &laggingDNS{Network: c.network()}
	first := c.config("a")
	first.Cluster, _, _ = strings.Cut(c.spec, ",")
	first.Network = dns
	c.startWith("a", first)
	c.ready()
	cfg := c.joining("d", "d", c.nodes["a"].Addr())
	cfg.Advertise = newName
	cfg.PeerAdvertise = cfg.PeerListen
	dns.old = old(c)
	dns.current = cfg.Listen
	dns.until = time.Now().Add(lag)
	return cfg
}

// TestJoinWaitsForDNS checks that a node joins although its name lags, even for longer than a cache of 30 s.
func TestJoinWaitsForDNS(t *testing.T) {
	need.Slow(t)
	for _, row := range []struct {
		name string
		lag  time.Duration
		old  func(*testCluster) string
	}{
		{"unknown name", 40 * time.Second, noAddress},
		{"old address", time.Second, (*testCluster).addr},
		{"address of another node", time.Second, func(c *testCluster) string { return c.nodes["a"].Addr() }},
	} {
		simulateAs(t, row.name, func(t *testing.T, c *testCluster) {
			c.startWith("d", c.startWithLaggingDNS(row.lag, row.old))
			c.role("a", 2, ctl.Standby)
		})
	}
}

func noAddress(*testCluster) string { return "" }

// TestJoinWithWrongName checks that the log and the error name the flag and the cause.
func TestJoinWithWrongName(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		_, err := Start(c.startWithLaggingDNS(time.Hour, noAddress))
		const want = "no such host; correct its --listen or --advertise"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start = %v, want %q", err, want)
		}
		if !strings.Contains(c.logs.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	})
}

// TestJoinWithWrongAddress checks that a node does not wait if DNS can't help.
func TestJoinWithWrongAddress(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startSingle()
		c.ready()
		for _, addr := range []string{"192.0.2.1:1", "localhost:1"} {
			cfg := c.joining("d", "d", c.nodes["a"].Addr())
			cfg.Advertise = addr
			if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), "refuses: node d can't be dialled back") {
				t.Errorf("%s: Start = %v, want a refusal", addr, err)
			}
		}
	})
}
