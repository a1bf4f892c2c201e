package integration

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const (
	mebibyte = 1 << 20
	// perMebibyte is the time for a call that moves 1 MiB over thinLink, which needs
	// 8.4 s for the bytes. There is no time to send them twice.
	perMebibyte = 12 * time.Second
)

// thinLink has 1 Mbit/s and round trips of 300 ms.
func thinLink() doozertest.Link {
	return doozertest.Link{Delay: 150 * time.Millisecond, BitsPerSecond: 1e6}
}

func mustWrite(t *testing.T, db *client.Client, path string, value []byte) int64 {
	t.Helper()
	rev, err := db.Set(t.Context(), path, value)
	if err != nil {
		t.Fatalf("Set(%s) = %v, want success", path, err)
	}
	return rev
}

// openAt returns a client whose target is n alone.
func openAt(t *testing.T, c *doozertest.Cluster, n *doozertest.Node) *client.Client {
	t.Helper()
	target := "doozer:?ca=" + n.Addr()
	if c.KeyFile() != "" {
		target += "&key=" + c.KeyFile()
	}
	db, err := client.Open(t.Context(), target, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
	if err != nil {
		t.Fatalf("Open(%s) = %v, want success", target, err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// Each call begins on a new client, as in the command line. At a follower, the client
// moves to the leader during the transfer.
func TestLargeValueOnThinLink(t *testing.T) {
	need.Slow(t)
	value := bytes.Repeat([]byte("x"), mebibyte)
	check := func(f client.File, err error) error {
		if err == nil && !bytes.Equal(f.Value, value) {
			return fmt.Errorf("a wrong value of %d bytes", len(f.Value))
		}
		return err
	}
	calls := map[string]func(context.Context, *client.Client) error{
		"Get": func(ctx context.Context, db *client.Client) error {
			return check(db.Get(ctx, "/big"))
		},
		"Walk": func(ctx context.Context, db *client.Client) error {
			for f, err := range db.Walk(ctx, "/big") {
				return check(f, err)
			}
			return io.EOF
		},
		"Watch": func(ctx context.Context, db *client.Client) error {
			for ev, err := range db.Watch(ctx, "/big", client.Snapshot()) {
				return check(ev.File, err)
			}
			return io.EOF
		},
		"Set while a watch starts": func(ctx context.Context, db *client.Client) error {
			w := db.Watcher("/other")
			defer w.Close()
			started := make(chan error, 1)
			time.AfterFunc(3*time.Second, func() { started <- w.Start(ctx) })
			if _, err := db.Set(ctx, "/copy", value); err != nil {
				return err
			}
			return <-started
		},
	}
	for _, o := range []doozertest.Options{{Nodes: 1}, {Nodes: 3, Keys: true}} {
		doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
			db := c.Client()
			mustWrite(t, db, "/big", value)
			c.SlowClients(thinLink())
			if err := db.Backup(t.Context(), io.Discard); err != nil {
				t.Errorf("Backup of %d nodes = %v, want success", o.Nodes, err)
			}
			for name, call := range calls {
				for _, n := range c.Nodes() {
					db := openAt(t, c, n)
					ctx, cancel := context.WithTimeout(t.Context(), perMebibyte)
					if err := call(ctx, db); err != nil {
						t.Errorf("%s at node %s of %d = %v, want success", name, n.Name(), o.Nodes, err)
					}
					cancel()
					db.Close()
				}
			}
		})
	}
}

// holdLock acquires a lock, and fails the test if it is lost before release is called.
func holdLock(t *testing.T, db *client.Client, ttl time.Duration) (release func()) {
	t.Helper()
	s, err := session.Open(t.Context(), db, session.TTL(ttl))
	if err != nil {
		t.Fatalf("session.Open = %v, want success", err)
	}
	t.Cleanup(func() { s.Close() })
	lk, err := lock.Acquire(t.Context(), s, "job")
	if err != nil {
		t.Fatalf("Acquire = %v, want success", err)
	}
	return func() {
		if err := context.Cause(lk.Context()); err != nil {
			t.Errorf("the lock has ended with %v, want it held", err)
		}
		s.Close()
	}
}

func TestHeartbeatsOvertakeLargeValues(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{Nodes: 3, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		const calls = 3
		db := c.Client(client.WithTimeout(2 * calls * perMebibyte))
		release := holdLock(t, db, 6*time.Second)
		defer release()
		c.SlowClients(thinLink())
		var wg sync.WaitGroup
		for range calls {
			wg.Go(func() {
				if _, err := db.Set(t.Context(), "/big", make([]byte, mebibyte)); err != nil {
					t.Errorf("Set = %v, want success", err)
				}
				if _, err := db.Get(t.Context(), "/big"); err != nil {
					t.Errorf("Get = %v, want success", err)
				}
			})
		}
		wg.Wait()
	})
}

// The size of a value earns a silent node no time. Only a transfer that has been slow may
// pause for a retransmission.
func TestNodeHangsDuringTransfer(t *testing.T) {
	need.Slow(t)
	const ms = time.Millisecond
	for _, tt := range []struct {
		verb               string
		hangsAfter, within time.Duration
	}{
		{"Get", 350 * ms, 900 * ms},
		{"Set", 350 * ms, 900 * ms},
		{"Get", 3 * time.Second, 3900 * ms},
		{"Set", 3 * time.Second, 3900 * ms},
	} {
		doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
			leader := c.Leader()
			db := openAt(t, c, leader)
			value := make([]byte, mebibyte)
			mustWrite(t, db, "/big", value)
			c.SlowClients(doozertest.Link{BitsPerSecond: 1e6}, leader)
			time.AfterFunc(tt.hangsAfter, func() { c.CutClients(leader) })
			start := time.Now()
			if tt.verb == "Set" {
				mustWrite(t, db, "/big", value)
			} else if _, err := db.Get(t.Context(), "/big"); err != nil {
				t.Fatalf("Get = %v, want success", err)
			}
			if late := time.Since(start) - tt.hangsAfter; late < 0 || late > tt.within {
				t.Errorf("%s returned %v after the node fell silent, want 0 to %v", tt.verb, late, tt.within)
			}
		})
	}
}

