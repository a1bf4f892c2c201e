package consensus

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestEverySyncFails runs a node with all its goroutines on a real log, and fails
// its nth fdatasync, for many n. The node must fail with that error, and must not
// sync or acknowledge anything afterwards. After a power cut, the log must contain
// all acknowledged commands.
func TestEverySyncFails(t *testing.T) {
	count := 40
	if need.AtLeast(need.Long) {
		count = 400
	}
	for n := 1; n <= count; n++ {
		fs := faultfs.New()
		var mu sync.Mutex
		syncs := 0
		later := 0
		failed := false
		fs.SetFault(func(op faultfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if op.Kind != faultfs.OpSync {
				return nil
			}
			syncs++
			if failed {
				later++
			}
			if syncs == n+3 { // the first three create the first two segments
				failed = true
				return syscall.EIO
			}
			return nil
		})
		options := wal.Options{Dir: "/log", Node: 1, FS: fs, SegmentSize: 16 << 10, Foreground: true}
		log, err := wal.Open(options)
		if err != nil {
			t.Fatalf("sync %d: %v", n, err)
		}
		acked, err := proposeUntilFailure(log, func() bool { mu.Lock(); defer mu.Unlock(); return failed })
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d: it failed with %v", n, err)
		}
		if later > 0 {
			t.Errorf("sync %d: %d syncs after the failure", n, later)
		}
		options.FS = fs.CrashClone(rand.New(rand.NewPCG(uint64(n), 2)))
		if log, err = wal.Open(options); err != nil {
			t.Fatalf("sync %d: %v", n, err)
		}
		for _, cmd := range acked {
			if !slices.Contains(commandsOf(t, log), cmd) {
				t.Errorf("sync %d: %s was acknowledged, but is lost", n, cmd)
			}
		}
		_ = log.Close()
		if t.Failed() {
			return
		}
	}
}

// proposeUntilFailure runs a single node on log until it fails. It returns the
// acknowledged commands and the node's error, or another error if the node
// acknowledged a command after failed returned true.
func proposeUntilFailure(log *wal.Log, failed func() bool) (acked []string, err error) {
	w := newNetwork(1)
	defer w.close()
	defer log.Close()
	m := newMachine(Bootstrap([]uint64{1}))
	node, err := Open(Config{ID: 1, Nonce: 1, State: m.meta(), Log: log, Machine: m, Transport: nodeTransport{w, 1}, WallClock: func() int64 { return 1 }})
	if err != nil {
		return nil, err
	}
	for i := 0; node.Err() == nil; i++ {
		cmd := fmt.Sprintf("command %d", i)
		done := make(chan error, 1)
		node.Propose(&Proposal{Data: []byte(cmd), Deadline: time.Now().Add(time.Hour), Done: func(_ any, err error) {
			if err == nil && failed() {
				err = errors.New(cmd + " was acknowledged after the failure")
			} else if err != nil {
				err = nil // the command failed, but may be in the log
			} else {
				acked = append(acked, cmd)
			}
			done <- err
		}})
		select {
		case err = <-done:
		case <-node.Done():
		}
		if err != nil {
			return acked, errors.Join(err, node.Stop())
		}
	}
	_ = node.Stop() // completes pending proposals
	return acked, node.Err()
}

// commandsOf returns the commands in a log.
func commandsOf(t *testing.T, log *wal.Log) (out []string) {
	t.Helper()
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	entries, err := log.Entries(first, last+1, ^uint64(0))
	if err != nil && last >= first {
		t.Fatal(err)
	}
	var r entryReader
	for _, e := range entries {
		if len(e.GetData()) == 0 {
			continue
		}
		_, groups, err := r.decode(e.GetData())
		if err != nil {
			t.Fatal(err)
		}
		for _, g := range groups {
			for _, c := range g.commands {
				out = append(out, string(c))
			}
		}
	}
	return out
}
