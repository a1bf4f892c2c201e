package drill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/strace"
	"github.com/doozer-store/doozer/drill/testbed"
)

// requirement checks a requirement that a drill has on the machine. It returns "" if the
// requirement is met. Otherwise it returns what is missing and how to get it.
type requirement func() string

// needsStrace requires a working strace, which injects faults into system calls of other
// processes.
var needsStrace = sync.OnceValue(func() string {
	if err := strace.Probe(); err != nil {
		return err.Error()
	}
	return ""
})

// badDisk is a fault of a system call that writes to the disk.
type badDisk struct {
	// kind is the Fault.Kind in the report. fault is the fault to inject, in the syntax of strace.
	kind, fault string
	file        string // name in the data directory; empty means all files
	// exitMessage matches the node's output when the fault makes it exit. It is
	// empty if the node should keep running.
	exitMessage string
	description string // for the report
}

// inject injects the fault into the selected nodes.
func (b badDisk) inject(w selector) step {
	return func(env *runEnv) {
		for _, n := range notDown(env, w(env)) {
			var files []string
			if b.file != "" {
				files = []string{filepath.Join(n.DataDir(), b.file)}
			}
			undo, err := n.Inject(b.fault, files...)
			env.noError(err)
			env.markDown(n)
			env.addFault(b.kind, func() {
				if b.exitMessage != "" {
					env.checkDiskExit(n, b.exitMessage)
				}
				undo()
				if !n.Running() {
					n.Start()
				}
			}, "%s of %s", b.description, env.label(n))
		}
	}
}

// checkDiskExit waits until a node exits because of its disk, and checks the reason
// that it logged.
func (env *runEnv) checkDiskExit(n *testbed.Node, words string) {
	var err error
	status := n.ExitStatus()
	out := n.Output()
	if status == 0 {
		err = fmt.Errorf("node %s exited with status 0 although its disk failed", n.Name)
	} else if !regexp.MustCompile(words).MatchString(out) {
		err = fmt.Errorf("node %s exited with status %d without the message %q:\n%s", n.Name, status, words, n.Tail(20))
	}
	env.addCheck("the node exits on a bad disk", err, "node %s: %s", n.Name, lastLine(n.Output()))
}

const (
	stallTime  = 1500 * time.Millisecond
	syncError  = "input/output error"
	spaceError = "no space left"
)

// stallSyncs delays every fdatasync by stallTime.
func stallSyncs(w selector) step {
	return badDisk{
		kind:        "slow fsync",
		fault:       fmt.Sprintf("fdatasync:delay_enter=%d", stallTime.Microseconds()),
		description: fmt.Sprintf("each fdatasync takes %v", stallTime),
	}.inject(w)
}

// slowSyncsSlightly delays every sync by a few milliseconds.
func slowSyncsSlightly(w selector) step {
	return func(env *runEnv) {
		by := time.Duration(5+env.rand.IntN(40)) * time.Millisecond
		slowSyncs(w, by)(env)
	}
}

// slowSyncs delays every sync of the selected nodes. Unlike with stallSyncs, they must keep
// working, so it clears the marks of nodes that are down, which inject has set.
func slowSyncs(w selector, by time.Duration) step {
	disk := badDisk{
		kind:        "slow fsync",
		fault:       strace.SlowSyncs(by),
		description: fmt.Sprintf("%v more for each sync", by),
	}
	return func(env *runEnv) {
		disk.inject(w)(env)
		clear(env.down)
		env.beginPhase()
	}
}

// failSyncs makes every fdatasync fail.
func failSyncs(w selector) step {
	return badDisk{kind: "failing fsync", fault: "fdatasync:error=EIO", exitMessage: syncError, description: "fdatasync fails"}.inject(w)
}

// outOfSpace makes all writes to files fail with ENOSPC.
func outOfSpace(w selector) step {
	return badDisk{kind: "full disk", fault: "pwrite64:error=ENOSPC", exitMessage: spaceError, description: "writes fail with ENOSPC"}.inject(w)
}

// noRoomForState makes writes to a node's state.db fail with ENOSPC. Writes to the
// log succeed, because a log on a full disk can still use the space that it has
// allocated. So the node runs until its next checkpoint.
func noRoomForState(w selector) step {
	return badDisk{
		kind:        "full disk",
		fault:       "pwrite64:error=ENOSPC",
		file:        "state.db",
		exitMessage: spaceError,
		description: "writes to state.db fail with ENOSPC",
	}.inject(w)
}

// needsTmpfs requires permission to mount a tmpfs.
var needsTmpfs = sync.OnceValue(func() string {
	dir, err := os.MkdirTemp("", "doozer-drill-")
	if err != nil {
		return err.Error()
	}
	defer os.RemoveAll(dir)
	if err := mountTmpfs(dir, 1<<20); err != nil {
		return "can't mount a small file system: run as root (" + err.Error() + ")"
	}
	if err := unmount(dir); err != nil {
		return err.Error()
	}
	return ""
})

// tmpfsBytes has room for the current and the next segment of the log, and for a
// small state.
const tmpfsBytes = 160 << 20

// mount mounts a small file system for each of the last nodes. It must be called
// before they start.
func (s *clusterSettings) mount(c *testbed.Cluster) {
	nodes := c.Nodes()
	for _, n := range nodes[len(nodes)-s.tmpfsNodes:] {
		err := os.MkdirAll(n.DataDir(), 0o755)
		if err == nil {
			err = mountTmpfs(n.DataDir(), tmpfsBytes)
		}
		if err != nil {
			c.TB().Fatalf("mount a small file system for node %s: %v", n.Name, err)
		}
		c.TB().Cleanup(func() { _ = unmount(n.DataDir()) })
	}
}

// fillDisk fills up the small file system of a node. The node may keep running if it
// needs no more space. Otherwise it must exit with the reason. Once it has space
// again, it must work as before.
func fillDisk(env *runEnv) {
	env.leader()
	nodes := env.cluster.Nodes()
	n := nodes[len(nodes)-1]
	filler := filepath.Join(n.DataDir(), "filler")
	env.markDown(n)
	if err := fill(filler); err != nil {
		env.cluster.TB().Fatalf("fill the disk of node %s: %v", n.Name, err)
	}
	env.addFault("full disk", func() {
		if err := os.Remove(filler); err != nil {
			env.cluster.TB().Fatalf("free the disk of node %s: %v", n.Name, err)
		}
		if env.writesAgain(n) {
			env.addCheck("a full disk", nil, "node %s kept running", n.Name)
			return
		}
		env.checkDiskExit(n, spaceError)
		n.Start()
	}, "disk of %s full", env.label(n))
}

// writesAgain waits until a node makes a new checkpoint or exits, and reports
// whether it is running. A node that failed because of the full disk may still be
// shutting down.
func (env *runEnv) writesAgain(n *testbed.Node) bool {
	var before client.NodeStatus
	env.await("node "+n.Name+" reports its status, or has exited", func() bool {
		before = env.cluster.Status()[n.Name]
		return before.Reachable || !n.Running()
	})
	env.await("node "+n.Name+" makes checkpoints again, or has exited", func() bool {
		return !n.Running() || env.cluster.Status()[n.Name].CheckpointIndex > before.CheckpointIndex
	})
	return n.Running()
}

// fill writes to a file until the disk is full.
func fill(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	for size := 1 << 20; size >= 512; {
		if _, err := f.Write(make([]byte, size)); errors.Is(err, errNoSpace) {
			size /= 2
		} else if err != nil {
			return err
		}
	}
	return nil
}
