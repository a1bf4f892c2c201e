package limits

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// ulimit returns a program that runs doozerd with the given bytes of memory, which the kernel enforces.
func ulimit(t *testing.T, doozerd string, memory int64) string {
	return script(t, fmt.Sprintf("ulimit -d %d\nexec '%s' \"$@\"", memory>>10, doozerd))
}

// container is like ulimit, but shows doozerd the limit of a control group, in a private file
// system. The machine's control groups don't change, so a monitor has to enforce the limit.
func container(t *testing.T, doozerd string, memory int64) string {
	need.Program(t, "unshare")
	inside := script(t, fmt.Sprintf("mount -t tmpfs none /sys/fs/cgroup\necho %d >/sys/fs/cgroup/memory.max\nexec '%s' \"$@\"", memory, doozerd))
	outside := script(t, fmt.Sprintf("exec unshare --map-root-user --mount '%s' \"$@\"", inside))
	if out, err := exec.Command(outside, "version").CombinedOutput(); err != nil {
		t.Fatalf("can't run doozerd in a mount namespace: %v: %s", err, out)
	}
	return outside
}

// script returns the path of a new shell script.
func script(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "doozerd")
	if err := os.WriteFile(path, []byte("#!/bin/sh -e\n"+text+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// memoryMonitor records the peaks of the anonymous memory of processes. The kernel can't reclaim
// that memory, and kills a container in which it reaches the limit.
type memoryMonitor struct {
	mu    sync.Mutex // guards the fields below
	pids  map[string]int
	peaks map[string]int64
}

// newMemoryMonitor returns a monitor that runs until the test ends.
func newMemoryMonitor(t *testing.T) *memoryMonitor {
	w := &memoryMonitor{pids: map[string]int{}, peaks: map[string]int64{}}
	every(t, 10*time.Millisecond, w.sample)
	return w
}

// follow makes w watch a process, instead of the previous one with that name.
func (w *memoryMonitor) follow(name string, pid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pids[name] = pid
}

func (w *memoryMonitor) sample() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, pid := range w.pids {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // the process may have exited
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		var kib int64
		if _, err := fmt.Sscan(rest, &kib); err == nil {
			w.peaks[name] = max(w.peaks[name], kib<<10)
		}
	}
}

// takePeaks returns the peaks since the previous call, in bytes.
func (w *memoryMonitor) takePeaks() map[string]int64 {
	w.sample()
	w.mu.Lock()
	defer w.mu.Unlock()
	peaks := w.peaks
	w.peaks = map[string]int64{}
	return peaks
}

// every calls fn again and again, with a pause in between, until stop is called or the test ends.
func every(t *testing.T, pause time.Duration, fn func()) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			fn()
			select {
			case <-stopped:
				return
			case <-time.After(pause):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
	t.Cleanup(stop)
	return stop
}
