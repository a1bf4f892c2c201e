package clients_test

import (
	"encoding/json"
	"io"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// These tests are not scenarios, because the gateway of a scenario hides receipts, and
// its nodes have no slow disks. Package client tests the Go client in simulated time.

// The upload takes longer than a client waits for a silent node.
func TestSlowUpload(t *testing.T) {
	withSlowClients(t, func(t *testing.T, c *doozertest.Cluster, s *slowClient) {
		const size = 450_000
		c.SlowClients(doozertest.Link{BitsPerSecond: 1e6})
		upload := func() {
			s.sent.Store(0)
			s.do("set", object{"path": "/big", "value": make([]byte, size)})
		}
		// While this process stalls, the node is silent, and a client is right to send again.
		poll.Until(t, "an upload without a stall", func() bool { return longestStall(upload) < time.Second })
		if sent := s.sent.Load(); sent > size*11/10 {
			t.Errorf("set of %d bytes has sent %d, want the value once", size, sent)
		}
	})
}

// longestStall calls f, and returns the longest time for which the process did not run.
func longestStall(f func()) (longest time.Duration) {
	var done atomic.Bool
	var watcher sync.WaitGroup
	last := time.Now()
	watcher.Go(func() {
		for !done.Load() {
			time.Sleep(10 * time.Millisecond)
			now := time.Now()
			longest = max(longest, now.Sub(last))
			last = now
		}
	})
	defer watcher.Wait()
	defer done.Store(true)
	f()
	return
}

func TestThinLink(t *testing.T) {
	need.Tier(t, need.Long)
	withSlowClients(t, func(t *testing.T, c *doozertest.Cluster, s *slowClient) {
		c.SlowClients(doozertest.Link{Delay: 150 * time.Millisecond, BitsPerSecond: 1e6})
		lock := s.do("lock", object{"name": "x"})
		value := []byte(strings.Repeat("x", 1<<20))
		s.do("set", object{"path": "/big", "value": value})
		if got := s.do("get", object{"path": "/big"}).Value; len(got) != len(value) {
			t.Errorf("get = %d bytes, want %d", len(got), len(value))
		}
		s.do("follow", object{"glob": "/big"})
		s.do("release", object{"of": lock.ID})
	})
}

// A commit takes up to 2.5 s: the rest of the sync in progress, and its own.
func TestSlowCommits(t *testing.T) {
	need.Tier(t, need.Long)
	withSlowClients(t, func(t *testing.T, c *doozertest.Cluster, s *slowClient) {
		c.SlowClients(doozertest.Link{Delay: 150 * time.Millisecond})
		c.Nodes()[0].SlowDisk(1250 * time.Millisecond)
		defer c.Heal()
		lock := s.do("lock", object{"name": "x"})
		for range 8 {
			s.do("lock-set", object{"of": lock.ID, "path": "/n", "value": []byte("1")})
		}
		s.do("release", object{"of": lock.ID})
	})
}

// withSlowClients runs test for all HTTP drivers at once, each with a node of its own.
func withSlowClients(t *testing.T, test func(*testing.T, *doozertest.Cluster, *slowClient)) {
	need.NoRace(t, "the clients run in other processes")
	var running sync.WaitGroup
	defer running.Wait()
	for _, d := range selectedDrivers() {
		if !d.has("http") || !d.runs("timeouts") {
			continue
		}
		running.Go(func() {
			t.Run(d.name, func(t *testing.T) {
				need.Program(t, d.command[0])
				c := doozertest.Start(t, doozertest.Options{})
				test(t, c, startSlowClient(t, c, d))
			})
		})
	}
}

// slowClient is a process of a driver that reaches its node through Cluster.Dial.
type slowClient struct {
	t      *testing.T
	in     *json.Encoder
	out    *json.Decoder
	lastID int
	sent   atomic.Int64 // bytes to the node
}

type object = map[string]any

type slowResponse struct {
	ID             int
	Value          []byte
	Error, Message string
}

func startSlowClient(t *testing.T, c *doozertest.Cluster, d driver) *slowClient {
	cmd := exec.CommandContext(t.Context(), d.command[0], d.command[1:]...)
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
	s := &slowClient{t: t, in: json.NewEncoder(stdin), out: json.NewDecoder(stdout)}
	s.do("open", object{"nodes": []string{s.relay(c)}, "ttl_ms": 15_000, "timeout_ms": 20_000})
	return s
}

// relay returns a URL that leads to the node of c.
func (s *slowClient) relay(c *doozertest.Cluster) string {
	web := strings.TrimPrefix(c.Nodes()[0].URL(), "http://")
	forward := func(conn io.ReadWriteCloser) {
		defer conn.Close()
		node, err := c.Dial(s.t.Context(), web)
		if err != nil {
			return
		}
		go func() {
			defer node.Close()
			io.Copy(node, io.TeeReader(conn, s))
		}()
		io.Copy(conn, node)
	}
	ln := loopback.Listen(s.t)
	s.t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go forward(conn)
		}
	}()
	return "http://" + ln.Addr().String()
}

// Write counts p as sent.
func (s *slowClient) Write(p []byte) (int, error) {
	s.sent.Add(int64(len(p)))
	return len(p), nil
}

// do makes a call that must succeed.
func (s *slowClient) do(verb string, req object) (res slowResponse) {
	s.t.Helper()
	s.lastID++
	req["id"] = s.lastID
	req["do"] = verb
	start := time.Now()
	err := s.in.Encode(req)
	if err == nil {
		err = s.out.Decode(&res)
	}
	if err != nil || res.Error != "" {
		s.t.Fatalf("%s = %s %q, %v, want success", verb, res.Error, res.Message, err)
	}
	s.t.Logf("%s took %v", verb, time.Since(start).Round(time.Millisecond))
	return res
}
