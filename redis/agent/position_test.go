package agent

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/policy"
)

// shutDown stops Redis in an orderly way.
func (n *node) shutDown() {
	n.redis.Signal(syscall.SIGTERM)
	<-n.redis.Ended()
}

// awaitNote waits until the note of n contains text.
func (n *node) awaitNote(text string) {
	n.g.t.Helper()
	n.g.await(n.name+" reports "+strconv.Quote(text), func(v failover.View) bool {
		its, _ := v.Node(n.name)
		return strings.Contains(its.Stat.Note, text)
	})
}

// TestLoneMasterRestarts checks that a master that returns from an orderly stop does not
// wait for the missing replica.
func TestLoneMasterRestarts(t *testing.T) {
	t.Parallel()
	for _, files := range []string{savePoint, "appendonly yes"} {
		t.Run(files, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 2, nil, files)
			m, v := g.awaitMaster(0)
			g.others(m)[0].stop()
			g.others(m)[0].redis.Kill()

			m.redis.Do("INCR", "n")
			m.shutDown()
			m.redis.Run()
			_, v = g.awaitMaster(v.Epoch)

			m.redis.Do("INCR", "n")
			m.stop()
			m.shutDown()
			m.redis.Run()
			m.start()
			_, v = g.awaitMaster(v.Epoch)
			if got := m.redis.Do("GET", "n"); got != "2" {
				t.Errorf("GET n = %s, want 2", got)
			}

			// An orderly stop says nothing about a later crash.
			m.stop()
			m.start()
			g.awaitMaster(v.Epoch)
			m.redis.Save()
			m.redis.Kill()
			m.redis.Run()
			m.awaitNote("all servers were restarted; waiting")
		})
	}
}

// TestShortenedFile checks that a shortened append-only file is noticed even if it has
// all keys.
func TestShortenedFile(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "appendonly yes")
	m, _ := g.awaitMaster(0)
	for range 100 {
		m.redis.Do("INCR", "n")
	}
	m.shutDown()
	files, _ := filepath.Glob(filepath.Join(m.redis.Dir, "appendonlydir", "*.incr.aof"))
	if len(files) != 1 {
		t.Fatalf("the append-only files are %q, want one", files)
	}
	if err := os.Truncate(files[0], 1000); err != nil {
		t.Fatal(err)
	}
	m.redis.Run()
	m.awaitNote("n1 has 2 keys from a shortened append-only file")
}

