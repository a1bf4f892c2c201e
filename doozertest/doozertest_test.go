package doozertest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

var three = doozertest.Options{Nodes: 3}

// inBothModes runs f in simulated time, and in real time over TCP.
func inBothModes(t *testing.T, o doozertest.Options, f func(*testing.T, *doozertest.Cluster)) {
	t.Run("simulated", func(t *testing.T) { doozertest.Run(t, o, f) })
	t.Run("TCP", func(t *testing.T) { f(t, doozertest.Start(t, o)) })
}

func set(t *testing.T, db *client.Client, path, value string) int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rev, err := db.Set(ctx, path, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// request sends a request to one node, which it must serve itself.
func request(t *testing.T, c *doozertest.Cluster, n *doozertest.Node, method, path string) (status int, body string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, method, n.URL()+path, nil)
	r, err := c.HTTPClient().Do(req)
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	return r.StatusCode, strings.TrimSpace(string(text)), err
}

func wantStatus(t *testing.T, c *doozertest.Cluster, n *doozertest.Node, method, path string, want int) (body string) {
	t.Helper()
	status, body, err := request(t, c, n, method, path)
	if status != want {
		t.Errorf("%s %s at %s: %d %s, %v; want %d", method, path, n.Name(), status, body, err, want)
	}
	return body
}

func followers(c *doozertest.Cluster) []*doozertest.Node {
	leader := c.Leader()
	return slices.DeleteFunc(c.Nodes(), func(n *doozertest.Node) bool { return n == leader })
}

// TestFailover loses the leader in each way. Writes must continue.
func TestFailover(t *testing.T) {
	type node = doozertest.Node
	for name, lose := range map[string]func(*node){
		"stop": (*node).Stop, "crash": (*node).Crash, "freeze": (*node).Freeze, "isolate": (*node).Isolate,
		"power cut": func(n *node) { n.Freeze(); n.Crash() },
	} {
		t.Run(name, func(t *testing.T) {
			doozertest.Run(t, three, func(t *testing.T, c *doozertest.Cluster) {
				db := c.Client()
				old := c.Leader()
				if rev := set(t, db, "/x", "1"); rev != 6 {
					t.Errorf("the first write has rev %d, want 6", rev)
				}
				began := time.Now()
				lose(old)
				if c.Leader() == old {
					t.Fatal("the leader has not changed")
				}
				silent := name != "stop" && name != "crash"
				if took := time.Since(began); silent != (took > boot.DefaultElectionTimeout-boot.DefaultHeartbeat) {
					t.Errorf("the election took %v", took)
				}
				set(t, db, "/x", "2")
				c.Heal()
				if name != "freeze" && name != "isolate" {
					old.Restart()
				}
				old.WaitReady()
				if got := wantStatus(t, c, old, "GET", "/v1/files/x?local", 200); got != "2" {
					t.Errorf("the former leader has %q", got)
				}
			})
		})
	}
}

// TestFaults checks what a client of the affected node sees.
func TestFaults(t *testing.T) {
	inBothModes(t, three, func(t *testing.T, c *doozertest.Cluster) {
		n := followers(c)[0]
		n.Isolate()
		wantStatus(t, c, n, "GET", "/readyz", 503)
		wantStatus(t, c, n, "GET", "/livez", 200)

		n.Freeze()
		responded := make(chan int, 1)
		req, _ := http.NewRequestWithContext(t.Context(), "GET", n.URL()+"/livez", nil)
		web := c.HTTPClient()
		go func() {
			defer close(responded)
			if r, err := web.Do(req); err == nil {
				r.Body.Close()
				responded <- r.StatusCode
			}
		}()
		select {
		case status := <-responded:
			t.Fatalf("a frozen node responded with %d", status)
		case <-time.After(200 * time.Millisecond):
		}
		c.Heal()
		if status := <-responded; status != 200 {
			t.Errorf("the delayed request got %d", status)
		}

		n.Crash()
		if _, err := c.Dial(t.Context(), n.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial after a crash: %v", err)
		}
		n.Restart()
		n.WaitReady()
	})
}

