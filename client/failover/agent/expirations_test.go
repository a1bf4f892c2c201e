package agent

import (
	"strconv"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/redistest"
	"github.com/doozer-store/doozer/client/failover/replica"
)

func TestWithoutExpirations(t *testing.T) {
	const (
		set  = "*1\r\n$3\r\nSET\r\n"
		del  = "*1\r\n$3\r\nDEL\r\n"
		from = 100
	)
	at := func(offset, expired int) info {
		return info{"master_repl_offset": strconv.Itoa(from + offset), "expired_keys": strconv.Itoa(expired)}
	}
	for _, row := range []struct {
		name, stream string
		atShut       info
		expired      int
		want         string
		warns        bool
	}{
		{"after the writes", set + del + del, at(len(set+del), 0), 1, set + del, false},
		{"before their end", del + del, at(len(del+del), 1), 1, del + del, true},
		{"the new master has some of them", del, at(-len(del), 5), 7, "", false},
		{"writes were permitted by hand", set + del + del, at(len(set), 5), 6, set + del + del, true},
		{"the end of the writes is unknown", set + del, nil, 1, set + del, true},
		{"no key has ever expired", set + del, nil, 0, set + del, false},
		{"nothing is in doubt", del + set, nil, 1, del + set, false},
	} {
		got, warning := withoutExpirations([]byte(row.stream), from, row.atShut, at(len(row.stream), row.expired))
		if string(got) != row.want || (warning != "") != row.warns {
			t.Errorf("%s: got %q and the warning %q", row.name, got, warning)
		}
	}
}

// The end of the writes includes those that no gate has read.
func TestRedisTellsWhereWritesEnded(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	k := &gatekeeper{env: testEnv(t, replica.Target{Addr: r.Addr})}
	if err := k.redis.makeBacklog(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Do("SET", "a", "1")
	r.Do("DEL", "a")
	written, err := k.redis.info(t.Context(), "replication")
	if err != nil {
		t.Fatal(err)
	}
	k.rejectWrites(t.Context())
	want := written.int("master_repl_offset")
	if got := k.infoAtShut(written["master_replid"]).int("master_repl_offset"); got < want || got == 0 {
		t.Errorf("the writes ended at %d, want at least %d", got, want)
	}
	if in := k.infoAtShut("another history"); in != nil {
		t.Errorf("another history ended at %v", in)
	}
}

// Keys that Redis deletes before the gate closes, as after a freeze, are no lost writes.
func TestExpirationsWhileTheGateIsOpen(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		command []any
		lost    int64
	}{
		"no client deletes": {[]any{"GET", "mine"}, 0},
		"DEL":               {[]any{"DEL", "mine"}, 2},
		"EXPIRE":            {[]any{"EXPIRE", "mine", "0"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 1, nil)
			m, v := g.awaitMaster(0)
			evict := func(key string) { // looks like an expiration, and needs no wait
				m.redis.Do("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", "1")
				m.until("the key is evicted", func() bool { return m.redis.Do("EXISTS", key) == "0" })
				m.redis.Do("CONFIG", "SET", "maxmemory", "0")
			}
			awaitCheck := func() {
				for range 2 { // the first check may have read an older state
					m.redis.Do("CONFIG", "SET", "min-replicas-to-write", "0")
					m.until("the agent checks the gate", func() bool {
						return m.redis.Do("CONFIG", "GET", "min-replicas-to-write") != "[min-replicas-to-write 0]"
					})
				}
			}
			m.redis.Do("SET", "mine", "1")
			m.redis.Do("SET", "cached", "1", "EX", "3600")
			awaitCheck()
			if row.lost > 0 {
				// An eviction that the new master has must not explain a client's deletion.
				evict("cached")
				m.redis.Do("SET", "cached", "1", "EX", "3600")
			}
			h := &failover.Hist{ReplID: v.Register.ReplID, Offset: parseInfo(m.redis.Do("INFO")).tally().offset}
			m.redis.Do(row.command...)
			evict("cached")
			awaitCheck()
			r := &m.agent.rescue
			m.stop()
			r.env = testEnv(t, replica.Target{Addr: m.redis.Addr})
			if lost, err := r.saveTail(t.Context(), &v, h); err != nil || lost.Commands != row.lost {
				t.Errorf("lost %+v, %v; want %d commands", lost, err, row.lost)
			}
		})
	}
}

func TestTallyExplains(t *testing.T) {
	const valkey = "valkey_version:8.1.0\n"
	for change, want := range map[string]bool{
		"":                                       true,
		"expired_keys:6":                         false,
		"expired_keys:8":                         false,
		"expired_keys:6\nexpired_subkeys:1":      false,
		"run_id:another":                         false,
		"rdb_changes_since_last_save:1":          true,
		valkey:                                   true,
		valkey + "rdb_changes_since_last_save:1": false,
		valkey + "rdb_last_save_time:1":          false,
	} {
		now := parseInfo("redis_version:7.2.4\nexpired_keys:7\n" + change)
		if got := (tally{droppedKeys: 5}).explains(2, now); got != want {
			t.Errorf("with %q, got %v", change, got)
		}
	}
}
