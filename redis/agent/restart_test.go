package agent

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/policy"
)

// savePoint gives a server RDB files, which it does not save by itself during a test.
const savePoint = "save 3600 1000000"

// setIn sets keys in a database.
func setIn(n *node, db int, keys ...string) {
	n.g.t.Helper()
	for _, key := range keys {
		n.redis.Do("EVAL", "redis.call('SELECT', ARGV[1]) return redis.call('SET', KEYS[1], '1')", 1, key, db)
	}
}

// keysIn waits until the server has loaded its data and returns the number of keys
// in a database.
func keysIn(n *node, db int) (keys string) {
	n.g.t.Helper()
	n.until("it returns its number of keys", func() bool {
		var err error
		keys, err = n.redis.Try("EVAL", "redis.call('SELECT', ARGV[1]) return redis.call('DBSIZE')", 0, db)
		return err == nil
	})
	return keys
}

// awaitFile waits until the append-only file is up to date. After a full copy it is
// outdated until Redis has rewritten it.
func (n *node) awaitFile() {
	n.g.t.Helper()
	n.until("its file is complete", func() bool {
		return n.redis.Info("aof_rewrite_in_progress")+n.redis.Info("aof_rewrite_scheduled") == "00"
	})
}

// awaitRecord waits until the agent knows the append-only file, if there is one. Until
// then, only an operator can vouch for that file after a restart.
func (n *node) awaitRecord() {
	n.g.t.Helper()
	n.until("its agent knows the append-only file", func() bool {
		return n.redis.Info("aof_enabled") != "1" || n.record().ReplID != ""
	})
}

// killAll kills all servers. The master m is the last, so that no replica takes over
// in between.
func (g *group) killAll(m *node) {
	m.awaitRecord()
	for _, o := range g.others(m) {
		o.redis.Kill()
	}
	m.redis.Kill()
}

// TestRestartOfAll kills all servers. The old master has the
// newest data and returns last. The group must wait for it and make it the master
// again, and the data of the others must be saved.
func TestRestartOfAll(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		lines []string
		db    int
		saves bool // the replicas save older data to disk than the master
		log   bool // only the master has an append-only file
	}{
		{"with AOF", []string{"appendonly yes", "appendfsync always"}, 0, false, false},
		{"with saved files", []string{savePoint}, 0, true, false},
		{"in database 20", []string{"databases 64", savePoint}, 20, true, false},
		{"old copies beside an AOF", []string{savePoint}, 0, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 3, nil, tt.lines...)
			m, v := g.awaitMaster(0)
			g.awaitReady(m)
			setIn(m, tt.db, "a", "b")
			for _, o := range g.others(m) {
				o.until("the writes have arrived", func() bool { return keysIn(o, tt.db) == keysIn(m, tt.db) })
				if tt.saves {
					o.redis.Save()
				}
			}
			if tt.log {
				m.redis.Do("CONFIG", "SET", "appendfsync", "always", "appendonly", "yes")
				m.awaitFile()
				m.redis.Append("appendonly yes")
				m.until("its agent knows the file", func() bool { return m.record().ReplID != "" })
			}
			setIn(m, tt.db, "c", "d", "e")
			for _, n := range g.nodes {
				n.awaitFile()
			}
			want := keysIn(m, tt.db)
			if tt.saves && !tt.log {
				m.redis.Save()
			}
			g.killAll(m)
			for _, o := range g.others(m) {
				// An agent that has not seen the election yet would save one more copy.
				g.await(o.name+" has seen the election", func(now failover.View) bool {
					n, _ := now.Node(o.name)
					return n.Stat.Epoch > v.Epoch
				})
				o.redis.Run()
			}
			g.await("the group waits for the last master", func(v failover.View) bool {
				n, _ := v.Node(g.others(m)[0].name)
				return strings.Contains(n.Stat.Note, "waiting for the data of "+m.name)
			})
			m.redis.Run()
			next, _ := g.awaitMaster(v.Epoch)
			if got := keysIn(next, tt.db); got != want {
				t.Errorf("%s is the master with %s keys, want %s of %s", next.name, got, want, m.name)
			}
			g.awaitReplicas(next)
			for _, o := range g.others(next) {
				kept, err := filepath.Glob(filepath.Join(o.cfg.Dir, "kept-g-*.rdb"))
				if err != nil || !tt.saves && len(kept) != 1 {
					t.Errorf("%s kept %v %v", o.name, kept, err)
				}
				if got := keysIn(o, tt.db); got != want {
					t.Errorf("%s has %s keys, want %s", o.name, got, want)
				}
			}
		})
	}
}

