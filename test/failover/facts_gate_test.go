package failover

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// attach connects to r as a replica that has all of its history, so that r sends no
// copy. REPLCONF is not needed for that.
func attach(t *testing.T, r *server) *conn {
	t.Helper()
	i := r.Section("replication")
	at, err := strconv.ParseInt(i["master_repl_offset"], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	c := r.Conn()
	words, err := c.Psync(i["master_replid"], at+1)
	if err != nil || words[0] != "CONTINUE" {
		t.Fatalf("PSYNC to %s: %v %v; it reports %v", r.Name, words, err, i)
	}
	return c
}

// ack shows the server that the connections are alive, without acknowledging any
// data.
func ack(t *testing.T, cs ...*conn) {
	t.Helper()
	for _, c := range cs {
		if err := c.Send("REPLCONF", "ACK", "0"); err != nil {
			t.Fatalf("REPLCONF ACK: %v", err)
		}
	}
}

// backlog makes a master that never had a replica create a backlog. When a replica
// requests a full copy, Redis creates the backlog at once, but forks only after
// repl-diskless-sync-delay. By then the connection is closed.
func backlog(t *testing.T, r *server) {
	t.Helper()
	r.Do("CONFIG", "SET", "repl-diskless-sync", "yes", "repl-diskless-sync-delay", "3600")
	c := r.Conn()
	if s, err := c.Do("REPLCONF", "capa", "eof", "capa", "psync2"); s != "OK" {
		t.Fatalf("REPLCONF capa: %s %v", s, err)
	}
	c.Send("PSYNC", "?", "-1")
	testbed.Eventually(t, testbed.RecoverLimit, "there is a backlog", func() (bool, string) {
		s := r.Section("replication")["repl_backlog_active"]
		return s == "1", s
	})
	c.Close()
	testbed.Eventually(t, testbed.RecoverLimit, "the replica is gone", func() (bool, string) {
		s := r.Section("replication")["connected_slaves"]
		return s == "0", s
	})
	r.Do("CONFIG", "SET", "repl-diskless-sync-delay", "0")
}

// TestFactNoBacklog: A master that never had a replica has no backlog. Its offset
// stays 0, and any PSYNC makes it fork for a full resync. Changing its role with
// REPLICAOF does not create a backlog.
func TestFactNoBacklog(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a := servers(t, []string{"a"}, redistest.Fence)[0]
	a.Master()
	a.Freeze()
	a.Master()
	set(t, a, "k", 10)
	i := a.Section("replication")
	if i["repl_backlog_active"] != "0" || i["master_repl_offset"] != "0" {
		t.Errorf("a master that never had replicas: %v", i)
	}
	c := a.Conn()
	words, err := c.Psync(i["master_replid"], 1)
	if err != nil || words[0] != "FULLRESYNC" {
		t.Fatalf("PSYNC without a backlog: %v %v", words, err)
	}
	if now := a.Section("replication"); now["master_replid"] == i["master_replid"] || now["repl_backlog_active"] != "1" {
		t.Errorf("a new backlog should start a new history: %v, before %v", now, i)
	}
}

// TestFactBacklogWithoutFork: An agent can create a backlog on a master that never
// had a replica, and attach to it, without a fork.
func TestFactBacklogWithoutFork(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	b := servers(t, []string{"b"}, redistest.Fence)[0]
	b.Master()
	set(t, b, "k", 10)
	backlog(t, b)
	set(t, b, "l", 10)
	attach(t, b)
	set(t, b, "m", 10)
	if forks := b.Number("stats", "total_forks"); forks != 0 {
		t.Errorf("%d forks, want none", forks)
	}
	t.Logf("sync_full %d, sync_partial_ok %d: attempts count too", b.Number("stats", "sync_full"), b.Number("stats", "sync_partial_ok"))
}

// TestFactFullAttach: PSYNC ? -1 forks. With rdb-filter-only "" the copy is empty,
// but Redis still forks.
func TestFactFullAttach(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a := servers(t, []string{"a"}, redistest.Fence)[0]
	a.Master()
	set(t, a, "k", 1000)
	c := a.Conn()
	if full, err := c.Attach(t.Context(), "", 0); err != nil || !full { // this sends rdb-filter-only "" and PSYNC ? -1
		t.Fatalf("a full copy: %v, %v", full, err)
	}
	ack(t, c) // Redis counts the replica from here on
	testbed.Eventually(t, testbed.RecoverLimit, "the replica is online", func() (bool, string) {
		s := a.Section("replication")["slave0"]
		return s != "", s
	})
	t.Logf("INFO: %s; forks %d, the last took %d us; DBSIZE %s", a.Section("replication")["slave0"],
		a.Number("stats", "total_forks"), a.Number("stats", "latest_fork_usec"), a.Do("DBSIZE"))
	if full, forks := a.Number("stats", "sync_full"), a.Number("stats", "total_forks"); full != 1 || forks != 1 {
		t.Errorf("%d full resyncs and %d forks, want 1 and 1", full, forks)
	}
}

// writable reports whether r accepts a write.
func writable(t *testing.T, c *conn) bool {
	t.Helper()
	_, err := c.Do("SET", "probe", "1")
	switch {
	case err == nil:
		return true
	case refused(err, "NOREPLICAS"), refused(err, "READONLY"):
		return false
	}
	t.Fatalf("SET: %v", err)
	return false
}

// open acknowledges on all of p until a write is accepted, and returns how long
// that took.
func open(t *testing.T, c *conn, p ...*conn) time.Duration {
	t.Helper()
	began := time.Now()
	testbed.Eventually(t, testbed.RecoverLimit, "the gate is open", func() (bool, string) {
		if writable(t, c) {
			return true, ""
		}
		ack(t, p...)
		return false, "writes are rejected"
	})
	return time.Since(began)
}

// untilRefused returns how long writes are still accepted after began.
func untilRefused(t *testing.T, c *conn, began time.Time) time.Duration {
	t.Helper()
	var last time.Duration
	for writable(t, c) {
		last = time.Since(began)
		if last > testbed.RecoverLimit {
			t.Fatal("writes are never rejected")
		}
		time.Sleep(5 * time.Millisecond)
	}
	return last
}

// TestFactGate: Simulated replicas count for min-replicas-to-write as soon as they
// are attached. When their acknowledgements stop, Redis rejects writes after
// max-lag to max-lag + 2 s. When their connections close, it rejects them at once.
func TestFactGate(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, _, _ := trio(t, "min-replicas-max-lag 1")
	probe := a.Conn()
	a.Do("CONFIG", "SET", "min-replicas-to-write", "3")
	if writable(t, probe) {
		t.Error("writes are accepted with 2 replicas of 3")
	}
	p := []*conn{attach(t, a), attach(t, a), attach(t, a)}
	open(t, probe, p...)
	// Start between two ticks of Redis's clock, to cover several phases.
	var all []time.Duration
	for i := range testbed.Scale(2, 12) {
		for phase := time.Duration(i) * 170 * time.Millisecond; phase > 0; phase -= 50 * time.Millisecond {
			ack(t, p...)
			time.Sleep(min(phase, 50*time.Millisecond))
		}
		ack(t, p...)
		took := untilRefused(t, probe, time.Now())
		all = append(all, took.Round(time.Millisecond))
		if took > testbed.RecoverLimit {
			t.Errorf("writes are accepted %v after the last acknowledgement", took)
		}
		ack(t, p...)
		// Redis counts its replicas when the setting changes, and otherwise only
		// once a second.
		a.Do("CONFIG", "SET", "min-replicas-to-write", "4")
		a.Do("CONFIG", "SET", "min-replicas-to-write", "3")
		t.Logf("from acknowledgements to the first accepted write: %v", open(t, probe, p...))
	}
	t.Logf("from the last acknowledgement to the first rejected write: %v", all)
	a.Do("CONFIG", "SET", "min-replicas-to-write", "4") // both replicas and two simulated ones suffice
	ack(t, p...)
	p[0].Close()
	p[1].Close()
	began := time.Now()
	t.Logf("from closing the connections to the first rejected write: %v", untilRefused(t, probe, began))
}

// TestFactRealReplicasHoldTheGate: Real replicas count too. So a gate that needs no
// more connections than there are real replicas never closes.
func TestFactRealReplicasHoldTheGate(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, _, _ := trio(t, "min-replicas-max-lag 1")
	a.Do("CONFIG", "SET", "min-replicas-to-write", "1")
	p := attach(t, a)
	probe := a.Conn()
	p.Close()
	time.Sleep(4 * time.Second) // a gate without replicas closes within 3 s
	open(t, probe)
}

// TestFactWait: WAIT counts replicas by the offset that they acknowledge. Replicas
// that acknowledge 0 don't count, except if WAIT runs on a connection that has not
// written anything.
func TestFactWait(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, c := trio(t)
	p := attach(t, a)
	ack(t, p)
	w := a.Conn()
	if s, _ := w.Do("WAIT", "3", "50"); s != "3" {
		t.Errorf("WAIT on a connection without writes counts %s, want 3", s)
	}
	w.Do("SET", "x", "1")
	if s, err := w.Do("WAIT", "2", "30000"); s != "2" {
		t.Errorf("WAIT 2 with two replicas: %s %v", s, err)
	}
	ack(t, p)
	if s, err := w.Do("WAIT", "3", "100"); s != "2" {
		t.Errorf("WAIT 3 with two replicas and a simulated one: %s %v", s, err)
	}
	b.Freeze()
	c.Freeze()
	w.Do("SET", "x", "2")
	ack(t, p)
	if s, err := w.Do("WAIT", "1", "100"); s != "0" {
		t.Errorf("WAIT 1 with only a simulated replica: %s %v", s, err)
	}
	p.Send("REPLCONF", "ACK", strconv.FormatInt(a.Offset(), 10))
	if s, err := w.Do("WAIT", "1", "30000"); s != "1" {
		t.Errorf("WAIT 1 with a simulated replica that acknowledges the offset: %s %v", s, err)
	}
}

// TestFactGateRefuses shows which commands a closed gate rejects.
func TestFactGateRefuses(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t)
	a.Do("SET", "x", "1", "PX", "300")
	c := a.Conn()
	c.Do("MULTI")
	c.Do("SET", "y", "1")
	a.Do("CONFIG", "SET", "min-replicas-to-write", "9999")
	for _, cmd := range [][]any{
		{"SET", "x", "2"}, {"EVAL", "return redis.call('SET','x','3')", "0"}, {"DEL", "x"}, {"FLUSHALL"},
	} {
		if _, err := a.Try(cmd...); err == nil {
			t.Errorf("%q was accepted behind a closed gate", cmd)
		} else {
			t.Logf("%q: %v", cmd, err)
		}
	}
	if _, err := c.Do("EXEC"); err == nil {
		t.Error("EXEC of earlier commands was accepted")
	} else {
		t.Logf("EXEC: %v", err)
	}
	for _, cmd := range [][]any{{"EXISTS", "x"}, {"PUBLISH", "ch", "m"}, {"CONFIG", "SET", "hz", "10"}} {
		if _, err := a.Try(cmd...); err != nil {
			t.Errorf("%q behind a closed gate: %v", cmd, err)
		}
	}
	at := a.Offset()
	testbed.Eventually(t, testbed.RecoverLimit, "the key expires", func() (bool, string) {
		n := b.Do("DBSIZE")
		return n == "0", n
	})
	t.Logf("expiry and PUBLISH move the offset behind a closed gate: from %d to %d", at, a.Offset())
}

