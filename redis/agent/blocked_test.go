package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestEndlessScript checks that the agent stops a script or function that blocks
// Redis.
func TestEndlessScript(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(c *failover.Conf) { c.HangMs = 2000 }, "busy-reply-threshold 100")
	m, v := g.awaitMaster(0)
	m.redis.Do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function{function_name='f', callback=function() while true do end end, flags={'no-writes'}}")
	for _, call := range [][]any{{"EVAL", "while true do end", 0}, {"FCALL", "f", 0}} {
		if _, err := m.redis.Try(call...); err == nil || !strings.Contains(err.Error(), "killed by user") {
			t.Errorf("%v: %v", call, err)
		}
		if _, v2 := g.awaitMaster(0); v2.Epoch != v.Epoch {
			t.Errorf("%+v", v2.Register)
		}
	}
}

// TestEndlessWritingScript checks that a master is replaced if it is blocked by a
// script that can't be stopped, because it has written data.
func TestEndlessWritingScript(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.HangMs = 3000 }, "busy-reply-threshold 100")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	if _, err := m.redis.Try("EVAL", "redis.call('SET', 'a', '1') while true do end", 0); err == nil {
		t.Error("the script ended")
	}
	<-m.redis.Ended()
	if next, _ := g.awaitMaster(v.Epoch); next == m {
		t.Error("the blocked master was elected")
	}
}

// TestMasterCantSave checks that a master that rejects writes because it can't save
// its data hands over and continues as a replica. Without a successor, it reports
// the reason.
func TestMasterCantSave(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 2} {
		g := newGroup(t, nodes, nil, "save 3600 1000000")
		m, v := g.awaitMaster(0)
		if nodes > 1 {
			g.awaitReady(m)
		}
		file := filepath.Join(m.redis.Dir, "dump.rdb")
		os.Remove(file)
		if err := os.MkdirAll(filepath.Join(file, "x"), 0o755); err != nil {
			t.Fatal(err)
		}
		m.redis.Do("BGSAVE")
		if nodes > 1 {
			next, _ := g.awaitMaster(v.Epoch)
			if next == m {
				t.Error("the master was not replaced")
			}
			next.redis.Do("SET", "a", "1")
			m.until("it is a replica and has the next write", func() bool {
				v, err := m.redis.Try("GET", "a")
				return err == nil && v == "1"
			})
			continue
		}
		g.await("it is reported", func(v failover.View) bool {
			ok, why := v.Serving()
			return !ok && strings.Contains(why, "MISCONF")
		})
		if err := os.RemoveAll(file); err != nil {
			t.Fatal(err)
		}
		m.redis.Do("SAVE")
		g.awaitMaster(0)
	}
}

// TestFinalSaveIsNotInterrupted checks that the agent does not kill a master that
// is saving its data before it exits, although it does not respond for longer than
// hang_ms and another node could take over.
func TestFinalSaveIsNotInterrupted(t *testing.T) {
	t.Parallel()
	const keys = 50
	g := newGroup(t, 2, func(c *failover.Conf) { c.HangMs = 1500 }, "save 3600 1000000")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	// Each key takes 100 ms and fills the buffer of the file.
	m.redis.Do("EVAL", "for i = 1, ARGV[1] do redis.call('SET', i, ARGV[2]) end return 1", 0, keys, strings.Repeat("x", 5000))
	m.redis.Do("CONFIG", "SET", "rdbcompression", "no", "rdb-key-save-delay", "100000")
	m.redis.Try("SHUTDOWN", "NOW") // the connection closes at the end
	<-m.redis.Ended()
	if st, err := os.Stat(filepath.Join(m.redis.Dir, "dump.rdb")); err != nil || st.Size() < keys*5000 {
		t.Errorf("the file was not completed: %v", err)
	}
	if next, _ := g.awaitMaster(v.Epoch); next == m {
		t.Error("the stopped master was elected")
	}
}

// TestConnectionsUsedUp checks that a new master accepts writes although its
// clients have used up maxclients.
func TestConnectionsUsedUp(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	for _, o := range g.others(m) {
		// The test, the probe and the loop have a connection each.
		want := 3 + 2*len(g.nodes) + 1
		o.until("its agent has connections in reserve", func() bool {
			n, err := strconv.Atoi(o.redis.Info("connected_clients"))
			return err == nil && n >= want
		})
		// No connection can be added. The agent can replace those that it closes, as
		// it does if attaching a gate takes too long.
		o.redis.Do("CONFIG", "SET", "maxclients", o.redis.Info("connected_clients"))
	}
	m.redis.Kill()
	g.awaitMaster(v.Epoch)
}
