// The listeners of Multipath TCP accept no packet filter.
//go:debug multipathtcp=0

package failover

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// advised returns the settings that the manual gives for a library: the first block of code
// after its name in bold.
func advised(t *testing.T, library string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "**"+library+"**")
	parts := strings.SplitN(rest, "```", 3)
	if len(parts) < 3 {
		t.Fatalf("docs/redis.md has no settings for %s", library)
	}
	_, code, _ := strings.Cut(parts[1], "\n")
	return strings.TrimSpace(code)
}

// TestSilentHost checks that each library in the manual, with exactly the settings there,
// continues while the master's host is silent. The client asks the agent on that host first.
func TestSilentHost(t *testing.T) {
	need.Tier(t, need.Long)
	g := start(t, fault{})
	t.Setenv("GROUP", groupName)
	for _, c := range []struct {
		library string
		// start starts a client. It returns a function that waits until the client works
		// with the current master.
		start func(t *testing.T, g *group, ports []string) func(when string)
	}{
		{"go-redis", startGoRedis},
		{"redis-py", startRedisPy},
		{"ioredis", scriptClient("ioredis.js")},
		{"node-redis", scriptClient("noderedis.js")},
		{"BullMQ", startBullMQ},
		{"Celery", startCelery},
	} {
		t.Run(c.library, func(t *testing.T) {
			t.Setenv("SETTINGS", advised(t, c.library))
			works := c.start(t, g, portsFromMaster(g))
			works("at the start")

			cut := time.Now()
			silenceMaster(t, g)
			works("after the cut")
			t.Logf("%s works again %v after the cut", c.library, time.Since(cut).Round(100*time.Millisecond))
		})
		g.awaitRecovery()
	}
}

// portsFromMaster returns the Sentinel ports of a group, beginning with that on the master's host.
func portsFromMaster(g *group) []string {
	ports := g.system.(*agents).fronts
	first := slices.Index(g.hosts, g.host(g.master()))
	return slices.Concat(ports[first:], ports[:first])
}

// silenceMaster cuts the master's host off until the end of the test, and drops all packets for
// its server and its Sentinel port. It returns when there is another master.
func silenceMaster(t *testing.T, g *group) {
	old := g.host(g.master())
	port := portsFromMaster(g)[0]
	g.isolate(old)
	t.Cleanup(g.net.heal)
	t.Cleanup(dropPackets(t, old.front, port))
	testbed.Eventually(t, testbed.RecoverLimit, "there is another master", func() (bool, string) {
		m := g.master()
		return m != "" && m != old.name, m
	})
}

// dropPackets makes the kernel drop all packets for the links at addrs, until the returned
// function is called. During a cut alone, it would still accept connections and answer
// keepalive probes.
func dropPackets(t *testing.T, addrs ...string) (end func()) {
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	for _, fd := range socketsAt(t, addrs) {
		if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll); err != nil {
			t.Error(err)
		}
		unix.Close(fd)
	}
	return func() {
		for _, fd := range socketsAt(t, addrs) {
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
			unix.Close(fd)
		}
	}
}

// socketsAt returns new descriptors for the sockets of this process that have one of the
// local addresses.
func socketsAt(t *testing.T, addrs []string) (fds []int) {
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range all {
		n, _ := strconv.Atoi(entry.Name())
		fd, err := unix.FcntlInt(uintptr(n), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			continue // it was closed meanwhile
		}
		name, _ := unix.Getsockname(fd)
		local, ok := name.(*unix.SockaddrInet4)
		if ok && slices.Contains(addrs, fmt.Sprintf("%v:%d", netip.AddrFrom4(local.Addr), local.Port)) {
			fds = append(fds, fd)
		} else {
			unix.Close(fd)
		}
	}
	return fds
}

// awaitKey returns a function that waits until a client has written key to the master.
func awaitKey(t *testing.T, g *group, key string) func(string) {
	return func(when string) {
		m := g.host(g.master()).redis
		testbed.Eventually(t, testbed.RecoverLimit, "the master accepts writes", func() (bool, string) {
			_, err := m.Try("DEL", key)
			return err == nil, fmt.Sprint(err)
		})
		testbed.Eventually(t, testbed.RecoverLimit, key+" writes "+when, func() (bool, string) {
			return m.Do("EXISTS", key) == "1", ""
		})
	}
}

func startGoRedis(t *testing.T, g *group, ports []string) func(string) {
	if got, want := os.Getenv("SETTINGS"), "MaxRetries: -1, ReadTimeout: 3 * time.Second,"; got != want {
		t.Fatalf("the manual advises %q, but the test has %q", got, want)
	}
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: groupName, SentinelAddrs: ports,
		MaxRetries: -1, ReadTimeout: 3 * time.Second,
	})
	var writing sync.WaitGroup
	t.Cleanup(func() {
		c.Close()
		writing.Wait()
	})
	writing.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; new(pacer).wait(ctx, slowEvery) {
			c.Set(context.Background(), "goredis", "x", 0)
		}
	})
	return awaitKey(t, g, "goredis")
}

func startRedisPy(t *testing.T, g *group, ports []string) func(string) {
	usePythonOf(t, "celery")
	args := append([]string{"clients/redispy.py", groupName}, ports...)
	p, err := testbed.StartProcess(filepath.Join(t.TempDir(), "log"), "python3", args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return awaitKey(t, g, "redispy")
}

// scriptClient returns a function that starts a client of package sentinel's tests.
func scriptClient(name string) func(*testing.T, *group, []string) func(string) {
	return func(t *testing.T, g *group, ports []string) func(string) {
		lines := viewtest.Script(t, "../../redis/sentinel/testdata/clients", name, ports...)
		return func(when string) { awaitLine(t, name+" writes "+when, lines, "OK "+g.host(g.master()).redis.Port) }
	}
}
