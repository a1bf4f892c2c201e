package agent

import (
	"os/signal"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/client/failover"
)

// TestFullDisk checks that Redis starts again after a short write to its append-only file, and that
// its agent warns until then. A limit on the size of files stands for the disk.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	signal.Ignore(unix.SIGXFSZ) // Redis inherits that
	asAgent := func(n *node) { n.cfg.User, n.cfg.Password = "agent", "x" }
	g := newGroupWith(t, 1, nil, asAgent, "appendonly yes", "user agent on >x "+agentRights)
	m, _ := g.awaitMaster(0)
	limitFiles := func(size uint64) {
		if err := unix.Prlimit(m.redis.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil); err != nil {
			t.Fatal(err)
		}
	}
	warns := func(v failover.View) bool { return strings.Contains(v.Nodes[0].Stat.Warning, "after a failed write") }
	// Only the parts that a rewrite has opened get holes.
	m.redis.Do("BGREWRITEAOF")
	m.until("the rewrite has ended", func() bool { return m.redis.Info("aof_rewrite_in_progress") == "0" })
	limitFiles(4096)
	m.redis.Do("SET", "large", strings.Repeat("x", 9000))
	g.await("it warns", warns)
	limitFiles(unix.RLIM_INFINITY)
	g.await("the warning has ended", func(v failover.View) bool { return !warns(v) })
	m.redis.Kill()
	m.redis.Run()
	if got := m.redis.Do("STRLEN", "large"); got != "9000" {
		t.Errorf("the value has %s bytes, want 9000", got)
	}
}
