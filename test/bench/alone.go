package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

// This file has the workloads of a single caller: a program, or a shell.

// Positions of a caller, as the distance of its server's index from the leader's.
const atLeader, atFollower = 0, 1

// pinnedSystem is a system whose connections all use one server.
type pinnedSystem struct {
	raftSystem
	server int
}

func (p pinnedSystem) dial(int) (conn, error) { return p.dialOnly(p.server) }

// aloneWorkload returns a workload in which one caller repeats an operation at a position. The
// operation is a key of operations, or "lock".
func aloneWorkload(op string, position int) *workload {
	name := op + map[int]string{atLeader: "-at-leader", atFollower: "-at-follower"}[position]
	return &workload{name: name, group: "alone", needsFiles: true, do: func(s system, o *options) (figures, error) {
		return withSameLeader(s, func(leader int) (figures, error) {
			pinned := pinnedSystem{s.(raftSystem), (leader + position) % len(s.nodes())}
			if op == "lock" {
				return uncontendedLocks(pinned, o, 1, 1)
			}
			return throughput(pinned, o, op, 1, 1)
		})
	}}
}

// withSameLeader calls measure with the index of the leader. It fails if another server leads
// afterwards.
func withSameLeader(s system, measure func(leader int) (figures, error)) (figures, error) {
	before, err := awaitLeader(s)
	if err != nil {
		return nil, err
	}
	f, err := measure(before)
	if err != nil {
		return nil, err
	}
	after, err := awaitLeader(s)
	if err == nil && after != before {
		err = errors.New("the leader changed during the measurement")
	}
	return f, err
}

// shellWorkload returns a workload that runs doozer or etcdctl with these arguments, again and
// again.
func shellWorkload(doozerArgs, etcdArgs []string) *workload {
	return &workload{name: "shell-" + doozerArgs[0], group: "alone", needsFiles: true, do: func(s system, o *options) (figures, error) {
		args := doozerArgs
		if _, ok := s.(*etcd); ok {
			args = etcdArgs
		}
		return withSameLeader(s, func(leader int) (figures, error) {
			return repeatCommand(o, commandLine(s, o, leader, args...))
		})
	}}
}

// commandLine returns a call of doozer or etcdctl that has the address of one server.
func commandLine(s system, o *options, server int, args ...string) []string {
	if e, ok := s.(*etcd); ok {
		return slices.Concat([]string{filepath.Join(o.bin, "etcdctl"), "--endpoints", e.addrs[server]}, args)
	}
	return slices.Concat([]string{filepath.Join(o.bin, "doozer"), "-a", s.(*doozer).addrs[server]}, args)
}

// repeatCommand measures the time from the start of a command to its exit.
func repeatCommand(o *options, argv []string) (figures, error) {
	// With a pipe, Run would also wait for the command's children, which a shell doesn't do.
	log, err := os.Create(filepath.Join(o.dir, "shell.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	times := newHistogram()
	warm := time.Now().Add(o.warmup)
	for times.n() == 0 || time.Since(warm) < o.duration {
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Stderr = log
		start := time.Now()
		if err := cmd.Run(); err != nil {
			return nil, fmt.Errorf("%s: %w: %s", cmd, err, testbed.Tail(log.Name(), 5))
		}
		if start.After(warm) {
			times.add(time.Since(start))
		}
	}
	return latencies(times), nil
}
