// Package memory finds out how much memory this process can use, and keeps it within that.
package memory

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/internal/format/size"
)

// Usable returns the number of bytes of memory that this process can use: the memory
// of the machine or a lower limit of its control groups, of ulimit -d or of GOMEMLIMIT. It
// returns 0 if the memory is unknown.
func Usable() int64 {
	if memory := min(systemLimit("/", installed()), envLimit()); memory < math.MaxInt64 {
		return memory
	}
	return 0
}

// LimitRuntime limits Go's runtime to a part of the memory that the system allows, so that it
// collects garbage and returns free pages before the process is killed. GOMEMLIMIT can only lower
// that limit. LimitRuntime does nothing if the memory is unknown.
func LimitRuntime() {
	if allowed := systemLimit("/", installed()); allowed < math.MaxInt64 {
		debug.SetMemoryLimit(min(runtimeShare(allowed, dataLimit("/")), envLimit()))
	}
}

// envLimit returns the value of GOMEMLIMIT, or math.MaxInt64 if it is unset or "off".
func envLimit() int64 {
	if n, err := size.Parse(os.Getenv("GOMEMLIMIT")); err == nil {
		return n
	}
	return math.MaxInt64
}

const (
	// outsideRuntime is the memory of the program's code and of the kernel's buffers.
	outsideRuntime = 32 << 20
	// onlyReserved is the unused memory that ulimit -d also counts.
	onlyReserved = 128 << 20
)

// runtimeShare returns the part of usable that is for the runtime. data is the limit of ulimit -d.
// A sixteenth remains for what the heap grows during a collection. Transparent huge pages need no
// share: in test/limits, a guest has the same highest peak with and without them.
func runtimeShare(usable, data int64) int64 {
	share := min(usable-outsideRuntime, data-onlyReserved) - usable/16
	return max(share, usable/2)
}

// systemLimit returns the memory that the system with the files at root allows, or math.MaxInt64
// if that is unknown. memory is the result of installed.
func systemLimit(root string, memory int64) int64 {
	if text, err := os.ReadFile(filepath.Join(root, "proc/meminfo")); err == nil {
		memory = min(memory, totalMemory(string(text)))
	}
	memory = min(memory, dataLimit(root))
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup")) // missing if the kernel has no control groups
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(parts) < 3:
		case parts[1] == "": // version 2
			// The kernel kills a process at memory.max, and stalls it above memory.high.
			dir := filepath.Join(root, "sys/fs/cgroup")
			memory = min(memory, groupLimit(dir, parts[2], "memory.max"))
			memory = min(memory, groupLimit(dir, parts[2], "memory.high"))
		case parts[1] == "memory":
			memory = min(memory, groupLimit(filepath.Join(root, "sys/fs/cgroup/memory"), parts[2], "memory.limit_in_bytes"))
		}
	}
	return memory
}

// totalMemory returns the total memory in the text of /proc/meminfo.
func totalMemory(text string) int64 {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "MemTotal:" {
			if kb, err := strconv.ParseInt(words[1], 10, 50); err == nil {
				return kb << 10
			}
		}
	}
	return math.MaxInt64
}

// dataLimit returns the soft limit of the data size. Linux counts the heap against it.
func dataLimit(root string) int64 {
	text, _ := os.ReadFile(filepath.Join(root, "proc/self/limits")) // missing on other systems
	_, rest, _ := strings.Cut(string(text), "Max data size")
	soft, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	if n, err := strconv.ParseInt(soft, 10, 64); err == nil { // "unlimited" is no limit
		return n
	}
	return math.MaxInt64
}

// groupLimit returns the lowest limit of a control group and the groups above it.
// In a container, the path of the group may lie outside of the mounted directory,
// which then has the limit of the container.
func groupLimit(dir, group, file string) int64 {
	limit := int64(math.MaxInt64)
	for {
		if text, err := os.ReadFile(filepath.Join(dir, group, file)); err == nil {
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 { // "max" is no limit
				limit = min(limit, n)
			}
		}
		if group == "/" || group == "." || group == "" {
			return limit
		}
		group = filepath.Dir(group)
	}
}