// TestFactHungRedis: When a stopped server resumes, it usually executes the commands
// that are waiting in its sockets before it checks its clock. So its agent must kill
// the server before it resumes, or at least close the gate's connections. Otherwise
// acknowledgements that are waiting too would keep the gate open.
func TestFactHungRedis(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	for _, how := range []string{"acknowledgements wait", "connections closed"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			a, _, _ := trio(t, "min-replicas-max-lag 1")
			a.Do("CONFIG", "SET", "min-replicas-to-write", "3")
			// If the stop interrupts its wait for sockets, Redis first runs its next tick.
			// Only every tenth tick counts the replicas, so it must not be the next one.
			awaitReplicationTick(a)
			p := []*conn{attach(t, a), attach(t, a), attach(t, a)}
			w := a.Conn()
			open(t, w, p...)
			a.Signal(syscall.SIGSTOP)
			w.Send("SET", "first", "1")
			if how == "connections closed" {
				for _, c := range p {
					c.Close()
				}
			} else {
				ack(t, p...)
			}
			time.Sleep(4 * time.Second)
			w2 := a.Conn()
			w2.Send("SET", "second", "1")
			a.Signal(syscall.SIGCONT)
			_, err := w.Receive()
			_, err2 := w2.Receive()
			began := time.Now()
			took := untilRefused(t, w2, began)
			if err != nil {
				t.Errorf("%s: a write sent before: %v", how, err)
			}
			if how == "connections closed" && !refused(err2, "NOREPLICAS") {
				t.Errorf("%s: a write that came later: %v", how, err2)
			}
			t.Logf("%s: a write sent before: %v, one sent 4 s later: %v; then accepted for %v", how, err, err2, took)
		})
	}
}

// awaitReplicationTick waits until a master with replicas has run its periodic
// replication tasks, which it does once a second. One of them is to send a ping.
func awaitReplicationTick(r *server) {
	r.t.Helper()
	at := r.Offset()
	r.Do("CONFIG", "SET", "repl-ping-replica-period", "1")
	r.Until("it has sent a ping", func() bool { return r.Offset() > at })
	r.Do("CONFIG", "SET", "repl-ping-replica-period", "3600")
}
