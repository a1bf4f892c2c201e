package failover

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// writeUntilRefused writes f0, f1, ... until a write is rejected. The returned
// function waits for the rejection and returns the number of acknowledged writes
// and the time of the last one.
func writeUntilRefused(t *testing.T, r *server) func() (int, time.Time) {
	t.Helper()
	type result struct {
		n    int
		last time.Time
	}
	w := r.Conn()
	done := make(chan result, 1)
	go func() {
		var res result
		for {
			if _, err := w.Do("SET", "f"+strconv.Itoa(res.n), "1"); err != nil {
				t.Logf("the first rejected write: %v", err)
				done <- res
				return
			}
			res.n++
			res.last = time.Now()
		}
	}()
	testbed.Eventually(t, testbed.RecoverLimit, "there are writes", func() (bool, string) {
		n, _ := strconv.Atoi(r.Do("DBSIZE"))
		return n > 100, strconv.Itoa(n)
	})
	return func() (int, time.Time) { res := <-done; return res.n, res.last }
}

func awaitRole(t *testing.T, r *server, role string) time.Time {
	t.Helper()
	testbed.Eventually(t, testbed.RecoverLimit, r.Name+" is a "+role, func() (bool, string) {
		s := r.Section("replication")["role"]
		return s == role, s
	})
	return time.Now()
}

// TestFactFailover: FAILOVER TO changes the master without losing writes, even with
// simulated replicas attached. Their connections are closed. Under load, FAILOVER
// waits for the replica's next acknowledgement, which is sent once a second.
func TestFactFailover(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, c := trio(t)
	p := []*conn{attach(t, a), attach(t, a), attach(t, a)}
	ack(t, p...)
	if _, err := a.Try("FAILOVER", "TO", "127.0.0.1", "1"); !refused(err, "ERR FAILOVER target HOST and PORT is not a replica") {
		t.Errorf("FAILOVER to an address of no replica: %v", err)
	}
	testbed.Eventually(t, testbed.RecoverLimit, "both have acknowledged everything", func() (bool, string) {
		s, _ := a.Conn().Do("WAIT", "5", "1")
		return s == "5", s // for a connection without writes, WAIT counts all replicas
	})
	began := time.Now()
	a.Do("FAILOVER", "TO", b.Host(), b.Port, "TIMEOUT", "120000")
	t.Logf("FAILOVER TO without load: a new master after %v", awaitRole(t, b, "master").Sub(began))
	a.AwaitLink(b)
	c.ReplicaOf(b.Addr)
	c.AwaitLink(b)

	wait := writeUntilRefused(t, b)
	began = time.Now()
	b.Do("FAILOVER", "TO", a.Host(), a.Port, "TIMEOUT", "120000")
	end := awaitRole(t, a, "master")
	n, last := wait()
	t.Logf("FAILOVER TO under load: a new master after %v, which is %v after the last accepted write", end.Sub(began), end.Sub(last))
	if s := a.Do("DBSIZE"); s != strconv.Itoa(n) {
		t.Errorf("%d acknowledged, the new master has %s", n, s)
	}
	b.AwaitLink(a)
	if full := a.Number("stats", "sync_full") + b.Number("stats", "sync_full"); full != 2 {
		t.Errorf("%d full resyncs by both masters, want only the 2 initial ones", full)
	}
	_, err := p[0].Receive()
	for err == nil {
		_, err = p[0].Receive()
	}
	t.Logf("the connection of a simulated replica to the old master closed with: %v", err)
}

// TestFactSwitch changes the master under load without FAILOVER: pause writes, wait
// until the replica has all data, make the old master a replica, and promote the
// new one. No write is lost, and there are never two masters.
func TestFactSwitch(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, c := trio(t)
	p := []*conn{attach(t, a), attach(t, a), attach(t, a)}
	ack(t, p...)
	ca, cb := a.Conn(), b.Conn()
	wait := writeUntilRefused(t, a)
	began := time.Now()
	do := func(c *conn, args ...string) string {
		t.Helper()
		s, err := c.Do(args...)
		if err != nil {
			t.Fatalf("%q: %v", args, err)
		}
		return s
	}
	do(ca, "CLIENT", "PAUSE", "120000", "WRITE")
	at := fields(do(ca, "INFO", "replication"))["master_repl_offset"]
	testbed.Eventually(t, testbed.RecoverLimit, "the replica has everything", func() (bool, string) {
		s := fields(do(cb, "INFO", "replication"))["master_repl_offset"]
		return s == at, s + " of " + at
	})
	host, port, _ := net.SplitHostPort(b.Addr)
	do(ca, "REPLICAOF", host, port) // this works while writes are paused
	do(cb, "REPLICAOF", "NO", "ONE")
	end := time.Now()
	do(ca, "CLIENT", "UNPAUSE") // the waiting write is rejected now
	n, last := wait()
	t.Logf("the switch took %v; its end was %v after the last accepted write", end.Sub(began), end.Sub(last))
	c.ReplicaOf(b.Addr)
	a.AwaitLink(b)
	c.AwaitLink(b)
	if s := b.Do("DBSIZE"); s != strconv.Itoa(n) {
		t.Errorf("%d acknowledged, the new master has %s", n, s)
	}
	if full := b.Number("stats", "sync_full"); full != 0 {
		t.Errorf("%d full resyncs of the new master", full)
	}
}

