package failover

import (
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestFactRestart: INFO shows that a restarted process has not been attached to a
// master and has not executed REPLICAOF. With an RDB file it continues the history
// in that file. With an append-only file it has all keys, but a new history.
func TestFactRestart(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	for name, conf := range map[string]string{"RDB": "appendonly no", "AOF": "appendonly yes"} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := trio(t, conf, "appendfsync always")
			set(t, a, "k", 100)
			b.AwaitLink(a)
			if n := b.Number("stats", "total_net_repl_input_bytes"); n == 0 {
				t.Error("a replica received no data although it was sent a copy")
			}
			if name == "RDB" {
				b.Save()
			} else {
				b.AwaitFile()
			}
			before := b.Section("replication")
			b.Kill()
			b.Run()
			after := b.Section("replication")
			if n := b.Number("stats", "total_net_repl_input_bytes"); n != 0 {
				t.Errorf("a new process has received %d bytes", n)
			}
			if s := b.Section("commandstats"); s["cmdstat_replicaof"]+s["cmdstat_slaveof"] != "" {
				t.Errorf("a new process has executed REPLICAOF: %v", s)
			}
			if s := b.Do("DBSIZE"); s != "100" {
				t.Errorf("%s keys", s)
			}
			if same := before["master_replid"] == after["master_replid"]; same != (name == "RDB") {
				t.Errorf("history %s, before %s", after["master_replid"], before["master_replid"])
			}
		})
	}
}

// TestFactFileAfterCopy: After a full copy, a replica rewrites its append-only
// file, which INFO shows. Until the rewrite is complete, the file on disk is the
// old one, without any later writes. (Valkey 9 makes the copy the start of the file
// at once.)
func TestFactFileAfterCopy(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	s := servers(t, []string{"a", "b"}, redistest.Fence, "appendonly yes", "appendfsync always")
	a, b := s[0], s[1]
	b.Master()
	set(t, b, "old", 1)
	a.Master()
	set(t, a, "k", 100)
	// This setting is for Redis's own tests. It is the time for each key in
	// microseconds.
	b.Do("CONFIG", "SET", "rdb-key-save-delay", "100000000")
	b.ReplicaOf(a.Addr)
	b.AwaitLink(a)
	i := b.Section("persistence")
	want := "101"
	if i["aof_rewrite_in_progress"]+i["aof_rewrite_scheduled"] != "00" {
		want = "1"
	}
	set(t, a, "new", 1)
	b.AwaitLink(a)
	b.Kill()
	b.Run()
	if keys := b.Do("DBSIZE"); keys != want {
		t.Errorf("after the restart it has %s keys, want %s; before: %v", keys, want, i)
	}
}
