package boot

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// TestOwnFilesAreMended covers a write by the previous process of a node that is
// applied after the new process has checked its files. The next check, which
// follows immediately, must correct it.
func TestOwnFilesAreMended(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		path := ctl.Path(2, "peer-addr")
		want := c.nodes["b"].PeerAddr()
		wrong := &store.Command{Kind: store.System, Ops: []store.Op{{Path: path, Value: []byte("127.0.0.1:1")}}}
		if err := c.nodes["a"].propose(wrong); err != nil {
			t.Fatal(err)
		}
		poll.Retry(t, path, func() error {
			if v, err := c.get("b", path); v != want {
				return fmt.Errorf("%q, %v; want %q", v, err, want)
			}
			return nil
		})
	})
}

// TestWebAddresses checks that each node reports the web addresses that other
// machines can dial, and removes the address of a node whose web port has closed.
func TestWebAddresses(t *testing.T) {
	t.Parallel()
	c := overTCP(t)
	start := func(name, web, host string) {
		t.Helper()
		cfg := c.config(name)
		cfg.Web = web
		cfg.Listen = loopback.Addr(t)
		_, port, _ := net.SplitHostPort(cfg.Listen)
		cfg.Advertise = net.JoinHostPort(host, port)
		c.startWith(name, cfg)
	}
	reported := func(by string, want ...string) {
		t.Helper()
		poll.Retry(t, "the web addresses at "+by, func() error {
			r, err := c.nodes[by].server.InProcessAPI().Status(t.Context(), &doozerpb.StatusRequest{})
			var got []string
			for _, m := range r.GetMembers() {
				got = append(got, m.Web)
			}
			if err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("%q, %v; want %q", got, err, want)
			}
			return nil
		})
	}
	start("a", "0.0.0.0:0", "a.test")
	start("b", "127.0.0.1:0", "b.test")
	start("c", "0.0.0.0:0", "127.0.0.1")
	_, port, _ := net.SplitHostPort(c.nodes["a"].WebAddr())
	for _, by := range []string{"a", "b", "c"} {
		reported(by, "a.test:"+port, "", "")
	}
	if _, err := c.get("c", ctl.Path(2, "web")); err == nil {
		t.Error("a node whose web port was always on loopback has the file web")
	}
	c.stop("a")
	start("a", "false", "a.test")
	reported("b", "", "", "")
}
