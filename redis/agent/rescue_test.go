package agent

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestFailedCopy checks that a copy that can't be saved leaves no file, that the reason
// stays known, and that the next attempt has to wait.
func TestFailedCopy(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	r.Do("SET", "a", "1")
	e := testEnv(t, replica.Target{Addr: r.Addr})
	c := copySaver{env: e, state: newObservedState(e)}
	v := &failover.View{Group: "g", Conf: failover.DefaultConf(), Register: failover.Register{Node: "m"}}
	slow(&v.Conf)
	if err := c.state.reread(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	for i := range maxCopies {
		if err := os.WriteFile(filepath.Join(e.cfg.Dir, SavedCopyFile("other", int64(i))), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := c.save(t.Context(), v, 5)
	if err == nil || !strings.Contains(err.Error(), "it has 1 keys that m may lack") || !strings.Contains(err.Error(), "move or delete them") {
		t.Error(err)
	}
	if again := c.save(t.Context(), v, 5); again == nil || again.Error() != c.why || time.Until(c.next) <= 0 {
		t.Errorf("the next attempt: %v", again)
	}
	if _, err := os.Stat(filepath.Join(e.cfg.Dir, SavedCopyFile("g", 5))); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file remains: %v", err)
	}
}

// crashWithLog returns a group whose master has crashed with an append-only file, that
// server, and the new master. One hash field has a TTL, if the server supports that.
func crashWithLog(t *testing.T) (g *group, old, next *node) {
	t.Helper()
	g = newGroup(t, 2, nil, "appendonly yes", "appendfsync always")
	old, v := g.awaitMaster(0)
	old.redis.Do("HSET", "cart", "item", 1)
	_, _ = old.redis.Try("HEXPIRE", "cart", 3600, "FIELDS", 1, "item")
	g.awaitReady(old)
	old.redis.Kill()
	next, _ = g.awaitMaster(v.Epoch)
	return g, old, next
}

func TestCrashedMasterRejoins(t *testing.T) {
	t.Parallel()
	g, old, next := crashWithLog(t)
	old.redis.Run()
	g.awaitReplicas(next)
	if files, _ := filepath.Glob(filepath.Join(old.cfg.Dir, "kept-*.rdb")); len(files) != 1 {
		t.Errorf("saved %q, want one copy", files)
	}
}

func TestOperatorSkipsTheCopy(t *testing.T) {
	t.Parallel()
	g, old, next := crashWithLog(t)
	old.redis.Append("rename-command PSYNC \"\"")
	old.redis.Run()
	var advice []string
	command := regexp.MustCompile(`run 'redis-cli (.*)'`)
	g.await("the note names a command", func(v failover.View) bool {
		n, _ := v.Node(old.name)
		advice = command.FindStringSubmatch(n.Stat.Note)
		return advice != nil
	})
	if out, err := exec.Command("redis-cli", strings.Fields(advice[1])...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", advice[0], err, out)
	}
	g.awaitReady(next)
}

// TestStuckCopy lets a copy take half an hour. The agent must report it, and still stop.
func TestStuckCopy(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	_, old, _ := crashWithLog(t)
	old.redis.Append("rdb-key-save-delay 2000000000")
	old.redis.Run()
	old.awaitNote("it is saving data")

	old.cancel()
	old.cancel = nil
	select {
	case err := <-old.ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(interruptAfter + testTimeout):
		t.Fatal("the agent does not stop")
	}
	if got := old.redis.Do("HGET", "cart", "item"); got != "1" {
		t.Errorf("the unsaved field is %q", got)
	}
}

// replay applies a saved file as the manual says.
func (n *node) replay(file string) {
	n.g.t.Helper()
	cmd := exec.Command("sh", "-c", `redis-cli -u "redis://$0" --pipe <"$1"`, n.redis.Addr, file)
	if out, err := cmd.CombinedOutput(); err != nil {
		n.g.t.Fatalf("replay %s: %v: %s", file, err, out)
	}
}

// Keys and fields that expire on an old master are no lost writes, and their replay deletes
// nothing. The deletions have the form that this version of the server gives them.
func TestExpirationsAreNoLostWrites(t *testing.T) {
	t.Parallel()
	for name, writes := range map[string]int64{"idle": 0, "in use": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := redistest.Start(t)
			e := testEnv(t, replica.Target{Addr: old.Addr})
			if err := e.redis.makeBacklog(t.Context()); err != nil {
				t.Fatal(err)
			}
			fill := func(s *redistest.Server) {
				s.Do("SET", "session", 1)
				s.Do("HSET", "single", "token", 1)
				s.Do("HSET", "shared", "token", 1, "other", 1)
			}
			fill(old)
			// Nothing expires while writes are paused.
			commands := []replica.Command{{"MULTI"}, {"PEXPIRE", "session", 50}}
			_, noFieldTTL := old.Try("HTTL", "single", "FIELDS", 1, "token")
			if noFieldTTL == nil {
				for _, key := range []string{"single", "shared"} {
					commands = append(commands, replica.Command{"HPEXPIRE", key, 50, "FIELDS", 1, "token"})
				}
			}
			commands = append(commands, replica.Command{"CLIENT", "PAUSE", testTimeout.Milliseconds(), "WRITE"}, replica.Command{"EXEC"})
			for _, r := range old.Pool().DoOnce(t.Context(), commands...) {
				if r.Err != nil {
					t.Fatal(r.Err)
				}
			}
			rs := parseInfo(old.Do("INFO")).redisState()
			old.Do("CLIENT", "UNPAUSE")
			old.Until("all have expired", func() bool {
				return old.Info("expired_keys") != "0" && (noFieldTTL != nil || old.Do("DBSIZE")+old.Do("HLEN", "shared") == "11")
			})
			if writes > 0 {
				old.Do("HSET", "shared", "other", "token")
				old.Do("SADD", "ended", "session")
			}

			r := rescuer{env: e, state: &observedState{local: rs}}
			lost, deleted, err := r.saveTail(t.Context(), &failover.View{Group: "g"}, &failover.Hist{ReplID: rs.ReplID, Offset: rs.Offset})
			if err != nil || lost.Commands != writes || deleted.Commands == 0 {
				t.Fatalf("lost %+v, deleted %+v, %v", lost, deleted, err)
			}
			if writes == 0 {
				return
			}
			next := &node{g: &group{t: t}, redis: redistest.Start(t)}
			fill(next.redis)
			next.replay(lost.File)
			if got := next.redis.Do("EXISTS", "session", "single", "ended") + next.redis.Do("HMGET", "shared", "token", "other"); got != "3[1 token]" {
				t.Errorf("after the replay: %s", got)
			}
		})
	}
}