// TestCutOneWay checks that a follower that can't reach the leader still hears it, and
// that a client on its machine shares the cut.
func TestCutOneWay(t *testing.T) {
	doozertest.Run(t, three, func(t *testing.T, c *doozertest.Cluster) {
		leader := c.Leader()
		n := followers(c)[0]
		inside := n.Client()
		time.Sleep(time.Second)         // it learns of the other nodes
		c.CutOneWay(n, followers(c)[1]) // it would relay
		c.CutOneWay(n, leader)
		set(t, leader.Client(), "/x", "1")
		synctest.Sleep(time.Second)
		if got := wantStatus(t, c, n, "GET", "/v1/files/x?local", 200); got != "1" {
			t.Errorf("the follower has %q", got)
		}
		wantStatus(t, c, n, "GET", "/readyz", 503)

		n.Isolate()
		if _, err := inside.Get(t.Context(), "/x"); err == nil {
			t.Error("a client on an isolated machine reached a majority")
		}
		c.Heal()
		set(t, inside, "/x", "2")
	})
}

// TestRestartAll checks that data survives, and that Configure runs before each start.
func TestRestartAll(t *testing.T) {
	starts := 0
	doozertest.Run(t, doozertest.Options{Nodes: 3, Configure: func(c *boot.Config) { starts++; c.MaxValue = 4 }}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		set(t, db, "/x", "1")
		for _, n := range c.Nodes() {
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.Restart()
		}
		if f, err := db.Get(t.Context(), "/x"); string(f.Value) != "1" || starts != 6 {
			t.Errorf("after %d starts: %q, %v", starts, f.Value, err)
		}
		if _, err := db.Set(t.Context(), "/x", []byte("large")); !errors.Is(err, client.ErrTooLarge) {
			t.Errorf("a value above MaxValue: %v", err)
		}
		if files, err := os.ReadDir(c.Nodes()[0].Dir()); len(files) == 0 {
			t.Errorf("the data directory is empty: %v", err)
		}
	})
}

// TestStandby lets a standby replace a voter that is gone.
func TestStandby(t *testing.T) {
	o := doozertest.Options{Nodes: 3, Configure: func(c *boot.Config) { c.SwapAfter = 20 * time.Second }}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
		c.Join("d")
		db := c.Client()
		for _, want := range []string{"standby", "voter"} {
			synctest.Sleep(30 * time.Second)
			if f, err := db.Get(t.Context(), "/ctl/node/4/role"); string(f.Value) != want {
				t.Fatalf("the role is %q, %v; want %s", f.Value, err, want)
			}
			c.Nodes()[0].Crash()
		}
	})
}

func TestKeys(t *testing.T) {
	inBothModes(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		n := c.Join("b")
		set(t, n.Client(), "/x", "1")
		if f, err := c.Client().Get(t.Context(), "/x"); f.Author != "admin" {
			t.Errorf("the author is %q, %v", f.Author, err)
		}
		wantStatus(t, c, n, "GET", "/v1/files/x", 403)
	})
}

// TestWebSession covers the client that each node has for the sessions of HTTP clients.
func TestWebSession(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		status, body, err := request(t, c, c.Leader(), "POST", "/v1/sessions")
		if status/100 != 2 || !strings.Contains(body, `"session"`) {
			t.Errorf("%d %s, %v", status, body, err)
		}
	})
}

// TestURI opens a client as another process would.
func TestURI(t *testing.T) {
	for _, keys := range []bool{false, true} {
		t.Run(fmt.Sprint("keys=", keys), func(t *testing.T) {
			db, err := client.Open(t.Context(), doozertest.Start(t, doozertest.Options{Keys: keys}).URI())
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if rev := set(t, db, "/x", ""); rev != 4 {
				t.Errorf("the first write has rev %d, want 4", rev)
			}
		})
	}
}
