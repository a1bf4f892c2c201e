package main

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client"
)

// Workloads that measure the memory for a store. They wait most of the time, so all their batches
// run at the same time, and only take turns at writing.

// The small store has -keys files of smallValue bytes. Each is rewritten so many times, which by
// default is more than doozer's history keeps.
const smallValue, rewrites = 1 << 10, 15

// isMemoryGroup reports whether a group has one of the workloads of this file.
func isMemoryGroup(group string) bool {
	return group == filesMemory.group || group == fullHistoryMemory.group
}

// storeMemory measures the memory for many files.
func storeMemory(s system, o *options) (figures, error) { return memoryAfter(s, o, o.manyFiles(), 1) }

// historyMemory measures the memory for a small store with a full history.
func historyMemory(s system, o *options) (figures, error) {
	return memoryAfter(s, o, newFileSet("/small", len(o.loadFiles.paths), smallValue), 1+rewrites)
}

// memoryAfter writes the files of p several times, and lets the servers rest. It returns their peak
// memory, and their memory at the end.
func memoryAfter(s system, o *options, p *fileSet, times int) (figures, error) {
	stop := o.startProfiles(s)
	defer stop()
	if err := fillInTurn(s, o, p, times); err != nil {
		return nil, err
	}
	end := time.Now().Add(o.rest)
	if d, ok := s.(*doozer); ok { // etcd writes its database all the time
		if err := d.awaitCheckpoints(); err != nil {
			return nil, err
		}
	}
	time.Sleep(time.Until(end))
	peak, peakErr := peakMB(pidsOf(s))
	rest, restErr := memoryMB(pidsOf(s), "VmRSS")
	return figures{"peak MB": peak, "rest MB": rest}, errors.Join(peakErr, restErr)
}

// fillInTurn fills p several times, while no other batch of this run does.
func fillInTurn(s system, o *options, p *fileSet, times int) error {
	run, err := os.Open(filepath.Dir(o.dir))
	if err != nil {
		return err
	}
	defer run.Close() // ends the turn
	if err := syscall.Flock(int(run.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	for range times {
		if _, err := p.fill(s); err != nil {
			return err
		}
	}
	for i := range s.nodes() {
		if err := awaitCaughtUp(s, i); err != nil {
			return err
		}
	}
	return nil
}

// awaitCheckpoints waits until each node has a checkpoint with all writes so far. A node makes it
// after a quiet minute, and that can be the peak of its memory.
func (d *doozer) awaitCheckpoints() error {
	var written uint64
	return waitUntil(10*time.Minute, "doozer has made its checkpoints", func() (bool, error) {
		time.Sleep(time.Second) // frequent calls would add garbage
		all, err := d.status()
		if err != nil || slices.ContainsFunc(all, func(s client.NodeStatus) bool { return !s.Reachable }) {
			return false, err
		}
		written = cmp.Or(written, all[0].AppliedIndex)
		return !slices.ContainsFunc(all, func(s client.NodeStatus) bool { return s.CheckpointIndex < written }), nil
	})
}
