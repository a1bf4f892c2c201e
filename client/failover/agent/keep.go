package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// KeptFile returns the name of the RDB file in which an agent saves all of its
// Redis's data before that Redis becomes a replica in the failover of an epoch.
func KeptFile(group string, epoch int64) string {
	return fmt.Sprintf("kept-%s-%d.rdb", group, epoch)
}

// copies are the saved copies of all data in this Redis. Only the loop uses them.
type copies struct {
	*env
	state *state
	next  time.Time // earliest time of the next attempt
	why   string    // why the last attempt failed
}

// save saves a copy of all data in this Redis. The data is about to be replaced, and
// the master may not have it.
func (c *copies) save(ctx context.Context, v *failover.View, epoch int64) error {
	if time.Now().Before(c.next) {
		return errors.New(c.why)
	}
	keys := c.state.own.Keys
	path := filepath.Join(c.cfg.Dir, KeptFile(v.Group, epoch))
	for i := 2; exist(path); i++ {
		path = filepath.Join(c.cfg.Dir, fmt.Sprintf("%s.%d.rdb", strings.TrimSuffix(KeptFile(v.Group, epoch), ".rdb"), i))
	}
	c.log.Warn("saving a copy of the data before this Redis becomes a replica", "keys", keys, "file", path)
	size, err := c.write(ctx, path)
	if err != nil {
		c.next = time.Now().Add(keepPause)
		c.why = fmt.Sprintf("it has %d keys that %s may lack, and can't become a replica until a copy is saved: %v", keys, v.Register.Node, err)
		return errors.New(c.why)
	}
	c.why = ""
	lost := failover.Lost{Bytes: size, Commands: -1, Keys: keys, File: path, Why: "a copy of all its data"}
	if err := c.recordLoss(ctx, epoch, lost); err != nil && !errors.Is(err, client.ErrNotExist) {
		return err
	}
	return nil
}

func exist(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// write writes a copy of all data in this Redis to path. If it fails, it leaves no
// file. It makes Redis reject writes.
func (c *copies) write(ctx context.Context, path string) (size int64, err error) {
	if err := c.makeRoom(ctx); err != nil {
		return 0, err
	}
	if err := c.redis.serveData(ctx); err != nil {
		return 0, err
	}
	err = writeWhole(path, tempCopy, func(w io.Writer) (err error) {
		size, err = replica.Copy(ctx, c.redis.target, w)
		return err
	})
	return size, err
}

// tempCopy is the name pattern of an incomplete copy.
const tempCopy = "copy-*.tmp"

// makeRoom deletes old copies. It returns an error if there is no room for another
// one.
func (c *copies) makeRoom(ctx context.Context) error {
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
		case time.Since(st.ModTime()) > keptFor:
			c.log.Warn("deleting an old copy", "file", f)
			c.remove(f)
		default:
			n++
		}
	}
	if n >= maxKept {
		return fmt.Errorf("%s already has %d copies; move or delete them", c.cfg.Dir, n)
	}
	in, err := c.redis.info(ctx, "memory")
	if err != nil {
		return err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(c.cfg.Dir, &disk); err != nil {
		return fmt.Errorf("%s: %w", c.cfg.Dir, err)
	}
	if need, free := in.int("used_memory_dataset"), int64(disk.Bavail)*int64(disk.Bsize); need > free {
		return fmt.Errorf("%s has %d MiB free, but a copy may need %d MiB; make room", c.cfg.Dir, free>>20, need>>20)
	}
	return nil
}

func (c *copies) remove(path string) {
	if err := os.Remove(path); err != nil {
		c.log.Warn("deleting an old copy failed", "err", err)
	}
}
