package boot

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/restore"
)

// movableClock is a clock that a test can set.
type movableClock struct{ offset atomic.Int64 }

func (m *movableClock) now() time.Time        { return time.Now().Add(time.Duration(m.offset.Load())) }
func (m *movableClock) setTo(d time.Duration) { m.offset.Store(int64(d)) }

// startWithClocks starts nodes whose clocks are the given ones.
func (c *testCluster) startWithClocks(clocks map[string]*movableClock) {
	c.t.Helper()
	for name, clock := range clocks {
		cfg := c.config(name)
		cfg.clock = clock.now
		c.startWith(name, cfg)
	}
}

// leader waits for a leader and returns its name.
func (c *testCluster) leader() (name string) {
	c.t.Helper()
	poll.Retry(c.t, "a leader", func() error {
		for is, n := range c.nodes {
			if n.consensus.Role() == "leader" {
				name = is
				return nil
			}
		}
		return errors.New("none")
	})
	return name
}

// waitConnected waits until each node knows a leader and is connected to all others.
func (c *testCluster) waitConnected() {
	c.t.Helper()
	poll.Retry(c.t, "all nodes are connected", func() error {
		for name, n := range c.nodes {
			if n.consensus.Leader() == 0 {
				return fmt.Errorf("%s knows no leader", name)
			}
			for peer, p := range c.nodes {
				if p != n && !n.transport.Connected(p.id.ID) {
					return fmt.Errorf("%s is not connected to %s", name, peer)
				}
			}
		}
		return nil
	})
}

// checkTime writes through a node and checks the time of the change.
func (c *testCluster) checkTime(name, what string) {
	c.t.Helper()
	c.set(name, "/x", what)
	r, err := c.dial(c.nodes[name]).Get(c.t.Context(), &doozerpb.GetRequest{Path: "/x"})
	if err != nil {
		c.t.Fatal(err)
	}
	if off := time.Since(time.Unix(0, r.GetFile().GetTime())); off.Abs() > patience {
		c.t.Errorf("%s: a change got a time that is off by %v", what, off)
	}
}

// waitWarning waits until a node's status has a warning with the given text or, if
// it is "", no warning about clocks.
func (c *testCluster) waitWarning(name, text string) {
	c.t.Helper()
	client := c.dial(c.nodes[name])
	poll.Retry(c.t, fmt.Sprintf("warning %q of %s", text, name), func() error {
		r, err := client.Status(c.t.Context(), &doozerpb.StatusRequest{})
		if w := r.GetWarning(); err != nil || !strings.Contains(w, text) || text == "" && strings.Contains(w, "clock") {
			return fmt.Errorf("%q, %w", w, err)
		}
		return nil
	})
}

func (c *testCluster) waitLog(text string) {
	c.t.Helper()
	poll.Until(c.t, "log message", func() bool { return strings.Contains(c.logs.String(), text) })
}

// TestWrongClock checks that a leader whose clock differs from the others warns,
// and that its changes get the time of the others.
func TestWrongClock(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		const year = 365 * 24 * time.Hour
		clocks := map[string]*movableClock{"a": {}, "b": {}, "c": {}}
		c.startWithClocks(clocks)
		c.set("a", "/x", "0")
		c.ready()

		// The clock of a leader is set while it runs.
		leader := c.leader()
		clocks[leader].setTo(year)
		c.checkTime(leader, "the leader's clock was set forward")
		c.waitWarning(leader, "8760h0m0s ahead of the clocks of a majority")
		c.waitLog("8760h0m0s ahead of the clocks of a majority")
		clocks[leader].setTo(-year)
		c.checkTime(leader, "the leader's clock was set back")
		c.waitWarning(leader, "8760h0m0s behind the clocks of a majority")
		clocks[leader].setTo(0)
		c.waitWarning(leader, "")
		c.waitLog("the clock agrees with the cluster's time again")

		// A node starts with a wrong clock and becomes the leader.
		c.stop(leader)
		clocks[leader].setTo(year)
		c.startWithClocks(map[string]*movableClock{leader: clocks[leader]})
		// A transfer during a reconnect can leave the cluster without a leader for an
		// election timeout.
		c.waitConnected()
		poll.Retry(t, leader+" leads", func() error {
			other := c.leader()
			if other == leader {
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			return errors.Join(errors.New("not yet"), c.nodes[other].consensus.TransferLeadership(ctx))
		})
		c.checkTime(leader, "the leader started with a wrong clock")
		c.waitWarning(leader, "ahead of the clocks of a majority")
		for name := range clocks {
			if name != leader {
				c.waitWarning(name, "")
			}
		}
	})
}

// TestLastChangeInFuture checks the warning of a single node whose clock was ahead,
// and that its backup can't be restored to a time.
func TestLastChangeInFuture(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		clock := &movableClock{}
		c.spec = ""
		clock.setTo(time.Hour)
		cfg := c.config("a")
		cfg.DataDir = filepath.Join(c.dir, "single")
		cfg.clock = clock.now
		n := c.startWith("a", cfg)
		c.set("a", "/x", "1")
		c.waitWarning("a", "")
		clock.setTo(0)
		c.waitWarning("a", "which is in the future")
		backup := filepath.Join(t.TempDir(), "backup")
		c.saveBackup(n, backup)
		options := restore.Options{From: backup, Time: time.Now(), DataDir: filepath.Join(t.TempDir(), "new"), Copy: true}
		if _, err := restore.FromBackup(t.Context(), options); err == nil || !strings.Contains(err.Error(), "a clock was ahead") {
			t.Errorf("restored to a time: %v", err)
		}
		clock.setTo(2 * time.Hour)
		c.waitWarning("a", "")
	})
}