// TestRestartAfterCopy kills all servers just after a replica
// received a full copy and became the master. It has not yet written that copy to
// its append-only file, so it restarts with older data. Another server's file has
// all data.
func TestRestartAfterCopy(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil, "appendonly yes", "appendfsync always")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	next, third := g.others(m)[0], g.others(m)[1]
	setIn(m, 0, "a")
	next.until("the write has arrived", func() bool { return keysIn(next, 0) == keysIn(m, 0) })
	next.awaitFile()
	next.redis.Kill()
	// Otherwise awaitReady could accept a report from before the kill.
	for _, n := range g.nodes {
		n.until("it sees that "+next.name+" is down", func() bool {
			view := n.agent.f.View()
			killed, ok := view.Node(next.name)
			return ok && killed.Stat.Link != "up"
		})
	}
	setIn(m, 0, "b", "c", "d", "e", "f")
	next.redis.Append("rdb-key-save-delay 1000000") // for each key, in microseconds
	next.redis.Run()
	g.awaitReady(m)
	if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch, To: next.name}); err != nil {
		t.Fatal(err)
	}
	next, v = g.awaitMaster(v.Epoch)
	g.awaitReplicas(next)
	setIn(next, 0, "g")
	third.until("the write has arrived", func() bool { return keysIn(third, 0) == keysIn(next, 0) })
	third.awaitFile()
	want := keysIn(third, 0)
	third.until("its agent knows the new master", func() bool {
		return third.record().ReplID == v.Register.ReplID
	})
	next.redis.Append("rdb-key-save-delay 0")
	for _, n := range g.others(next) {
		n.redis.Kill()
	}
	next.redis.Kill() // last, so that no replica takes over in between
	for _, n := range g.nodes {
		n.redis.Run()
	}
	after, _ := g.awaitMaster(v.Epoch)
	if got := keysIn(after, 0); got != want {
		t.Errorf("%s is the master with %s keys, %s had %s", after.name, got, third.name, want)
	}
}

// TestCopyIsRecordedBeforeWrites promotes a replica so soon after a full copy that its
// agent has not recorded the copy. If it accepted writes first, its old append-only file
// would win after a power cut.
func TestCopyIsRecordedBeforeWrites(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil, "appendonly yes")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	next := g.others(m)[0]
	next.awaitFile()
	next.awaitRecord()
	next.stop()
	next.redis.Kill()
	next.redis.Append("rdb-key-save-delay 60000000") // the new file is never complete
	next.redis.Append("repl-diskless-load swapdb")   // otherwise Valkey makes the copy its new file
	next.redis.Run()

	held, resume := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(held)
		<-resume
	})
	next.cfg.Step = func(act policy.Action) error {
		if act.Kind == policy.Replicate {
			hold()
		} else if file := next.record(); act.Kind == policy.OpenGate && !file.FileIsOutdated {
			t.Errorf("the gate opens, but the append-only file counts as current: %+v", file)
		}
		return nil
	}
	next.start()
	<-held
	host, port, _ := net.SplitHostPort(m.agent.cfg.Announce)
	next.redis.Do("REPLICAOF", host, port)
	g.awaitReplicas(m)
	m.redis.Kill()
	g.await("an election", func(v failover.View) bool { return v.Register.State == failover.Electing })
	close(resume)
	g.awaitMaster(v.Epoch)
}

// TestRestartOrders restarts the hosts in a random order after a kill. The new
// master must have at least as many keys as any server read from disk.
// DOOZER_FAILOVER_ORDERS=all tests every order.
func TestRestartOrders(t *testing.T) {
	t.Parallel()
	orders := [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}
	if os.Getenv("DOOZER_FAILOVER_ORDERS") != "all" {
		seed := need.Seed() % uint64(len(orders))
		t.Logf("order %d", seed)
		orders = orders[seed : seed+1]
	}
	for name, lines := range map[string][]string{
		"AOF": {"databases 64", "appendonly yes", "appendfsync always"}, "RDB": {"databases 64", savePoint},
	} {
		for _, order := range orders {
			for _, db := range []int{0, 20} {
				t.Run(fmt.Sprint(name, order, "db", db), func(t *testing.T) {
					t.Parallel()
					restartIn(t, order, db, name == "RDB", lines)
				})
			}
		}
	}
}

func restartIn(t *testing.T, order []int, db int, saves bool, lines []string) {
	// On a busy machine, the files can be older than the default limit.
	g := newGroup(t, 3, func(c *failover.Conf) { c.MaxLagS = 0 }, lines...)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	for i, n := range g.nodes {
		setIn(m, db, fmt.Sprint("a", i), fmt.Sprint("b", i))
		n.until("the writes have arrived", func() bool { return keysIn(n, db) == keysIn(m, db) })
		if saves {
			n.redis.Save() // each server saves fewer keys than the next one
		}
	}
	g.killAll(m)
	most := 0
	for _, i := range order {
		g.nodes[i].redis.Run()
		n, err := strconv.Atoi(keysIn(g.nodes[i], db))
		if err != nil {
			t.Fatal(err)
		}
		most = max(most, n)
	}
	next, _ := g.awaitMaster(v.Epoch)
	if got, _ := strconv.Atoi(keysIn(next, db)); got < most {
		t.Errorf("%s is the master with %d keys, a server had %d", next.name, got, most)
	}
	t.Logf("%s is the master after %s, %s keys, the most was %d", next.name, m.name, keysIn(next, db), most)
}
