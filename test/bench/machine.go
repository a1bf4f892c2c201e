package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"
)

// gcPercent makes the load collect garbage less often than by default. The load's
// heap is so small that garbage would otherwise be collected hundreds of times a
// second. All systems' clients use the same setting.
const gcPercent = 400

// machine describes the machine, with the disk that holds dir.
func machine(dir string) string {
	return fmt.Sprintf("%s, %d cores, %s of memory, %s/%s, data on %s, %s",
		procField("/proc/cpuinfo", "model name"), runtime.NumCPU(), memory(), runtime.GOOS, runtime.GOARCH, fileSystem(dir), diskSpeed(dir))
}

// loadSettings describes the settings of the load.
func loadSettings() string {
	return fmt.Sprintf("the load: one process, %s, GOGC %d; servers, load and data on the same machine", runtime.Version(), gcPercent)
}

func setGC() { debug.SetGCPercent(gcPercent) }

func memory() string {
	kb := strings.Fields(procField("/proc/meminfo", "MemTotal") + " 0 kB")
	var n float64
	_, _ = fmt.Sscan(kb[0], &n)
	return fmt.Sprintf("%.0f GB", n/1e6)
}

// procField returns the value of the first line "key: value" of a file in /proc.
func procField(path, key string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return "unknown"
	}
	for line := range strings.Lines(string(data)) {
		if k, v, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(k) == key {
			return strings.TrimSpace(v)
		}
	}
	return "unknown"
}

func fileSystem(dir string) string {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return "unknown"
	}
	names := map[uint32]string{0xef53: "ext4", 0x58465342: "xfs", 0x9123683e: "btrfs", 0x01021994: "tmpfs", 0x794c7630: "overlayfs", 0x2fc12fc1: "zfs"}
	if n := names[uint32(s.Type)]; n != "" {
		return n
	}
	return fmt.Sprintf("file system %#x", uint32(s.Type))
}

// diskSpeed measures fdatasync after an append of 4 KiB, which limits the writes of
// a single caller.
func diskSpeed(dir string) string {
	path := filepath.Join(dir, "fdatasync")
	f, err := os.Create(path)
	if err != nil {
		return "fdatasync unknown"
	}
	defer os.Remove(path)
	defer f.Close()
	h := newHistogram()
	block := make([]byte, 4<<10)
	for range 500 {
		start := time.Now()
		if _, err := f.Write(block); err != nil {
			return "fdatasync unknown"
		}
		if err := syscall.Fdatasync(int(f.Fd())); err != nil {
			return "fdatasync unknown"
		}
		h.add(time.Since(start))
	}
	return fmt.Sprintf("a sync of 4 KiB takes %v (median; p99 %v)", h.quantile(0.5).Round(time.Microsecond), h.quantile(0.99).Round(time.Microsecond))
}

// revision describes a git revision, or this tree if rev is empty.
func revision(rev string) string {
	of := rev
	if of == "" {
		of = "--dirty"
	}
	out, err := exec.Command("git", "describe", "--always", of).Output()
	if err != nil {
		return "of this tree"
	}
	return strings.TrimSpace(string(out))
}
