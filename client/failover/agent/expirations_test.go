package agent

import (
	"strconv"
	"testing"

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
