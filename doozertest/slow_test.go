package doozertest_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
)

// wantDuration checks that f takes want, or up to a tenth more.
func wantDuration(t *testing.T, what string, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took < want || took > want+want/10+5*time.Millisecond {
		t.Errorf("%s took %v, want %v", what, took, want)
	}
}

func TestSlow(t *testing.T) {
	doozertest.Run(t, three, func(t *testing.T, c *doozertest.Cluster) {
		leader := c.Leader()
		db := leader.Client()
		set(t, db, "/x", "0") // registers the client
		for _, n := range followers(c) {
			c.Slow(doozertest.Link{Delay: 50 * time.Millisecond, BitsPerSecond: 8e6}, leader, n)
		}
		large := func() { set(t, db, "/x", strings.Repeat("x", 50_000)) }
		wantDuration(t, "a small write", 100*time.Millisecond, func() { set(t, db, "/x", "1") })
		wantDuration(t, "a write of 50 KB", 150*time.Millisecond, large)
		c.Heal()
		wantDuration(t, "a write after Heal", 0, large)
	})
}

func TestSlowClients(t *testing.T) {
	doozertest.Run(t, three, func(t *testing.T, c *doozertest.Cluster) {
		value := strings.Repeat("x", 125_000)
		set(t, c.Client(), "/x", value)
		a, b := c.Nodes()[0], c.Nodes()[1]

		c.SlowClients(doozertest.Link{Delay: time.Second}, a)
		wantDuration(t, "a dial and a request", 4*time.Second, func() { wantStatus(t, c, a, "GET", "/livez", 200) })
		wantDuration(t, "a request to another node", 0, func() { wantStatus(t, c, b, "GET", "/livez", 200) })

		c.SlowClients(doozertest.Link{BitsPerSecond: 1e6})
		var reads sync.WaitGroup
		for _, n := range c.Nodes() {
			reads.Go(func() {
				wantDuration(t, "one of three reads of 1 Mbit", 2900*time.Millisecond, func() {
					if got := wantStatus(t, c, n, "GET", "/v1/files/x", 200); got != value {
						t.Errorf("GET /v1/files/x returned %d bytes that are not the value", len(got))
					}
				})
			})
		}
		reads.Wait()
	})
}

func TestSlowLinkBlocksWriter(t *testing.T) {
	inBothModes(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		c.SlowClients(doozertest.Link{BitsPerSecond: 100})
		conn, err := c.Dial(t.Context(), c.Leader().Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(100 * time.Millisecond))
		if n, err := conn.Write(make([]byte, 1<<20)); err == nil {
			t.Errorf("Write accepted %d bytes, want a timeout", n)
		}
	})
}

func TestCutClients(t *testing.T) {
	doozertest.Run(t, three, func(t *testing.T, c *doozertest.Cluster) {
		leader := c.Leader()
		c.CutClients(leader)
		if status, _, err := request(t, c, leader, "GET", "/livez"); err == nil {
			t.Errorf("GET /livez at the leader: %d, want a timeout", status)
		}
		wantStatus(t, c, followers(c)[0], "GET", "/readyz", 200)
		c.Heal()
		wantStatus(t, c, leader, "GET", "/livez", 200)
	})
}

func TestDisk(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		n := c.Leader()
		db := c.Client()
		set(t, db, "/x", "0") // registers the client
		n.SlowDisk(300 * time.Millisecond)
		wantDuration(t, "a write", 300*time.Millisecond, func() { set(t, db, "/x", "1") })

		for _, end := range []func(){c.Heal, n.Stop, n.Crash} {
			n.HangDisk()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if _, err := db.Set(ctx, "/x", nil); err == nil {
				t.Error("Set succeeded while the disk hung")
			}
			cancel()
			end()
			c.Heal()
			n.Restart()
			set(t, db, "/x", "2")
		}
	})
}
