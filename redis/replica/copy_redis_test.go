package replica_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestCopy checks that a copy contains all of the server's data, whether Redis
// sends it from memory or from a file, and that another server can load it.
func TestCopy(t *testing.T) {
	t.Parallel()
	for _, diskless := range []string{"yes", "no"} {
		t.Run("diskless "+diskless, func(t *testing.T) {
			t.Parallel()
			from, to := redistest.Start(t, "repl-diskless-sync "+diskless), redistest.Start(t)
			from.Do("EVAL", "for i = 1, 3000 do redis.call('SET', i, ARGV[1]) end return 1", 0, strings.Repeat("x", 500))
			from.Do("EVAL", "redis.call('SELECT', '7') return redis.call('SET', 'a', 'b')", 0)
			from.Do("HSET", "cart", "item", 1)
			_, _ = from.Try("HEXPIRE", "cart", 3600, "FIELDS", 1, "item") // older servers lack the command
			to.Kill()
			f, err := os.Create(filepath.Join(to.Dir, "dump.rdb"))
			if err != nil {
				t.Fatal(err)
			}
			size, err := replica.Copy(t.Context(), replica.Target{Addr: from.Addr}, f)
			if st, e := f.Stat(); err != nil || e != nil || st.Size() != size {
				t.Fatalf("%d bytes: %v, %v", size, err, e)
			}
			f.Close()
			to.Run()
			if got := to.Info("db0") + " " + to.Info("db7"); !strings.HasPrefix(got, "keys=3001,") || !strings.Contains(got, " keys=1,") {
				t.Errorf("it loaded %s", got)
			}
		})
	}
}
