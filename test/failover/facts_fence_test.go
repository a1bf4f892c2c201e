package failover

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// set writes the keys name0, name1, ... over one connection.
func set(t *testing.T, r *server, name string, n int) {
	t.Helper()
	c := r.Conn()
	for i := range n {
		if _, err := c.Do("SET", name+strconv.Itoa(i), strconv.Itoa(i)); err != nil {
			t.Fatalf("%s: SET %s%d: %v", r.Name, name, i, err)
		}
	}
}

// trio starts three fenced servers and makes the first one the master of the
// others.
func trio(t *testing.T, conf ...string) (a, b, c *server) {
	t.Helper()
	s := servers(t, []string{"a", "b", "c"}, append([]string{redistest.Fence}, conf...)...)
	s[0].Master()
	for _, r := range s {
		r.Do("CONFIG", "SET", "replica-announce-ip", r.Host()) // FAILOVER needs this address
	}
	for _, r := range s[1:] {
		r.ReplicaOf(s[0].Addr)
		r.AwaitLink(s[0])
	}
	return s[0], s[1], s[2]
}

// TestFactBootFence: A server with replicaof 127.0.0.1 0 in its configuration
// starts read-only, answers reads, and has no link. Other servers can't copy its
// empty data, so its replicas keep theirs.
func TestFactBootFence(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	a.Kill()
	a.Run()
	i := a.Section("replication")
	if i["role"] != "slave" || i["master_link_status"] != "down" || i["master_port"] != "0" {
		t.Errorf("a fenced server starts as %v", i)
	}
	if _, err := a.Try("SET", "x", "1"); !refused(err, "READONLY") {
		t.Errorf("a write to a fenced server: %v", err)
	}
	if s := a.Do("DBSIZE"); s != "0" {
		t.Errorf("the server has %s keys, want none", s)
	}
	// The replica tries to connect once a second and is rejected.
	testbed.Eventually(t, testbed.RecoverLimit, "the replica has tried", func() (bool, string) {
		n := a.Number("commandstats", "cmdstat_psync")
		s := a.Section("commandstats")["cmdstat_psync"]
		return s != "", fmt.Sprint(n, s)
	})
	if s := b.Do("DBSIZE"); s != "100" {
		t.Errorf("the replica of a fenced, empty server has %s keys, not 100", s)
	}
	if i := b.Section("replication"); i["master_link_status"] != "down" {
		t.Errorf("the replica's link: %v", i)
	}
	c := a.Conn()
	if _, err := c.Psync("?", -1); !refused(err, "NOMASTERLINK") {
		t.Errorf("PSYNC to a fenced server: %v", err)
	}
}

// TestFactUnfencedEmptyMaster: Without the fence, by contrast, an empty master
// makes its replicas empty.
func TestFactUnfencedEmptyMaster(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	s := servers(t, []string{"a", "b"})
	a, b := s[0], s[1]
	b.ReplicaOf(a.Addr)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	a.Kill()
	a.Run()
	testbed.Eventually(t, testbed.RecoverLimit, "the replica is emptied", func() (bool, string) {
		n := b.Do("DBSIZE")
		return n == "0", n
	})
}

