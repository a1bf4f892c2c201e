package agenthost

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestBackToSentinel follows the steps in docs/reference/redis.md back to Redis Sentinel
// after the master has changed. Sentinel must then keep the master, and replace it when
// it dies.
func TestBackToSentinel(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-server")
	page, err := os.ReadFile("../../docs/reference/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	restore := regexp.MustCompile("`redis-cli -p PORT (CONFIG SET [^`]*)`").FindSubmatch(page)
	if restore == nil {
		t.Fatal("docs/reference/redis.md does not show how to restore the settings")
	}
	store := fakestore.New()
	conf := failover.NewConf(2)
	conf.TTLms, conf.GateLagS = 60_000, 10
	if _, err := failover.Init(t.Context(), store.Client(), "g", conf); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	servers := make(map[string]*redistest.Server)
	ended := make(chan error, 2)
	for _, name := range []string{"a", "b"} {
		s := redistest.Start(t, redistest.Fence)
		servers[name] = s
		// The master reports this address to Sentinel. It would otherwise be the
		// address from which the replica connects, which is 127.0.0.1.
		host, _, _ := net.SplitHostPort(s.Addr)
		s.Do("CONFIG", "SET", "replica-announce-ip", host)
		cfg := Config{Agents: []agent.Config{{Group: "g", Name: name, Redis: s.Addr, Dir: t.TempDir()}}, Open: open(store)}
		go func() { ended <- Run(ctx, cfg) }()
	}
	f, err := failover.Follow(t.Context(), store.Client(), "g")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	late, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	ready := func(v failover.View) bool {
		ok, _ := policy.CanSwitch(&v)
		return ok && v.Register.State == failover.Running
	}
	if _, err := f.Wait(late, ready); err != nil {
		t.Fatal(err)
	}
	if _, err := failover.SetConf(late, store.Client(), "g", func(c *failover.Conf) error { c.Paused = true; return nil }); err != nil {
		t.Fatal(err)
	}
	// A switch shows that the agents have seen the pause. Otherwise, the master's
	// agent would switch again when it stops.
	v, err := failover.Ask(late, store.Client(), f, failover.Cmd{Verb: failover.VerbSwitch})
	if err != nil {
		t.Fatal(err)
	}
	master, next := servers["a"], servers["b"]
	if v.Register.Node == "b" {
		master, next = next, master
	}
	for !next.Linked(master.Addr) {
		time.Sleep(10 * time.Millisecond)
		if late.Err() != nil {
			t.Fatal("the old master does not become a replica")
		}
	}
	stop()
	for range servers {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	var command []any
	for word := range strings.FieldsSeq(string(restore[1])) {
		command = append(command, word)
	}
	for _, s := range servers {
		s.Do(command...)
		s.Do("CONFIG", "REWRITE")
	}
	master.Do("SET", "a", "1")
	sentinel := startSentinel(t, master.Addr)
	await := func(what, addr string) {
		t.Helper()
		for got := ""; got != addr; time.Sleep(10 * time.Millisecond) {
			got, _ = masterAt(late, sentinel, "g")
			if late.Err() != nil {
				t.Fatalf("%s: Sentinel names %v", what, got)
			}
		}
	}
	await("at the start", master.Addr)
	for list := ""; list == ""; time.Sleep(10 * time.Millisecond) {
		list, err = askSentinel(late, sentinel, "replicas", "g")
		if late.Err() != nil {
			t.Fatalf("Sentinel finds no replica: %v", err)
		}
	}
	master.Kill()
	await("after the master died", next.Addr)
	if got := next.Do("GET", "a"); got != "1" {
		t.Errorf("a is %q", got)
	}
}

// startSentinel starts a Redis Sentinel for the master at addr, and returns its address.
func startSentinel(t *testing.T, addr string) string {
	t.Helper()
	own := loopback.Addr(t)
	host, port, _ := net.SplitHostPort(own)
	masterHost, masterPort, _ := net.SplitHostPort(addr)
	path := filepath.Join(t.TempDir(), "sentinel.conf")
	text := fmt.Sprintf("port %s\nbind %s\nsentinel monitor g %s %s 1\nsentinel down-after-milliseconds g 2000\n", port, host, masterHost, masterPort)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("redis-server", path, "--sentinel")
	var output bytes.Buffer
	cmd.Stdout = &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("Sentinel:\n%s", output.String())
		}
	})
	return own
}
