package agent

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestGateIsAttachedFirst checks that a gate that was attached ahead of time but is
// too old is not used. min-replicas-to-write must be set only after another gate is
// attached, so that Redis rejects writes until then.
func TestGateIsAttachedFirst(t *testing.T) {
	t.Parallel()
	const n = 3
	var old atomic.Int64 // connections that were attached ahead of time
	g := newGroupWith(t, n, nil, func(nd *node) {
		nd.cfg.Step = func(act policy.Action) error {
			if r := nd.agent.gate.ready; r != nil && act.Kind == policy.OpenGate {
				<-r.done
				if r.gate != nil {
					old.Store(n)
				}
				nd.until("the prepared gate is too old", func() bool { return time.Since(r.at) > readyFor })
			}
			return nil
		}
	}, "slowlog-log-slower-than 0", "slowlog-max-len 100000")
	m, _ := g.awaitMaster(0)
	attached := int64(0)
	gates := map[string]bool{} // connections of gates, not of replicas
	for _, l := range slowlog(t, m.redis) {
		switch line := l.command; {
		case line == "replconf listening-port 0":
			gates[l.client] = true
		case strings.HasPrefix(line, "psync ") && gates[l.client] && !strings.HasPrefix(line, "psync ? "): // a connection with "?" only creates a backlog
			attached++
		case strings.HasPrefix(line, "config set min-replicas-to-write 3"):
			if want := old.Load() + n; attached < want {
				t.Errorf("%q after %d connections were attached, %d of them too old; want %d", line, attached, old.Load(), want)
			}
			return
		}
	}
	t.Error("min-replicas-to-write was not set")
}

// minReplicas returns the server's min-replicas-to-write.
func minReplicas(t *testing.T, r *redistest.Server) string {
	return setting(t, r, "min-replicas-to-write")
}

// setting returns a setting of the server, or "" after an error.
func setting(t *testing.T, r *redistest.Server, name string) string {
	return parseSettings(r.Pool().Do(t.Context(), replica.Command{"CONFIG", "GET", name})[0].Value)[name]
}

// TestOutsideReplicas checks that the gate grows and shrinks with the replicas outside the
// group, that the agent reports them, and that no write is rejected meanwhile.
func TestOutsideReplicas(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "repl-diskless-sync-delay 0")
	m, _ := g.awaitMaster(0)
	await := func(size, replicas, outside string) {
		t.Helper()
		m.until("the gate has "+size+" connections", func() bool {
			m.redis.Do("INCR", "n")
			v := g.f.View()
			return minReplicas(t, m.redis) == size && m.redis.Info("connected_slaves") == replicas && v.Nodes[0].Stat.Outside == outside
		})
	}
	backup := redistest.Start(t, "replica-announce-ip backup", "replica-announce-port 7")
	backup.Follow(m.redis)
	await("2", "3", "backup:7")

	// A migration tool may announce no port, like the gate.
	tool, err := replica.Open(t.Context(), replica.Target{Addr: m.redis.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer tool.Close()
	if _, err := tool.Attach(t.Context(), m.redis.Info("master_replid"), 0); err != nil {
		t.Fatal(err)
	}
	await("3", "5", "?:0 backup:7")

	tool.Close()
	backup.Kill()
	await("1", "1", "")
}

// TestCopyIsNoReplica checks that the gate ignores a connection that is receiving a copy, as
// that of redis-cli --rdb is.
func TestCopyIsNoReplica(t *testing.T) {
	in := parseInfo("slave0:ip=::1,port=7,state=online,offset=9,lag=0\r\nslave1:ip=h,port=0,state=online,offset=0,lag=0\r\n" +
		"slave2:ip=h,port=0,state=send_bulk,offset=0,lag=0\r\nslave_priority:100\r\n")
	if r := in.replicas(); !slices.Equal(r.addrs, []string{"[::1]:7"}) || r.portless != 1 || !slices.Equal(r.recent, r.addrs) {
		t.Errorf("replicas() = %+v; want [::1]:7, which is recent, and 1 without a port", r)
	}
}

// TestEndedGateRejectsWrites checks that the end of a gate makes Redis reject writes with any
// number of replicas, even while the agent's loop is busy.
func TestEndedGateRejectsWrites(t *testing.T) {
	t.Parallel()
	var busy atomic.Bool
	g := newGroupWith(t, 1, nil, func(n *node) {
		n.cfg.Step = func(policy.Action) error {
			if busy.Load() {
				<-t.Context().Done()
			}
			return nil
		}
	})
	m, _ := g.awaitMaster(0)
	busy.Store(true)
	m.redis.Do("CLIENT", "KILL", "TYPE", "replica")
	m.until("Redis rejects writes", func() bool { return minReplicas(t, m.redis) == strconv.Itoa(rejectAllWrites) })
}

// TestRequireWithoutGate checks that the size of a gate that has closed meanwhile does not
// replace the setting that rejects writes.
func TestRequireWithoutGate(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	k := &gatekeeper{env: testEnv(t, replica.Target{Addr: r.Addr})}
	if err := k.require(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	r.Until("it rejects writes", func() bool { return minReplicas(t, r) == strconv.Itoa(rejectAllWrites) })
}

// TestShutWaits checks that a master steps down only after the request to reject writes.
func TestShutWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &gatekeeper{lastShut: make(chan struct{})}
		var returned atomic.Bool
		go func() {
			k.shut("test")
			returned.Store(true)
		}()
		synctest.Wait()
		if returned.Load() {
			t.Error("shut has returned before Redis rejects writes")
		}
		close(k.lastShut)
	})
}

// slowlogEntry is a command in lower case, and the address of the client that sent it.
type slowlogEntry struct{ command, client string }

// slowlog returns the commands that Redis executed, oldest first.
func slowlog(t *testing.T, s *redistest.Server) (log []slowlogEntry) {
	t.Helper()
	r := s.Pool().Do(t.Context(), replica.Command{"SLOWLOG", "GET", -1})[0]
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	for _, entry := range r.Value.([]any) {
		fields := entry.([]any)
		command := strings.Trim(fmt.Sprint(fields[3]), "[]")
		log = append(log, slowlogEntry{strings.ToLower(command), fields[4].(string)})
	}
	slices.Reverse(log)
	return log
}

// A server that is being promoted can still be disconnected as the old master. If the long delay
// stayed, its replicas would wait an hour for their copies.
func TestDisconnectedWhileMakingBacklog(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t, redistest.Fence) // it creates no backlog, so makeBacklog keeps waiting
	s := testEnv(t, replica.Target{Addr: r.Addr}).redis
	delay := func() int {
		n, err := s.getInt(t.Context(), "repl-diskless-sync-delay")
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	failed := make(chan error, 1)
	go func() { failed <- s.makeBacklog(t.Context()) }()
	for len(failed) == 0 && delay() == 0 {
		time.Sleep(time.Millisecond)
	}
	r.Do("CLIENT", "KILL", "TYPE", "normal")
	if err := <-failed; err == nil {
		t.Error("a fenced server has made a backlog")
	}
	if got := delay(); got != 0 {
		t.Errorf("repl-diskless-sync-delay is %d, want 0", got)
	}
}
