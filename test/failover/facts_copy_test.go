package failover

import (
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestFactCopy: During a full copy, master_sync_in_progress is 1, and the replica
// reports the master's history only once it has all keys. This is true even if the
// master exits during the copy. An incomplete copy never passes for the master's
// data, even if the copy uses a separate connection.
func TestFactCopy(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	for name, settings := range map[string][]string{
		"one connection": nil,
		"Redis 8":        {"repl-rdb-channel"},
		"Valkey":         {"dual-channel-replication-enabled"},
	} {
		for _, load := range []string{"disabled", "swapdb"} {
			t.Run(name+", diskless load "+load, func(t *testing.T) {
				s := servers(t, []string{"a", "b"}, redistest.Fence)
				a, b := s[0], s[1]
				for _, setting := range settings {
					if a.Do("CONFIG", "GET", setting) == "[]" {
						t.Logf("this version has no %s", setting)
						return
					}
					a.Do("CONFIG", "SET", setting, "yes")
					b.Do("CONFIG", "SET", setting, "yes")
				}
				b.Do("CONFIG", "SET", "repl-diskless-load", load)
				a.Master()
				set(t, a, "k", 40)
				a.Do("CONFIG", "SET", "rdb-key-save-delay", "10000") // in microseconds
				for _, cut := range []bool{false, true} {
					// On a busy machine, a whole copy can pass between two polls.
					testbed.Eventually(t, testbed.RecoverLimit, "a copy was seen", func() (bool, string) {
						return copyTo(t, a, b, cut), "no copy was seen"
					})
				}
			})
		}
	}
}

// copyTo sends a full copy of a's 40 keys to b, which has other data. If cut is
// true, it kills a during the copy. If the copy has a separate connection, a's
// child process may still send all of it. copyTo reports whether it saw the copy in
// progress. If not, a is still running.
func copyTo(t *testing.T, a, b *server, cut bool) (began bool) {
	t.Helper()
	b.Master()
	set(t, b, "own", 10)
	b.Freeze()
	at := func(i map[string]string) string { return i["master_replid"] + ":" + i["master_repl_offset"] }
	before := at(b.Section("replication"))
	b.ReplicaOf(a.Addr)
	testbed.Eventually(t, testbed.RecoverLimit, "the copy has ended", func() (bool, string) {
		i := b.Section("replication")
		up := i["master_link_status"] == "up"
		copying := i["master_sync_in_progress"] == "1"
		if n := b.Do("DBSIZE"); at(i) != before && n != "40" {
			t.Errorf("it has %s of 40 keys and reports %v", n, i)
		}
		if began && !cut && !up && !copying {
			t.Errorf("neither copying nor linked: %v", i)
		}
		if copying && !began && cut {
			a.Kill()
		}
		began = began || copying
		if cut && began {
			return !copying, at(i)
		}
		return up, at(i)
	})
	b.Freeze()
	i := b.Section("replication")
	n := b.Do("DBSIZE")
	if whole := n == "40"; whole != (at(i) != before) || !cut && !whole {
		t.Errorf("after the copy it has %s keys and reports %v; its position before was %s", n, i, before)
	}
	return began
}
