package failover

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// resubscribeLimit is the time in which a subscriber must reach a new master. It is shorter than
// the 40 s after which the default keepalive of ioredis ends a connection.
const resubscribeLimit = 30 * time.Second

// TestSilentHostOfSubscribers is like TestSilentHost for the subscribers in the manual.
func TestSilentHostOfSubscribers(t *testing.T) {
	need.Tier(t, need.Long)
	g := start(t, fault{})
	for _, c := range []struct {
		library string
		// subscribe subscribes to "news". It returns a function that returns the last message.
		subscribe func(t *testing.T, ports []string) func() string
	}{
		{"go-redis", subscribeGoRedis},
		{"redis-py", subscribeRedisPy},
		{"ioredis", subscribeIORedis},
	} {
		t.Run(c.library, func(t *testing.T) {
			// In the worst case, a library has chosen the Sentinel port on the master's host.
			ports := portsFromMaster(g)
			openOthers := dropPackets(t, ports[1:]...)
			last := c.subscribe(t, ports)
			receives := func(message string, limit time.Duration) {
				testbed.Eventually(t, limit, "the subscriber gets a message "+message, func() (bool, string) {
					g.host(g.master()).redis.Do("PUBLISH", "news", message)
					return last() == message, last()
				})
			}
			receives("at the start", testbed.RecoverLimit)
			openOthers()

			cut := time.Now()
			silenceMaster(t, g)
			receives("after the cut", resubscribeLimit)
			t.Logf("%s gets messages again %v after the cut", c.library, time.Since(cut).Round(100*time.Millisecond))
		})
		g.awaitRecovery()
	}
}

// keepLast returns a function that returns the text of the last value from a channel.
func keepLast[T any](values <-chan T, text func(T) string) func() string {
	var last atomic.Value
	last.Store("")
	go func() { // ends when the channel is closed
		for v := range values {
			last.Store(text(v))
		}
	}()
	return func() string { return last.Load().(string) }
}

func subscribeGoRedis(t *testing.T, ports []string) func() string {
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: groupName, SentinelAddrs: ports,
		MaxRetries: -1, ReadTimeout: 3 * time.Second,
		DialerRetries: 1,
		Dialer: (&net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 5000)
			})
		}}).DialContext,
	})
	t.Cleanup(func() { c.Close() })

	source, err := os.ReadFile("subscribers_linux_test.go")
	if err != nil {
		t.Fatal(err)
	}
	words := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	settings := advised(t, "go-redis") + "\n" + advised(t, "go-redis subscribers")
	if !strings.Contains(words(string(source)), words("SentinelAddrs: ports, "+settings+" })")) {
		t.Fatalf("the test has other options than the manual:\n%s", settings)
	}

	subscriber := c.Subscribe(t.Context(), "news")
	t.Cleanup(func() { subscriber.Close() })
	return keepLast(subscriber.Channel(), func(m *redis.Message) string { return m.Payload })
}

func subscribeRedisPy(t *testing.T, ports []string) func() string {
	usePythonOf(t, "celery")
	settings := advised(t, "redis-py") + ",\n" + advised(t, "redis-py subscribers")
	args := append([]string{filepath.Join(workersDir, "subscriber.py"), groupName, settings}, ports...)
	log := filepath.Join(t.TempDir(), "log")
	p, err := testbed.StartProcess(log, "python3", args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return func() string { return strings.TrimSpace(testbed.Tail(log, 1)) }
}

func subscribeIORedis(t *testing.T, ports []string) func() string {
	options := advised(t, "ioredis") + ioredisSentinels(ports)
	lines := viewtest.Script(t, workersDir, "subscriber.js", options, advised(t, "ioredis subscribers"))
	return keepLast(lines, strings.TrimSpace)
}