func TestSlowCommits(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		c.Nodes()[0].SlowDisk(2500 * time.Millisecond)
		c.SlowClients(thinLink())
		db := c.Client()
		release := holdLock(t, db, session.DefaultTTL)
		defer release()
		for range 20 {
			mustWrite(t, db, "/a", nil)
		}
	})
}

// The client moves to the leader while its first calls wait at a follower. If it sent them
// again, they would wait for another sync.
func TestMoveOnSlowDisks(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		const syncTime = time.Second
		time.Sleep(10 * time.Second) // the nodes finish their own writes
		var follower *doozertest.Node
		for _, n := range c.Nodes() {
			n.SlowDisk(syncTime)
			if n != c.Leader() {
				follower = n
			}
		}
		c.SlowClients(doozertest.Link{Delay: 5 * time.Millisecond}, c.Leader())

		began := time.Now()
		mustWrite(t, openAt(t, c, follower), "/a", nil)
		// One sync registers the client, and one stores the write.
		if took := time.Since(began); took >= 3*syncTime {
			t.Errorf("the first write took %v, want two syncs of %v", took, syncTime)
		}
	})
}

// A heartbeat may wait for the client id that an ordinary write is registering. So a
// registration overtakes large values too, on a second connection that closes later.
func TestRegistrationOvertakesLargeValues(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		mustWrite(t, c.Client(), "/big", make([]byte, mebibyte))
		p := startProgram(t, c, c.URI())
		c.SlowClients(doozertest.Link{BitsPerSecond: 1e6})
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := p.Get(t.Context(), "/big"); err != nil {
				t.Errorf("Get = %v, want success", err)
			}
		})
		time.Sleep(time.Second)
		wg.Go(func() {
			if _, err := p.Set(t.Context(), "/a", nil); err != nil {
				t.Errorf("Set = %v, want success", err)
			}
		})
		synctest.Wait()
		began := time.Now()
		_, err := p.Set(route.Urgent(t.Context()), "/beat", nil)
		if took := time.Since(began); err != nil || took > 2*time.Second {
			t.Errorf("an urgent Set = %v after %v, want success within 2s", err, took)
		}
		p.want(t, "after the transfer", c.Leader(), 2)
		wg.Wait()
		synctest.Sleep(settleTime)
		p.want(t, "long after the transfer", c.Leader(), 1)
		if dials := p.dials.Load(); dials != 2 {
			t.Errorf("the program has opened %d connections, want 2", dials)
		}
	})
}
