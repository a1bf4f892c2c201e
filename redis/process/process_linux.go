package process

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/sys/procfs"
)

// clockTick is the unit of times in /proc. Linux uses hundredths of a second on all
// machines.
const clockTick = 10 * time.Millisecond

// Process identifies the process of a Redis on this host. The zero value stands for
// a missing or unidentified process.
type Process struct {
	Pid   int
	start string
	// files are the paths at which the agent may find the RDB file that the process
	// itself, not a child, is writing.
	files []string
}

// Find returns the process that INFO describes if it runs on this host. It must
// be a Redis that listens on the port, and addr, the remote end of a connection
// to it, must be an address of this host. dir is the directory of its data.
//
// Otherwise the Pid of the result is 0. Saving may still work, since containers can share dir.
func Find(addr net.Addr, dir string, in map[string]string) Process {
	pid, err := strconv.Atoi(in["process_id"])
	if err != nil || pid < 1 {
		return Process{}
	}
	temp := "temp-" + in["process_id"] + ".rdb"
	unknown := Process{files: []string{filepath.Join(dir, temp)}}
	if !isLocal(addr) || !procfs.IsOwn() {
		return unknown
	}
	name, err := programOf(in["process_id"])
	if err != nil || !strings.Contains(name, "redis") && !strings.Contains(name, "valkey") {
		return unknown
	}
	p := Process{Pid: pid, files: []string{filepath.Join("/proc", in["process_id"], "cwd", temp), filepath.Join(dir, temp)}}
	fields := p.stat()
	if len(fields) < 20 {
		return unknown
	}
	p.start = fields[19]
	if !p.serves(in) {
		return unknown
	}
	return p
}

// programOf returns the name of a process's program. For a process in another user
// namespace, the link to the program is unreadable, but the process name is not.
// Debian's unit for Redis creates such a namespace (PrivateUsers=true).
func programOf(pid string) (string, error) {
	if exe, err := os.Readlink("/proc/" + pid + "/exe"); err == nil {
		return filepath.Base(strings.TrimSuffix(exe, " (deleted)")), nil
	}
	name, err := os.ReadFile("/proc/" + pid + "/comm")
	return string(name), err
}

// isLocal reports whether addr is an address of this host.
func isLocal(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return false
	}
	ip := tcp.IP
	if ip.IsLoopback() {
		return true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
			return true
		}
	}
	return false
}

// stat returns the fields of /proc/PID/stat, starting with the state.
func (p Process) stat() []string { return readStat("/proc/" + strconv.Itoa(p.Pid) + "/stat") }

func readStat(path string) []string {
	text, _ := os.ReadFile(path) // a process that has exited has no fields
	return statFields(text)
}

func statFields(text []byte) []string {
	return strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
}

// CPU returns the processor time of the main thread, which executes the commands, and that of
// all threads except those of io-threads. These spin while they wait for a main thread that hangs.
func (p Process) CPU() (main, all time.Duration) {
	if p.Pid == 0 {
		return 0, 0
	}
	pid := strconv.Itoa(p.Pid)
	tasks := "/proc/" + pid + "/task/"
	total := p.stat() // includes threads that have ended
	if len(total) < 20 || total[19] != p.start {
		return 0, 0
	}
	all = timeIn(total)
	threads, _ := os.ReadDir(tasks) // the process may have exited
	for _, thread := range threads {
		text, _ := os.ReadFile(tasks + thread.Name() + "/stat")
		if bytes.Contains(text, []byte(" (io_thd_")) {
			all -= timeIn(statFields(text))
		} else if thread.Name() == pid {
			main = timeIn(statFields(text))
		}
	}
	return main, all
}

// timeIn returns the processor time in the fields f of a stat file.
func timeIn(f []string) time.Duration {
	if len(f) < 20 {
		return 0
	}
	user, _ := strconv.ParseInt(f[11], 10, 64)
	sys, _ := strconv.ParseInt(f[12], 10, 64)
	return time.Duration(user+sys) * clockTick
}

// Saving returns the size of the RDB file that the process itself is writing, for
// SAVE or before it exits. It is zero if there is no such file.
func (p Process) Saving() int64 {
	for _, f := range p.files {
		if st, err := os.Stat(f); err == nil {
			return st.Size()
		}
	}
	return 0
}

// Gone reports whether the process has exited, as far as that is visible. It
// returns true for an unidentified process.
func (p Process) Gone() bool {
	if p.Pid == 0 {
		return true
	}
	f := p.stat()
	return len(f) < 20 || f[19] != p.start || f[0] == "Z" || f[0] == "X"
}

// Wait waits until the process exits. It returns false if ctx is done first, or if the
// process can't be watched.
func (p Process) Wait(ctx context.Context) (exited bool) {
	if p.Pid == 0 {
		return false
	}
	fd, err := unix.PidfdOpen(p.Pid, 0)
	if err != nil {
		return errors.Is(err, unix.ESRCH)
	}
	// Go's poller takes only descriptors that don't block.
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return false
	}
	f := os.NewFile(uintptr(fd), "pidfd")
	defer f.Close()
	stop := context.AfterFunc(ctx, func() { f.Close() })
	defer stop()
	raw, err := f.SyscallConn()
	if err != nil {
		return false
	}
	return raw.Read(func(uintptr) bool { return p.Gone() }) == nil
}

// ErrUnknown means that the process was not found on this host.
var ErrUnknown = errors.New("its process is not known to be on this host")

// Kill kills the process and waits until it has exited. sent reports that the
// process got the signal or had already exited. It then executes nothing more, even
// if it does not exit in time.
func (p Process) Kill(ctx context.Context) (sent bool, err error) {
	if p.Pid == 0 {
		return false, ErrUnknown
	}
	if p.Pid == 1 {
		return false, errors.New("the first process of a container ignores SIGKILL from inside")
	}
	fd, err := unix.PidfdOpen(p.Pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	// The descriptor refers to the process that has the id now. Kill it only if
	// that is the intended process.
	if f := p.stat(); len(f) < 20 || f[19] != p.start {
		return true, nil
	}
	if err := unix.PidfdSendSignal(fd, syscall.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return false, err
	}
	for ctx.Err() == nil {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 20)
		if n == 1 && err == nil {
			return true, nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return true, err
		}
	}
	return true, ctx.Err()
}
