package boot

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client"
)

// A stalled backup gives up its spool when the node needs the room. The next one needs no spool.
func TestBackupYieldsDiskSpace(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		var free atomic.Int64
		free.Store(1 << 40)
		c.spec = "a=" + c.addr()
		cfg := c.config("a")
		cfg.freeIn = func(string) (int64, error) { return free.Load(), nil }
		n := c.startWith("a", cfg)
		for i := range 20 { // more than the buffers of the connection
			c.set("a", fmt.Sprint("/large/", i), strings.Repeat("v", 1<<20))
		}
		db := c.open(n.Addr())
		r, w := io.Pipe()
		go func() { _ = w.CloseWithError(db.Backup(t.Context(), w)) }()
		synctest.Sleep(checkFilesInterval)

		free.Store(n.disk.reserveBytes() - 1)
		synctest.Sleep(2 * checkFilesInterval)
		if _, err := io.Copy(io.Discard, r); !errors.Is(err, client.ErrOverloaded) {
			t.Errorf("the stalled backup: %v", err)
		}
		if _, err := c.backup(db); err != nil {
			t.Errorf("the next backup: %v", err)
		}
	})
}
