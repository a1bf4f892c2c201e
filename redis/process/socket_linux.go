package process

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// serves reports whether the process is the Redis that INFO describes. It must
// listen on the port of that Redis.
func (p Process) serves(in map[string]string) bool {
	dir := filepath.Join("/proc", strconv.Itoa(p.Pid))
	sockets, ok := openFiles(dir)
	if !ok {
		// The process is in another user namespace. Its title has the port, unless
		// that is disabled in redis.conf.
		title, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		return err == nil && bytes.Contains(title, []byte(":"+in["tcp_port"])) || p.startedWith(in)
	}
	port, _ := strconv.Atoi(in["tcp_port"]) // no socket listens on port 0
	listening := make(map[string]bool)
	for _, name := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(filepath.Join(dir, "net", name)) // without the file, there is no such socket
		for line := range strings.Lines(string(text)) {
			// The fields are: number, local address, remote address, state (0A for
			// listening), five others, inode.
			if f := strings.Fields(line); len(f) > 9 && f[3] == "0A" && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) {
				listening["socket:["+f[9]+"]"] = true
			}
		}
	}
	return slices.ContainsFunc(sockets, func(s string) bool { return listening[s] })
}

// openFiles returns the files and sockets that a process has open. ok is false if
// this process may not read them.
func openFiles(dir string) (names []string, ok bool) {
	links, _ := filepath.Glob(filepath.Join(dir, "fd", "*")) // the pattern is valid
	for _, link := range links {
		if name, err := os.Readlink(link); err == nil {
			names = append(names, name)
		}
	}
	return names, len(names) > 0
}

// startedWith reports whether the process is as old as INFO says.
func (p Process) startedWith(in map[string]string) bool {
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return false
	}
	first, _, _ := strings.Cut(string(text), " ")
	boot, err := strconv.ParseFloat(first, 64)
	start, err2 := strconv.ParseInt(p.start, 10, 64)
	uptime, err3 := strconv.ParseInt(in["uptime_in_seconds"], 10, 64)
	if err != nil || err2 != nil || err3 != nil {
		return false
	}
	age := boot - (time.Duration(start) * clockTick).Seconds()
	return math.Abs(age-float64(uptime)) <= 2
}
