package agent

import (
	"bufio"
	"io"
	"maps"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestKeys checks that keys adds up the keys of all databases.
func TestKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{
		"":                                   0,
		"db0:keys=1,expires=0,avg_ttl=0\r\n": 1,
		"db15:keys=2,expires=0\r\ndb16:keys=3\r\n":                   5,
		"db20:keys=500,expires=0,avg_ttl=0\r\n":                      500,
		"db0:keys=1\r\ndb4095:keys=7\r\ndbx:keys=9\r\ndb:keys=9\r\n": 8,
	} {
		if got := parseInfo(text).keys(); got != want {
			t.Errorf("%q: %d keys, want %d", text, got, want)
		}
	}
}

// TestWhatIsRepeated checks which calls are sent again when Redis closes their connection. A second
// claim would see the agent's own mark in place of another group's.
func TestWhatIsRepeated(t *testing.T) {
	t.Parallel()
	var attempts atomic.Int64
	addr := serveAll(t, listen(t), func(c io.ReadWriter) {
		defer c.(io.Closer).Close()
		for in := bufio.NewScanner(c); in.Scan(); {
			switch in.Text() {
			case "PING":
				io.WriteString(c, "+PONG\r\n")
			case "CONFIG", "INFO":
				attempts.Add(1)
				return
			}
		}
	})
	e := testEnv(t, replica.Target{Addr: addr})
	for _, tt := range []struct {
		name string
		call func() error
		want int64
	}{
		{"rejectWrites", func() error { return e.redis.rejectWrites(t.Context()) }, 2},
		{"fence", func() error { return e.redis.fence(t.Context()) }, 2},
		{"claim", func() error { return e.claim(t.Context(), &failover.View{}) }, 1},
	} {
		attempts.Store(0)
		if err := tt.call(); err == nil || attempts.Load() != tt.want {
			t.Errorf("%s: %v after %d attempts, want %d", tt.name, err, attempts.Load(), tt.want)
		}
	}
}

// TestParseSettings checks that an empty value, or one with a newline, doesn't shift the others.
func TestParseSettings(t *testing.T) {
	t.Parallel()
	got := parseSettings([]any{"save", "", "dir", "/a\nb", "port", "1"})
	if want := (info{"save": "", "dir": "/a\nb", "port": "1"}); !maps.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