// TestFactFreeze: REPLICAOF 127.0.0.1 0 stops a replica's offset while its master
// continues, and keeps the history and the backlog. After a promotion, other
// servers continue with a partial resync if they have no more data than the new
// master had at its promotion. That applies to replicas and to the old master.
func TestFactFreeze(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, c := trio(t)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	c.AwaitLink(a)
	began := time.Now()
	c.Freeze()
	t.Logf("REPLICAOF to nowhere took %v", time.Since(began))
	frozen := c.Offset()
	set(t, a, "l", 10) // only b has these
	b.AwaitLink(a)
	b.Freeze()
	ci, bi, ai := c.Section("replication"), b.Section("replication"), a.Section("replication")
	if c.Offset() != frozen || b.Offset() <= frozen {
		t.Errorf("frozen at %d, is at %d; the other at %d", frozen, c.Offset(), b.Offset())
	}
	for _, i := range []map[string]string{bi, ci} {
		if i["master_replid"] != ai["master_replid"] || i["repl_backlog_active"] != "1" {
			t.Errorf("a frozen replica has %v; its master %v", i, ai)
		}
	}
	at := b.Offset()
	began = time.Now()
	b.Master()
	t.Logf("REPLICAOF NO ONE took %v", time.Since(began))
	i := b.Section("replication")
	if i["master_replid2"] != ai["master_replid"] || i["second_repl_offset"] != strconv.FormatInt(at+1, 10) {
		t.Errorf("the promoted server has %v; the previous history was %s up to %d", i, ai["master_replid"], at)
	}
	if i["master_replid"] == ai["master_replid"] {
		t.Errorf("the promoted server has no new history: %v", i)
	}
	began = time.Now()
	c.ReplicaOf(b.Addr)
	c.AwaitLink(b)
	t.Logf("a frozen replica has all of the new master's data after %v", time.Since(began))
	a.ReplicaOf(b.Addr) // a has exactly the data that b had at its promotion
	a.AwaitLink(b)
	if full, part := b.Number("stats", "sync_full"), b.Number("stats", "sync_partial_ok"); full != 0 || part != 2 {
		t.Errorf("%d full and %d partial resyncs of the new master, want 0 and 2", full, part)
	}
	if s := c.Do("DBSIZE"); s != "110" {
		t.Errorf("the replica has %s keys", s)
	}
}

// TestFactAheadIsFull: A server with more data than the new master had at its
// promotion gets a full resync, and loses that data.
func TestFactAheadIsFull(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, c := trio(t)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	b.Freeze()
	set(t, a, "l", 10)
	c.AwaitLink(a)
	b.Master()
	c.Freeze() // otherwise it would follow a to the new master
	a.ReplicaOf(b.Addr)
	a.AwaitLink(b)
	c.ReplicaOf(b.Addr)
	c.AwaitLink(b)
	if full := b.Number("stats", "sync_full"); full != 2 {
		t.Errorf("%d full resyncs of the new master, want 2", full)
	}
	for _, r := range []*server{a, c} {
		if s := r.Do("DBSIZE"); s != "100" {
			t.Errorf("%s has %s keys, want the new master's 100", r.Name, s)
		}
	}
}

// TestFactLostTail: A master answers a PSYNC from the offset of a frozen replica
// with exactly the commands that the replica lacks. A fenced server sends nothing.
// It sends the commands only after it has become a master again, with its gate
// closed.
func TestFactLostTail(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t)
	set(t, a, "k", 100)
	b.AwaitLink(a)
	b.Freeze()
	at := b.Offset()
	replid := b.Section("replication")["master_replid"]
	set(t, a, "lost", 10)

	check := func(how string) {
		t.Helper()
		raw, err := replica.Tail(t.Context(), replica.Target{Addr: a.Addr}, replid, at, a.Offset())
		if err != nil {
			t.Fatalf("%s: %v", how, err)
		}
		got, err := replica.Parse(raw)
		if err != nil || got.Rest != 0 {
			t.Errorf("%s: %d bytes remain: %v", how, got.Rest, err)
		}
		want := ""
		for i := range 10 {
			want += fmt.Sprintf("*3\r\n$3\r\nSET\r\n$5\r\nlost%d\r\n$1\r\n%d\r\n", i, i)
		}
		const selects = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
		if text := strings.ReplaceAll(string(got.Raw), selects, ""); text != want {
			t.Errorf("%s: the lost commands are %q", how, text)
		}
	}
	check("a master")
	a.Freeze()
	if _, err := a.Conn().Psync(replid, at+1); !refused(err, "NOMASTERLINK") {
		t.Errorf("PSYNC to a fenced server: %v", err)
	}
	a.Do("CONFIG", "SET", "min-replicas-to-write", "9999")
	a.Master()
	if _, err := a.Try("SET", "x", "1"); !refused(err, "NOREPLICAS") {
		t.Errorf("a write to a promoted server with its gate closed: %v", err)
	}
	check("promoted again behind a closed gate")
}