// TestTruncatedFile checks that half a command, which Redis cuts off as it starts, does not make the
// file look shortened at a later start. The agent is restarted in between.
func TestTruncatedFile(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "appendonly yes")
	m, v := g.awaitRecords(0)
	m.shutDown()
	files, _ := filepath.Glob(filepath.Join(m.redis.Dir, "appendonlydir", "*.incr.aof"))
	data, err := os.ReadFile(files[0])
	if err == nil {
		err = os.WriteFile(files[0], append(data, "*2\r\n$4\r\nINCR\r\n$5000\r\n"+strings.Repeat("x", 1500)...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.redis.Run()
	_, v = g.awaitMaster(v.Epoch)
	m.stop()
	m.start()
	_, v = g.awaitMaster(v.Epoch)
	m.stop()
	m.shutDown()

	m.start()
	g.await("the agent says what to do if Redis does not start", func(v failover.View) bool {
		stat := v.Nodes[0].Stat
		return stat.Session != "" && strings.Contains(stat.Warning, damageWarning)
	})
	m.redis.Run()
	g.awaitMaster(v.Epoch)
}

func TestFinalSizeIncludesBuffer(t *testing.T) {
	in := info{
		"aof_last_write_status": "ok",
		"aof_current_size":      "50",
		"aof_buffer_length":     "2100",
	}
	r := newRecorder(t)
	if err := r.Finish(ledBy("a"), &policy.RedisState{Master: true, AOFEnabled: true, ReplID: "x"}, in.forRecord()); err != nil {
		t.Fatal(err)
	}
	if size := r.record().Size; size != 2150 {
		t.Errorf("the final size for %v is %d, want 2150", in, size)
	}
}

// TestUnwritableDirectory checks that a master rejects writes while its agent can't record
// that the append-only file is outdated.
func TestUnwritableDirectory(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "appendonly yes")
	m, _ := g.awaitMaster(0)
	m.awaitRecord()
	obstacle := filepath.Join(m.cfg.Dir, "redis.json")
	m.until("the record can't be written", func() bool {
		os.Remove(obstacle)
		return os.MkdirAll(filepath.Join(obstacle, "x"), 0o700) == nil
	})
	m.redis.Do("CONFIG", "SET", "appendonly", "no")
	m.awaitNote("can't record")
	if _, err := m.redis.Try("SET", "a", "1"); err == nil {
		t.Error("SET succeeded, want NOREPLICAS")
	}
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	g.awaitMaster(0)
}

// TestUnrecordedPromotion restarts both servers with RDB files of a history that the store
// has never heard of. The group must continue by itself.
func TestUnrecordedPromotion(t *testing.T) {
	t.Parallel()
	var cut sync.Once
	g := newGroupWith(t, 2, nil, func(n *node) {
		n.cfg.Step = func(act policy.Action) error {
			if act.Kind == policy.HandOver {
				cut.Do(func() {
					for _, o := range n.g.nodes {
						o.st.Cut()
					}
				})
			}
			return nil
		}
	}, savePoint)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	next := g.others(m)[0]
	m.redis.Do("SET", "a", "1")
	m.cancel()
	// The link is no sign of the promotion: it may come up while next is still a replica.
	m.until("it has the history of "+next.name, func() bool { return m.redis.Info("master_replid2") == v.Register.ReplID })
	next.cancel()
	for _, n := range g.nodes {
		n.stop()
		n.shutDown()
	}
	for _, n := range g.nodes {
		n.cfg.Store = g.store.Client()
		n.redis.Run()
		n.start()
	}
	next, _ = g.awaitMaster(v.Epoch)
	if got := next.redis.Do("EXISTS", "a"); got != "1" {
		t.Errorf("EXISTS a = %s on %s, want 1", got, next.name)
	}
}

// TestPingsAreNoWrites checks that a replica that lacks only pings takes over.
func TestPingsAreNoWrites(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil, "repl-ping-replica-period 1")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.breakReplication(m)
	at := m.redis.Info("master_repl_offset")
	m.until("it has sent a ping", func() bool { return m.redis.Info("master_repl_offset") != at })
	m.shutDown()
	g.awaitMaster(v.Epoch)
}

// TestInfoOvertakesStream checks that the final floor has no pings even if the gate receives
// the last one late.
func TestInfoOvertakesStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lastWrite, lastPing = 100, 114
		arrives := time.Now().Add(lagLimit / 2)
		f := &floorKeeper{env: &env{}}
		f.progress = func(string) (received, written int64) {
			if time.Now().Before(arrives) {
				return lastWrite, lastWrite
			}
			return lastPing, lastWrite
		}
		v := failover.View{Register: failover.Register{State: failover.Running, ReplID: "a"}}
		local := policy.RedisState{Master: true, ShuttingDown: true, GateOpen: true, ReplID: "a", Offset: lastPing}
		f.update(t.Context(), &v, &local, true)
		if f.known.Offset != lastWrite {
			t.Errorf("the floor after update is %d, want %d", f.known.Offset, lastWrite)
		}
	})
}

// TestKilledWhileSaving checks that a master is replaced although its child keeps the
// connections open. The limit for a hang is longer than the test.
func TestKilledWhileSaving(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("processes are watched only on Linux")
	}
	t.Parallel()
	g := newGroup(t, 2, func(c *failover.Conf) { c.HangMs = 3_600_000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Do("CONFIG", "SET", "rdb-key-save-delay", "200000000") // for each key, in microseconds
	m.redis.Do("BGSAVE")
	pid := m.redis.Pid()
	defer syscall.Kill(-pid, syscall.SIGKILL) // the child
	began := time.Now()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	g.awaitMaster(v.Epoch)
	t.Logf("the failover took %v", time.Since(began))
}