// TestFactPauseEnds: A paused write is executed when the pause expires, so an agent
// that dies during a pause does no harm. If the server was fenced in the meantime,
// the write is rejected.
func TestFactPauseEnds(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, _, _ := trio(t)
	w := a.Conn()
	a.Do("CLIENT", "PAUSE", "200", "WRITE")
	if s, err := w.Do("SET", "x", "1"); s != "OK" {
		t.Errorf("a paused write after the pause: %s %v", s, err)
	}
	a.Do("CLIENT", "PAUSE", "120000", "WRITE")
	if _, err := a.Try("GET", "x"); err != nil {
		t.Errorf("a read while writes are paused: %v", err)
	}
	w.Send("SET", "x", "2")
	testbed.Eventually(t, testbed.RecoverLimit, "the write waits", func() (bool, string) {
		s := a.Section("clients")["blocked_clients"]
		return s == "1", s
	})
	a.Freeze()
	began := time.Now()
	a.Do("CLIENT", "UNPAUSE")
	if _, err := w.Receive(); !refused(err, "READONLY") {
		t.Errorf("a paused write to a server that was fenced: %v", err)
	}
	t.Logf("the write was rejected %v after UNPAUSE", time.Since(began))
}

// TestFactClientKill: CLIENT KILL TYPE normal disconnects clients, but not the
// caller and no real or simulated replicas.
func TestFactClientKill(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t)
	p := attach(t, a)
	w := a.Conn()
	if _, err := w.Do("SET", "x", "1"); err != nil {
		t.Fatal(err)
	}
	s := a.Do("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
	if _, err := w.Do("PING"); err == nil {
		t.Errorf("a client survives CLIENT KILL TYPE normal, which killed %s", s)
	}
	ack(t, p)
	if i := a.Section("replication"); i["connected_slaves"] != "3" {
		t.Errorf("replicas after CLIENT KILL TYPE normal: %v", i)
	}
	if i := b.Section("replication"); i["master_link_status"] != "up" {
		t.Errorf("a replica after CLIENT KILL TYPE normal of its master: %v", i)
	}
}

// TestFactAnnounce: A master lists replicas by the address that they announce, and
// FAILOVER TO needs that address.
func TestFactAnnounce(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	s := servers(t, []string{"a", "b"}, redistest.Fence, "replica-announce-ip 127.0.0.9", "replica-announce-port 7")
	a, b := s[0], s[1]
	a.Master()
	b.ReplicaOf(a.Addr)
	b.AwaitLink(a)
	attach(t, a)
	if i := a.Section("replication"); !strings.Contains(i["slave0"]+i["slave1"], "ip=127.0.0.9,port=7,") {
		t.Errorf("the master lists its replica as %v", i)
	}
	a.Do("FAILOVER", "TO", "127.0.0.9", "7", "TIMEOUT", "1000")
}

// TestFactReplicaKeepsHistory: A server that restarts fenced and with its data on
// disk keeps its history, whether it was a replica or a master. It can then
// continue with a partial resync.
func TestFactReplicaKeepsHistory(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	full := a.Number("stats", "sync_full")
	before := b.Section("replication")
	b.Save()
	b.Kill()
	b.Run()
	same := func(before, after map[string]string) {
		t.Helper()
		for _, field := range []string{"master_replid", "master_repl_offset"} {
			if before[field] != after[field] {
				t.Errorf("%s: %s before the restart, %s after it", field, before[field], after[field])
			}
		}
	}
	same(before, b.Section("replication"))
	b.ReplicaOf(a.Addr)
	b.AwaitLink(a)
	if n := a.Number("stats", "sync_full"); n != full {
		t.Errorf("the replica needed %d full copies", n-full)
	}

	a.Save()
	before = a.Section("replication")
	a.Kill()
	a.Run()
	same(before, a.Section("replication"))
}
