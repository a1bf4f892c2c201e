package stream

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// parse encodes commands that are separated by commas.
func parse(text string) (stream []byte) {
	for command := range strings.SplitSeq(text, ",") {
		if command != "" {
			stream = append(stream, Encode(strings.Fields(command)...)...)
		}
	}
	return stream
}

func TestSplitDeletions(t *testing.T) {
	for _, tt := range []struct{ name, stream, writes, deletions string }{
		{"only deletions", "DEL a, UNLINK b, HDEL h f", "", "DEL a, UNLINK b, HDEL h f"},
		{"between writes", "SET x 1, DEL a, SET y 1", "SET x 1, SET y 1", "DEL a"},
		{"after a change of the key", "INCR a, HSET h f 1, DEL a, DEL h", "INCR a, HSET h f 1", "DEL a, DEL h"},
		{"a released lock", "SET a 1, DEL a", "SET a 1, DEL a", ""},
		{"overwritten keys", "MSET x b a 1, RESTORE r 0 v, DEL a, DEL b, DEL r", "MSET x b a 1, RESTORE r 0 v, DEL a, DEL r", "DEL b"},
		{"an overwritten field", "HSET h f 1, HDEL h f g", "HSET h f 1, HDEL h f", "HDEL h g"},
		{"overwritten in another database", "SET a 1, SELECT 1, DEL a", "SET a 1, SELECT 1", "SELECT 1, DEL a"},
		{"before and after", "DEL a, RPUSH a 1, DEL a", "DEL a, RPUSH a 1, DEL a", ""},
		{"copied there", "DEL b, SELECT 1, DEL b, COPY a b db 0", "DEL b, SELECT 1, COPY a b db 0", "SELECT 1, DEL b"},
		{"swapped", "DEL a, HDEL h f, SWAPDB 1 0, DEL b", "DEL a, HDEL h f, SWAPDB 1 0", "DEL b"},
		{"others are swapped", "DEL a, SWAPDB 1 2", "SWAPDB 1 2", "DEL a"},
		{"a value of a module", "DEL 1, JSON.MSET x $ 1 y $ 1", "JSON.MSET x $ 1 y $ 1", "DEL 1"},
		{"several keys are a client's", "DEL a, DEL a b", "DEL a b", "DEL a"},
		{"the key is a value", "DEL a, SREM s a, MSET x a, SMOVE s t a", "SREM s a, MSET x a, SMOVE s t a", "DEL a"},
		{"a value of MSETEX", "DEL a, DEL b, MSETEX 2 x a b 1 NX", "DEL b, MSETEX 2 x a b 1 NX", "DEL a"},
		{"the key is an option", "DEL 1, ZUNIONSTORE x 1 y, SORT x LIMIT 0 1 STORE y", "ZUNIONSTORE x 1 y, SORT x LIMIT 0 1 STORE y", "DEL 1"},
		{"in a transaction", "MULTI, DEL a, SET x 1, EXEC", "MULTI, SET x 1, EXEC", "DEL a"},
		{"another database", "DEL a, SELECT 1, SET a 1", "SELECT 1, SET a 1", "DEL a, SELECT 1"},
		{"the same database", "DEL a, SELECT 0, SET a 1", "DEL a, SELECT 0, SET a 1", "SELECT 0"},
		{"moved there", "DEL a, SELECT 1, MOVE a 0", "DEL a, SELECT 1, MOVE a 0", "SELECT 1"},
		{"one of two fields", "HDEL h f g, HSET h f g", "HDEL h f, HSET h f g", "HDEL h g"},
		{"a field with a TTL", "HDEL h 1 f, HSETEX h PXAT 9 FIELDS 1 f 1", "HDEL h f, HSETEX h PXAT 9 FIELDS 1 f 1", "HDEL h 1"},
		{"another field's TTL", "HDEL h 1, HPEXPIREAT h 9 FIELDS 1 f", "HPEXPIREAT h 9 FIELDS 1 f", "HDEL h 1"},
		{"messages", "DEL a, PUBLISH a m, SET x 1, PUBLISH a m", "PUBLISH a m, SET x 1, PUBLISH a m", "DEL a"},
		{"only messages", "PUBLISH a m, MULTI, DEL a, EXEC", "", "DEL a"},
		{"the key's TTL", "PEXPIREAT h 9, HDEL h f", "PEXPIREAT h 9", "HDEL h f"},
	} {
		writes, deletions := SplitDeletions(parse(tt.stream))
		if !bytes.Equal(writes, parse(tt.writes)) || !bytes.Equal(deletions, parse(tt.deletions)) {
			t.Errorf("%s: got the writes %q and the deletions %q", tt.name, writes, deletions)
		}
	}
}

func TestDeletionBeforeAWriteOfItsKey(t *testing.T) {
	for _, write := range []string{
		"incr a", "RENAME x a", "RENAME a x", "MSET x 1 a 1", "BITOP OR a x", "SORT x STORE a", "SUNIONSTORE x y a",
		"ZUNIONSTORE a 1 x", "XGROUP CREATE a g 0 MKSTREAM", "HINCRBY a f 1", "COPY x a",
		"JSON.MSET x $ 1 a $ 1", "TS.MADD x 1 1 a 1 1", "TS.CREATERULE x a", "CMS.MERGE x 2 y a", "TDIGEST.MERGE x 1 a",
	} {
		stream := parse("HDEL a f, DEL a, " + write)
		if writes, deletions := SplitDeletions(stream); !bytes.Equal(writes, stream) || len(deletions) > 0 {
			t.Errorf("%s: got the writes %q and the deletions %q", write, writes, deletions)
		}
	}
}

// The agent shares its host's memory with Redis.
func TestMemoryOfSplitDeletions(t *testing.T) {
	need.NoRace(t, "it has one goroutine, and the detector allocates too")
	for command, factor := range map[string]uint64{"SET session:%d value": 4, "DEL session:%d": 8} {
		var stream []byte
		for i := range 20_000 {
			stream = append(stream, parse(fmt.Sprintf(command, i))...)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		SplitDeletions(stream)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > factor*uint64(len(stream)) {
			t.Errorf("%s: allocated %d bytes for a stream of %d", command, used, len(stream))
		}
	}
}

func TestCountExpirations(t *testing.T) {
	command := func(line string) string { return string(Encode(strings.Fields(line)...)) }
	for part, want := range map[string]int64{
		command("SELECT 1") + command("DEL a") + "#TS:17\r\n" + command("UNLINK b"): 2,
		command("MULTI") + command("HDEL h f") + command("EXEC"):                    1,
		command("DEL a") + command("RPOP jobs"):                                     -1,
		command("DEL a b"):                                                          -1,
		command("DEL a")[1:]:                                                        -1,
		command("DEL a")[:9]:                                                        -1,
	} {
		if n, ok := CountExpirations([]byte(part)); ok != (want >= 0) || ok && n != want {
			t.Errorf("CountExpirations(%q) = %d, %t; want %d", part, n, ok, want)
		}
	}
}
