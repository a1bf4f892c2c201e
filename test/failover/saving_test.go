package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/doozer-store/doozer/drill/testbed"
)

// savingFaults are faults of a master that saves its data to disk.
func savingFaults() []fault {
	return []fault{
		{
			name: "restart-redis", what: "SIGTERM to the master's Redis, which saves its data, and is started as soon as it has exited",
			alone: true, mayStay: true,
			before: func(t *trial) { t.old.redis.savePoint(); t.fill() },
			harm:   func(t *trial) { t.old.redis.Restart() },
			heal:   func(t *trial) { t.empty() },
		},
		{
			name: "full-disk", what: "the master can't save its data, and rejects writes with MISCONF",
			before: func(t *trial) { t.old.redis.savePoint(); t.old.redis.blockFile() },
			harm:   func(t *trial) { t.old.redis.Do("BGSAVE") },
			// As a replica, it exits when it receives writes, or hangs in its crash report.
			heal: func(t *trial) { t.old.redis.Kill(); t.old.redis.unblockFile() },
		},
	}
}

// savePoint makes the server save its data when it exits, and reject writes if it
// can't save them. It does not save them by itself in the time of a test.
func (s *server) savePoint() { s.t.Helper(); s.Do("CONFIG", "SET", "save", "3600 1000000000") }

// blockFile puts a directory in the place of the RDB file, so that the server can't
// save its data until unblockFile is called.
func (s *server) blockFile() {
	s.t.Helper()
	s.Until("no child process is saving", func() bool { return s.Info("rdb_bgsave_in_progress") == "0" })
	s.unblockFile()
	if err := os.MkdirAll(filepath.Join(s.file(), "full"), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

func (s *server) unblockFile() {
	s.t.Helper()
	if err := os.RemoveAll(s.file()); err != nil {
		s.t.Fatal(err)
	}
}

func (s *server) file() string { return filepath.Join(s.Dir, "dump.rdb") }

// The data of fill is in a separate database. Redis takes a few tenths of a second
// to save or load it.
const (
	fillDB     = "1"
	fillParts  = 100
	fillScript = `for i = 1, 2000 do redis.call('SET', ARGV[1] .. ':' .. i, string.rep(i, 20)) end`
)

// fill adds data to the group and waits until the replicas have it.
func (t *trial) fill() {
	t.t.Helper()
	c := t.old.redis.Conn()
	defer c.Close()
	if _, err := c.Do("SELECT", fillDB); err != nil {
		t.t.Fatal(err)
	}
	for i := range fillParts {
		// The master rejects writes while its replicas are behind.
		testbed.Eventually(t.t, settleLimit, "the master has stored the data", func() (bool, string) {
			_, err := c.Do("EVAL", fillScript, "0", strconv.Itoa(i))
			return err == nil, fmt.Sprint(err)
		})
	}
	t.awaitRecovery()
}

// empty deletes the data of fill from the master.
func (t *trial) empty() {
	t.t.Helper()
	testbed.Eventually(t.t, settleLimit, "the master has deleted the data", func() (bool, string) {
		m := t.host(t.master())
		if m == nil {
			return false, "there is no master"
		}
		c, err := dial(t.t.Context(), m.redis.Addr)
		if err != nil {
			return false, err.Error()
		}
		defer c.Close()
		if _, err = c.Do("SELECT", fillDB); err == nil {
			_, err = c.Do("FLUSHDB", "ASYNC")
		}
		return err == nil, fmt.Sprint(err)
	})
}
