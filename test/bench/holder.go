package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

// idleHolder measures 'doozer lock' or 'etcdctl lock' with default settings, while its command
// sleeps. The figures are sums over all threads of that process and its descendants.
func idleHolder(s system, o *options) (figures, error) {
	leader, err := awaitLeader(s)
	if err != nil {
		return nil, err
	}
	argv := commandLine(s, o, leader, "lock", "idle", "--", "sleep", "3600")
	log := filepath.Join(o.dir, "holder.log")
	holder, err := testbed.StartProcess(log, argv[0], argv[1:]...)
	if err != nil {
		return nil, err
	}
	defer holder.Kill()
	time.Sleep(o.settle)
	pids := withDescendants(holder.Pid())
	if !holder.Running() || len(pids) < 2 {
		return nil, fmt.Errorf("the holder runs no command: %s", testbed.Tail(log, 5))
	}
	defer func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // etcdctl would leave its command behind
		}
	}()
	before, errBefore := contextSwitches(pids)
	busy, errBusy := loadOf(pids, o.idle)
	after, errAfter := contextSwitches(pids)
	if err := errors.Join(errBefore, errBusy, errAfter); err != nil {
		return nil, err
	}
	// A name that ends in /s would mean that more is better.
	return figures{
		"switches a second": float64(after-before) / o.idle.Seconds(),
		"ms a minute":       sum(busy) / 100 * float64(time.Minute.Milliseconds()),
	}, nil
}

// withDescendants returns a process and its descendants.
func withDescendants(pid int) []int {
	pids := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have exited
		for word := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(word)
			pids = append(pids, withDescendants(child)...)
		}
	}
	return pids
}

// contextSwitches returns how often the threads of the processes have left a processor.
func contextSwitches(pids []int) (total int, err error) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		for _, status := range threads {
			for _, name := range []string{"voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"} {
				n, err := strconv.Atoi(procField(status, name))
				if err != nil {
					return 0, fmt.Errorf("%s in %s: %w", name, status, err)
				}
				total += n
			}
		}
	}
	return total, nil
}
