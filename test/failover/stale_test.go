package failover

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/redis/policy"
)

// staleS is max_lag_s in the faults of this file.
const staleS = 3

// TestOldData injects faults that leave servers or doozer with old data. As after all
// faults, judge checks that no write older than max_lag_s is lost, unless an operator
// has decided so.
func TestOldData(t *testing.T) {
	need.Tier(t, need.Long)
	for _, f := range staleFaults() {
		t.Run(f.name, func(t *testing.T) {
			f.mayStay = true
			if f.conf == nil {
				f.conf = func(conf *failover.Conf) { conf.MaxLagS = staleS }
			}
			o := start(t, f).run(f, 0)
			judge(t, f, o)
			if o.lost+o.stuckLost > 0 && !o.decided && o.failovers <= 1 {
				t.Errorf("writes are lost although a server had them: %v", o)
			}
		})
	}
}

func staleFaults() []fault {
	var backup string
	takeBackup := func(t *trial) { backup = t.store.backup() }
	crash := func(t *trial) {
		t.breakReplication()
		t.awaitOldWrites()
		t.old.redis.Kill()
		t.awaitVerdict()
		t.old.redis.Run()
	}
	return []fault{
		{name: "broken-crash", before: (*trial).appendOnly, harm: crash, heal: (*trial).mendReplication},
		{
			name: "lowered-limit", before: (*trial).appendOnly, heal: (*trial).mendReplication,
			conf: func(conf *failover.Conf) { conf.MaxLagS = 3600 },
			harm: func(t *trial) {
				t.set(func(conf *failover.Conf) { conf.MaxLagS, conf.TTLms = staleS, 5000 })
				crash(t)
			},
		},
		{
			name: "broken-reboot", before: (*trial).appendOnly, heal: (*trial).mendReplication,
			harm: func(t *trial) {
				t.breakReplication()
				t.awaitOldWrites()
				t.old.signalSidecar(syscall.SIGTERM)
				t.until("the agent has exited", func() bool { return t.old.sidecar.Load().Pid() <= 0 })
				t.old.redis.Signal(syscall.SIGTERM)
				<-t.old.redis.Ended()
				t.awaitVerdict()
				t.startAll()
			},
		},
		{
			name: "broken-without-store", heal: (*trial).mendReplication,
			before: func(t *trial) { t.appendOnly(); t.awaitNoWarnings() },
			harm: func(t *trial) {
				t.store.kill()
				t.breakReplication()
				t.awaitOldWrites()
				t.old.killSidecar()
				t.old.redis.Kill()
				t.store.start()
				t.awaitVerdict()
				t.startAll()
			},
		},
		{
			name: "kill-all-old-files", before: func(t *trial) { t.others[0].redis.Append("save 3600 1000000000") },
			harm: func(t *trial) {
				t.others[0].redis.Save()
				t.awaitOldWrites()
				for _, h := range append(t.others, t.old) {
					h.redis.Kill()
				}
				t.startAll()
				t.decide(t.others[0])
			},
		},
		{
			name: "restore-old-master", before: takeBackup,
			harm: func(t *trial) {
				t.old.killSidecar()
				t.until("another server is the master", func() bool { return t.master() != "" && t.master() != t.old.name })
				t.awaitOldWrites()
				m := t.host(t.master())
				t.store.restore(backup, t.old.startSidecar)
				t.decide(m)
			},
		},
		{
			name: "restore-emergency", before: takeBackup,
			harm: func(t *trial) {
				t.mustSwitch()
				t.awaitOldWrites()
				m := t.host(t.master())
				t.store.restore(backup, func() {
					m.killSidecar()
					m.redis.Do("CONFIG", "SET", "min-replicas-to-write", "0")
				})
				if !t.awaitVerdict() {
					t.t.Errorf("%s is a second master", t.master())
				}
				m.startSidecar()
			},
		},
		{
			// These are the steps in docs/redis-operations.md.
			name: "by-hand",
			harm: func(t *trial) {
				t.store.kill()
				t.old.killSidecar()
				t.old.redis.Kill()
				m, other := t.others[0], t.others[1]
				if other.redis.Offset() > m.redis.Offset() {
					m, other = other, m
				}
				m.redis.Do("REPLICAOF", "NO", "ONE")
				m.redis.Do("CONFIG", "SET", "min-replicas-to-write", "0")
				other.redis.ReplicaOf(m.front)
				t.decided = true
				writes := 0
				for began := time.Now(); time.Since(began) < outage; writes++ {
					m.redis.Do("SADD", "by-hand", writes) // Do may repeat a command
					t.pace.wait(t.t.Context(), slowEvery)
				}
				t.store.start()
				t.until("the agents confirm the master", func() bool { return t.master() == m.name })
				t.startAll()
				t.awaitRecovery()
				if got := t.old.redis.Do("SCARD", "by-hand"); got != fmt.Sprint(writes) {
					t.t.Errorf("%s of %d writes remain", got, writes)
				}
			},
		},
	}
}

