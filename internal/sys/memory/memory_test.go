package memory

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
)

func TestUsable(t *testing.T) {
	const machine = "MemTotal:       8388608 kB\nMemFree: 1 kB\n"
	for _, row := range []struct {
		name  string
		files map[string]string
		want  int64
	}{
		{"unknown", nil, math.MaxInt64},
		{"a machine", map[string]string{"proc/meminfo": machine}, 8 << 30},
		{"ulimit -d", map[string]string{"proc/meminfo": machine,
			"proc/self/limits": "Max file size  unlimited  unlimited  bytes\nMax data size  2147483648  unlimited  bytes\n"}, 2 << 30},
		{"no ulimit -d", map[string]string{"proc/meminfo": machine, "proc/self/limits": "Max data size  unlimited  unlimited  bytes\n"}, 8 << 30},
		{"a service", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/system.slice/doozerd.service\n",
			"sys/fs/cgroup/system.slice/doozerd.service/memory.max": "2147483648\n"}, 2 << 30},
		{"a service without a limit", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/system.slice/doozerd.service\n",
			"sys/fs/cgroup/system.slice/doozerd.service/memory.max": "max\n"}, 8 << 30},
		{"a service in a limited slice", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/system.slice/doozerd.service\n",
			"sys/fs/cgroup/system.slice/memory.max": "1073741824\n", "sys/fs/cgroup/system.slice/doozerd.service/memory.max": "2147483648\n"}, 1 << 30},
		{"a throttled service", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/a\n",
			"sys/fs/cgroup/a/memory.high": "1073741824\n", "sys/fs/cgroup/a/memory.max": "2147483648\n"}, 1 << 30},
		{"a container", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"a container with version 1", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "9:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n"}, 512 << 20},
		{"version 1 without a limit", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "4:memory:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 8 << 30},
	} {
		t.Run(row.name, func(t *testing.T) {
			root := t.TempDir()
			for name, text := range row.files {
				path := filepath.Join(root, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if got := systemLimit(root, math.MaxInt64); got != row.want {
				t.Errorf("%d, want %d", got, row.want)
			}
		})
	}
	if Usable() < 1<<20 {
		t.Error("the memory of this machine is unknown")
	}
	if got := systemLimit(t.TempDir(), 8<<30); got != 8<<30 {
		t.Errorf("8 GiB without /proc: %d", got)
	}
}

func TestLimitRuntime(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	usable := Usable()
	LimitRuntime()
	if got := debug.SetMemoryLimit(-1); got != runtimeShare(usable, dataLimit("/")) {
		t.Errorf("the runtime has %d of %d bytes", got, usable)
	}
	if got := Usable(); got != usable {
		t.Errorf("the limit has lowered the usable memory from %d to %d", usable, got)
	}

	share := debug.SetMemoryLimit(-1)
	for _, row := range []struct {
		env             string
		runtime, usable int64
	}{
		{"100MiB", 100 << 20, 100 << 20},
		{"104857600B", 100 << 20, 100 << 20},
		{fmt.Sprint(usable), share, usable},
		{"900TiB", share, usable},
		{"off", share, usable},
	} {
		t.Setenv("GOMEMLIMIT", row.env)
		debug.SetMemoryLimit(math.MaxInt64)
		LimitRuntime()
		if got := debug.SetMemoryLimit(-1); got != row.runtime || Usable() != row.usable {
			t.Errorf("GOMEMLIMIT=%s: the runtime has %d of %d bytes, want %d of %d", row.env, got, Usable(), row.runtime, row.usable)
		}
	}
}

func TestRuntimeShare(t *testing.T) {
	for _, c := range []struct{ usable, data, want int64 }{ // in MiB
		{64, 1 << 20, 32}, {512, 1 << 20, 448}, {2048, 1 << 20, 1888}, {1024, 1024, 832},
	} {
		if got := runtimeShare(c.usable<<20, c.data<<20) >> 20; got != c.want {
			t.Errorf("%d of %d MiB, with ulimit -d at %d; want %d", got, c.usable, c.data, c.want)
		}
	}
}
