package limits

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/store"
)

var otherDoozerd = flag.String("doozerd", "", "run TestMemory and TestGuest with this `program`, for example of an earlier release")

func testedDoozerd(t *testing.T) string {
	if *otherDoozerd != "" {
		return *otherDoozerd
	}
	return programs.Doozerd(t)
}

const (
	mib = 1 << 20
	// kernelMemory covers page tables, sockets and the program's code, which a container also counts.
	kernelMemory = 32 * mib
	// smallValue is the size of the smallest file that counts in full.
	smallValue = 768
)

type situation struct {
	name string
	run  func(*fullCluster)
}

// situations lists the ordinary actions of clients and operators. Each begins and ends with a full store.
var situations = []situation{
	{"filling", (*fullCluster).fill},
	{"large writers", (*fullCluster).largeWriters},
	{"largest request", (*fullCluster).largestRequest},
	{"large readers", (*fullCluster).largeReaders},
	{"plans", (*fullCluster).plans},
	{"stalled backup", (*fullCluster).stalledBackup},
	{"backup during writes", (*fullCluster).busyBackup},
	{"repair", (*fullCluster).repair},
	{"start", (*fullCluster).restart},
	{"snapshot", (*fullCluster).snapshot},
	{"forget", (*fullCluster).forget},
	{"restore", (*fullCluster).restore},
}

// TestMemory checks that no situation ends a node that has the memory of docs/sizing.md, or costs
// a lock.
func TestMemory(t *testing.T) {
	need.Tier(t, need.Long)
	need.Linux(t, "limits of memory")
	doozerd := testedDoozerd(t)
	for _, c := range []struct {
		name   string
		memory int64
		value  int
	}{
		{"512MiB-large", 512 * mib, store.DefaultMaxValue},
		{"512MiB-small", 512 * mib, smallValue},
		{"1GiB-large", 1024 * mib, store.DefaultMaxValue},
		{"1GiB-small", 1024 * mib, smallValue},
		{"2GiB-large", 2048 * mib, store.DefaultMaxValue},
		{"2GiB-small", 2048 * mib, smallValue},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := startFull(t, container(t, doozerd, c.memory), c.memory, c.value)
			for _, s := range situations {
				began := time.Now()
				s.run(f)
				f.cluster.WaitEqual(patience)
				f.checkPeaks(s.name, began)
				if lost := context.Cause(f.lock.Context()); lost != nil {
					t.Errorf("%s: the lock is lost: %v", s.name, lost)
					f.acquire()
				}
			}
			began := time.Now()
			f.recover()
			f.checkPeaks("recover", began)
		})
	}
}

// fullCluster is a cluster of three nodes whose store and history are at their default limits.
type fullCluster struct {
	*node // the first leader, which gets the calls

	doozerd string
	memory  int64 // of each node, in bytes
	value   []byte
	files   int // with that value
	monitor *memoryMonitor
	lock    *lock.Lock
}

func startFull(t *testing.T, doozerd string, memory int64, value int) *fullCluster {
	f := &fullCluster{node: start(t, doozerd, 3), doozerd: doozerd, memory: memory, value: make([]byte, value), monitor: newMemoryMonitor(t)}
	for _, n := range f.cluster.Nodes() {
		f.monitor.follow(n.Name, n.Pid())
	}
	f.acquire()
	return f
}

// acquire takes a new lock, with the default TTL.
func (f *fullCluster) acquire() {
	s, err := session.Open(f.ctx, f.cluster.Client())
	f.check(err)
	f.t.Cleanup(func() { s.Close() })
	f.lock, err = lock.Acquire(f.ctx, s, s.ID())
	f.check(err)
}

// checkPeaks checks the memory that the processes have needed in a situation.
func (f *fullCluster) checkPeaks(situation string, began time.Time) {
	peaks := f.monitor.takePeaks()
	var report []string
	for _, name := range slices.Sorted(maps.Keys(peaks)) {
		role := name
		if name == f.Name {
			role += " (called)"
		}
		report = append(report, fmt.Sprintf("%s %d", role, peaks[name]/mib))
		if peaks[name]+kernelMemory > f.memory {
			f.t.Errorf("%s: %s has needed %d of its %d MiB", situation, name, peaks[name]/mib, f.memory/mib)
		}
	}
	f.t.Logf("%s: %v; peaks in MiB: %s", situation, time.Since(began).Round(time.Second), strings.Join(report, ", "))
}

// largeFiles is the number of files of 1 MiB that each store has, as targets for large writes.
const largeFiles = 16

func largeFile(i int) string { return keyFile(i % largeFiles) }

func dataFile(i int) string { return fmt.Sprintf("/data/%x", i) }

// fill fills the store, and then the history.
func (f *fullCluster) fill() {
	_, err := f.create(largeFiles, largeFile, make([]byte, store.DefaultMaxValue))
	f.check(err)
	batch := max(1, mib/(len(f.value)+256))
	for err == nil {
		if err = f.write(f.files, batch); err == nil {
			f.files += batch
		}
	}
	if !errors.Is(err, client.ErrTooLarge) {
		f.check(err)
	}
	f.rewrite(f.historyLimit() * 5 / 4)
	f.await("doozer_history_bytes", int(f.historyLimit()*9/10))
}

// historyLimit returns the limit that the manual states.
func (f *fullCluster) historyLimit() int64 {
	return min((f.memory-128*mib)/4, store.DefaultHistoryBytes)
}

// write sets count data files in one transaction.
func (f *fullCluster) write(first, count int) error {
	var txn client.Txn
	for i := range count {
		txn.Do = append(txn.Do, client.SetOp(dataFile(first+i), f.value))
	}
	_, err := f.db.Txn(f.ctx, txn)
	return err
}

// rewriter returns a function that rewrites the next MiB of the data files. It goes backwards, so
// that it replaces the versions that a checkpoint or a backup needs last.
func (f *fullCluster) rewriter() func() error {
	batch := max(1, mib/(len(f.value)+256))
	next := 0
	return func() error {
		next = cmp.Or(next, f.files) - batch
		return f.write(next, batch)
	}
}

// rewrite rewrites data files with the given total size.
func (f *fullCluster) rewrite(bytes int64) {
	step := f.rewriter()
	for range bytes / mib {
		f.check(step())
	}
}

// keepRewriting rewrites the data files as fast as one caller can, until stop is called.
func (f *fullCluster) keepRewriting() (stop func()) {
	step := f.rewriter()
	return every(f.t, 0, func() {
		if err := step(); err != nil && f.ctx.Err() == nil {
			f.t.Errorf("a rewrite has failed: %.300v", err)
		}
	})
}
