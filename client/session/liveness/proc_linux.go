package liveness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/sys/procfs"
)

// identify describes processes of this host, so that other processes on the host
// can find out whether they still run. It returns no processes if it can't describe
// them all.
func identify(pids []int) (boot, ns string, procs []Proc) {
	boot, ns, err := localSystem()
	if err != nil {
		return "", "", nil
	}
	for _, pid := range pids {
		start, err := startTime(pid)
		if err != nil {
			return "", "", nil
		}
		procs = append(procs, Proc{Pid: pid, Start: start})
	}
	return boot, ns, procs
}

// firstTimeNamespace is the kernel's name for the time namespace in which a machine boots.
const firstTimeNamespace = "time:[4026531834]"

// localSystem identifies the running system, and the namespaces in which this process sees pids
// and start times. The kernel adds the offset of the reader's time namespace to each start time.
func localSystem() (boot, ns string, err error) {
	if !procfs.IsOwn() {
		return "", "", errOtherHost
	}
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", "", err
	}
	ns, err = os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return "", "", err
	}
	timeNS, err := os.Readlink("/proc/self/ns/time")
	switch {
	case errors.Is(err, os.ErrNotExist): // the kernel has no time namespaces
	case err != nil:
		return "", "", err
	case timeNS != firstTimeNamespace:
		ns += " " + timeNS
	}
	return strings.TrimSpace(string(id)), ns, nil
}

// startTime returns the start time of a process in clock ticks since boot.
func startTime(pid int) (uint64, error) {
	start, _, err := readStat(pid)
	return start, err
}

// readStat returns fields 22 (start time) and 3 (state) of /proc/PID/stat. The
// process name in field 2 may contain any character, so the fields are counted from
// its closing parenthesis.
func readStat(pid int) (start uint64, state string, err error) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return 0, "", err
	}
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if end < 0 || len(fields) < 20 {
		return 0, "", fmt.Errorf("/proc/%d/stat: %q", pid, stat)
	}
	start, err = strconv.ParseUint(fields[19], 10, 64)
	return start, fields[0], err
}

// mayHaveExited reports whether no process of r is seen running on this host. If
// so, awaitExit may return soon.
func mayHaveExited(r *Record) bool {
	for _, p := range r.Procs {
		if start, state, err := readStat(p.Pid); err == nil && start == p.Start && state != "Z" {
			return false
		}
	}
	return len(r.Procs) > 0
}

// awaitExit returns nil when all processes of r are known to have exited. This
// works only for processes that were started on this host, since its last boot, in
// the same pid and time namespaces. It also works for an earlier namespace with the
// same number, because all its processes have exited. In all other cases, before
// Linux 5.10, and when ctx is done, awaitExit returns an error.
func awaitExit(ctx context.Context, r *Record) error {
	if inBubble() {
		return errOtherHost
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	boot, ns, err := localSystem()
	if err != nil {
		return err
	}
	if len(r.Procs) == 0 || r.Boot != boot || r.NS != ns || r.Host != host {
		return errOtherHost
	}
	for _, p := range r.Procs {
		if err := p.awaitExit(ctx); err != nil {
			return err
		}
	}
	t := time.NewTimer(exitGrace)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitExit waits for the exit of one process. It polls a pidfd, which becomes
// readable when the last thread has exited, even before the process is reaped.
func (p Proc) awaitExit(ctx context.Context) error {
	fd, err := unix.PidfdOpen(p.Pid, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "pidfd")
	defer file.Close()
	// The descriptor refers to the process that has this pid now. If that is
	// another process, the expected one has exited. A missing file proves nothing,
	// because /proc may hide the processes of other users.
	start, err := startTime(p.Pid)
	if err == nil && start != p.Start {
		return nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	ended := false
	err = conn.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		ended = err == nil && n == 1
		return ended
	})
	if ended {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("pidfd of %d: %w", p.Pid, err)
}
