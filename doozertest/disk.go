package doozertest

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// forever is the duration of a sync on a disk that hangs.
const forever time.Duration = math.MaxInt64

// segmentBytes is the size of the files of a log. Small files make restarts fast.
const segmentBytes = 2 << 20

// disk delays the syncs of a node.
type disk struct {
	// endSyncs makes the latest run of the node stop waiting for the disk.
	endSyncs context.CancelFunc

	mu       sync.Mutex
	syncTime time.Duration
	changed  sleep.Broadcast // notified by set
}

func newDisk() *disk { return &disk{} }

// set changes the duration of syncs, including those that have begun.
func (d *disk) set(syncTime time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncTime = syncTime
	d.changed.Notify()
}

func (d *disk) get() (syncTime time.Duration, changed <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.syncTime, d.changed.Next()
}

// sync waits for the duration of a sync, or until ctx is done.
func (d *disk) sync(ctx context.Context) {
	began := time.Now()
	for ctx.Err() == nil {
		syncTime, changed := d.get()
		left := syncTime - time.Since(began)
		if left <= 0 {
			return
		}
		select {
		case <-time.After(left):
		case <-changed:
		case <-ctx.Done():
		}
	}
}
