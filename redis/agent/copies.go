package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"github.com/doozer-store/doozer/redis/replica"
)

// SavedCopyFile returns the name of the RDB file in which an agent saves all of its
// Redis's data before that Redis becomes a replica in the failover of an epoch.
func SavedCopyFile(group string, epoch int64) string {
	return fmt.Sprintf("kept-%s-%d.rdb", group, epoch)
}

// copySaver saves all data of this Redis as an RDB file, before a master's data replaces it. Only
// the loop uses it.
type copySaver struct {
	*env
	state *observedState
	next  time.Time // earliest time of the next attempt
	why   string    // why the last attempt failed
	disk  stall.Worker
}

// onDisk calls fn, which uses the agent's directory. If that stalls, it waits only while the agent
// has nothing else to do: until it stops, or the master of v is lost. After an error, fn may still
// be running.
func (c *copySaver) onDisk(ctx context.Context, v *failover.View, fn func() error) error {
	return c.disk.Do(fn, func() bool {
		now := c.f.View()
		return ctx.Err() != nil || now.Epoch != v.Epoch || !now.MasterAlive
	})
}

// save saves a copy of all data in this Redis. The data is about to be replaced, and
// the master may not have it.
func (c *copySaver) save(ctx context.Context, v *failover.View, epoch int64) error {
	if time.Now().Before(c.next) {
		return errors.New(c.why)
	}
	keys := c.state.local.Keys
	path, size, err := c.write(ctx, v, epoch)
	if err != nil {
		c.next = time.Now().Add(copyPause)
		c.why = fmt.Sprintf("it has %d keys that %s may lack, and can't become a replica until a copy is saved: %v; "+
			"to discard its data instead, run '%s'", keys, v.Register.Node, err, replicaOfCommand(c.cfg.Announce, v.Register.Addr))
		return errors.New(c.why)
	}
	c.why = ""
	lost := failover.DataLoss{Bytes: size, Commands: -1, Keys: keys, File: path, Why: "a copy of all its data"}
	if err := c.recordLoss(ctx, epoch, lost, failover.DataLoss{}); err != nil && !errors.Is(err, client.ErrNotExist) {
		return err
	}
	return nil
}

// replicaOfCommand returns the command with which an operator makes the server at addr a
// replica of master. The agent then has nothing left to save.
func replicaOfCommand(addr, master string) string {
	// Both addresses are valid: each has passed Config.check in the agent that announces it.
	host, port, _ := net.SplitHostPort(addr)
	masterHost, masterPort, _ := net.SplitHostPort(master)
	return fmt.Sprintf("redis-cli -h %s -p %s REPLICAOF %s %s", host, port, masterHost, masterPort)
}

// freeName returns a path for the copy of an epoch that no file has yet.
func (c *copySaver) freeName(group string, epoch int64) string {
	first := filepath.Join(c.cfg.Dir, SavedCopyFile(group, epoch))
	path := first
	for i := 2; exist(path); i++ {
		path = fmt.Sprintf("%s.%d.rdb", strings.TrimSuffix(first, ".rdb"), i)
	}
	return path
}

func exist(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// write writes a copy of all data in this Redis, and returns its path and size. The file gets its
// name only when it is complete. It makes Redis reject writes.
func (c *copySaver) write(ctx context.Context, v *failover.View, epoch int64) (string, int64, error) {
	in, err := c.redis.info(ctx, "memory")
	if err != nil {
		return "", 0, err
	}
	onDisk := func(fn func() error) error { return c.onDisk(ctx, v, fn) }
	group := v.Group
	var path string
	var temp *os.File
	err = onDisk(func() (err error) {
		if err := c.makeRoom(in.int("used_memory_dataset")); err != nil {
			return err
		}
		path = c.freeName(group, epoch)
		temp, err = os.CreateTemp(c.cfg.Dir, tempCopy)
		return err
	})
	if err != nil {
		return "", 0, err
	}
	c.log.Warn("saving a copy of the data before this Redis becomes a replica", "keys", c.state.local.Keys, "file", path)
	size, copyErr := c.copyTo(ctx, diskWriter{temp, onDisk})
	err = onDisk(func() error {
		return wholefile.Replace(path, temp, wholefile.Options{}, func(io.Writer) error { return copyErr })
	})
	return path, size, err
}

func (c *copySaver) copyTo(ctx context.Context, w io.Writer) (size int64, err error) {
	if err := c.redis.serveData(ctx); err != nil {
		return 0, err
	}
	return replica.Copy(ctx, c.redis.target, w)
}

// diskWriter makes each write to a file through copySaver.onDisk.
type diskWriter struct {
	file   *os.File
	onDisk func(func() error) error
}

func (w diskWriter) Write(b []byte) (int, error) {
	data := bytes.Clone(b) // the write may outlast this call
	err := w.onDisk(func() error {
		_, err := w.file.Write(data)
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// tempCopy is the name pattern of an incomplete copy.
const tempCopy = "copy-*.tmp"

// makeRoom deletes old copies. It returns an error if there is no room for another
// one, which may need that many bytes.
func (c *copySaver) makeRoom(need int64) error {
	// Delete the incomplete copies of an agent that was killed.
	if begun, err := filepath.Glob(filepath.Join(c.cfg.Dir, tempCopy)); err == nil {
		for _, f := range begun {
			c.remove(f)
		}
	}
	files, err := filepath.Glob(filepath.Join(c.cfg.Dir, "kept-*.rdb"))
	if err != nil {
		return err
	}
	n := 0
	for _, f := range files {
		st, err := os.Stat(f)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case time.Since(st.ModTime()) > copyRetention:
			c.log.Warn("deleting an old copy", "file", f)
			c.remove(f)
		default:
			n++
		}
	}
	if n >= maxCopies {
		return fmt.Errorf("%s already has %d copies; move or delete them", c.cfg.Dir, n)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(c.cfg.Dir, &disk); err != nil {
		return fmt.Errorf("%s: %w", c.cfg.Dir, err)
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); need > free {
		return fmt.Errorf("%s has %d MiB free, but a copy may need %d MiB; make room", c.cfg.Dir, free>>20, need>>20)
	}
	return nil
}

func (c *copySaver) remove(path string) {
	if err := os.Remove(path); err != nil {
		c.log.Warn("deleting an old copy failed", "err", err)
	}
}