func (t *trial) until(what string, ok func() bool) {
	t.t.Helper()
	testbed.Eventually(t.t, outcomeLimit, what, func() (bool, string) {
		return ok(), fmt.Sprintf("%+v", t.system.(*agents).follow.View())
	})
}

// set changes the settings of the group.
func (t *trial) set(change func(*failover.Conf)) {
	t.t.Helper()
	if _, err := failover.SetConf(t.t.Context(), t.system.(*agents).store, groupName, func(c *failover.Conf) error { change(c); return nil }); err != nil {
		t.t.Fatal(err)
	}
}

// appendOnly gives the master an append-only file.
func (t *trial) appendOnly() {
	t.old.redis.Do("CONFIG", "SET", "appendonly", "yes")
	t.old.redis.Append("appendonly yes")
	t.old.redis.AwaitFile()
}

// breakReplication gives the replicas a wrong password for their master.
func (t *trial) breakReplication() {
	for _, h := range t.others {
		h.redis.Do("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
		h.redis.Do("CLIENT", "KILL", "TYPE", "master")
	}
}

func (t *trial) mendReplication() {
	for _, h := range t.others {
		h.redis.Do("CONFIG", "SET", "masteruser", "", "masterauth", "")
	}
}

// awaitOldWrites waits until there have been writes for twice staleS, and sets t.epoch.
func (t *trial) awaitOldWrites() {
	t.awaitWrites(time.Now(), some)
	t.awaitWrites(time.Now().Add(2*staleS*time.Second), some)
	t.epoch = t.system.(*agents).follow.View().Epoch
}

// awaitVerdict waits until an election after t.epoch has a master, or its agents ask for an
// operator. It reports whether they do.
func (t *trial) awaitVerdict() (asked bool) {
	t.t.Helper()
	t.until("there is a verdict", func() bool {
		v := t.system.(*agents).follow.View()
		asked = v.Register.State == failover.Electing && slices.ContainsFunc(v.Nodes, func(n failover.NodeView) bool {
			return n.Stat.Epoch == v.Epoch && strings.Contains(n.Stat.Note, "--accept-loss")
		})
		return asked || v.Register.State == failover.Running && v.Register.Election > t.epoch
	})
	return asked
}

// decide promotes h as an operator, if all nodes have bid and there is no winner.
func (t *trial) decide(h *host) {
	t.t.Helper()
	s := t.system.(*agents)
	if !t.awaitVerdict() {
		return
	}
	var v failover.View
	t.until("all nodes have bid", func() bool {
		v = s.follow.View()
		return v.Register.State != failover.Electing || len(v.Bids) == hosts && v.Alive() == hosts
	})
	if v.Register.State != failover.Electing || policy.Elect(&v, time.Hour, time.Hour).Winner != nil {
		return
	}
	t.decided = true
	if _, err := failover.Ask(t.t.Context(), s.store, s.follow, failover.Cmd{Verb: failover.VerbPromote, To: h.name, AcceptLoss: true}); err != nil {
		t.t.Fatal(err)
	}
}

// countOldMissing returns how many lost writes were more than limit older than the last write
// of their master. writes are all writes, in the order in which they completed.
func countOldMissing(writes, lost []write, limit time.Duration) (n int) {
	var next write // the last write before another server took over
	end := map[int64]time.Time{}
	for _, w := range slices.Backward(writes) {
		if w.server != "" && w.server != next.server {
			next = w
		}
		end[w.id] = next.sent
	}
	for _, w := range lost {
		if end[w.id].Sub(w.done) > limit {
			n++
		}
	}
	return n
}

// backup writes a backup of the store, and returns its file.
func (s *store) backup() string {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "backup")
	s.must(programs.Doozer(s.t), "-a", s.URI(), "backup", file)
	return file
}

// restore destroys the store, calls meanwhile, and restores a backup.
func (s *store) restore(file string, meanwhile func()) {
	s.t.Helper()
	s.kill()
	meanwhile()
	first := s.Nodes()[0]
	first.Wipe()
	s.must(programs.Doozerd(s.t), "restore", "--from", file, "--name", first.Name, "--data-dir", first.DataDir())
	first.Restart()
	for _, node := range s.Others(first) {
		node.JoinAgain(first)
		node.Restart()
	}
}

func (s *store) must(program string, args ...string) {
	s.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", args, err, out)
	}
}
