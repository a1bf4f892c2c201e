package runner

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/internal/sys/procfs"
)

// A processTree returns the children of a process.
type processTree func(pid int) []int

// readProcessTree returns the tree for one search. It is empty if /proc shows other processes.
func readProcessTree() processTree {
	if !procfs.IsOwn() {
		return func(int) []int { return nil }
	}
	if _, err := os.Stat("/proc/thread-self/children"); err != nil {
		return treeOfParents()
	}
	return listedChildren
}

// children returns the process ids of this process's children.
func children() []int { return readProcessTree()(os.Getpid()) }

// listedChildren reads the kernel's lists of children, which need CONFIG_PROC_CHILDREN.
func listedChildren(pid int) (pids []int) {
	dir := fmt.Sprintf("/proc/%d/task/", pid)
	tasks, _ := os.ReadDir(dir)
	for _, t := range tasks {
		text, _ := os.ReadFile(dir + t.Name() + "/children")
		for f := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(f); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// treeOfParents reads the parent of every process. That works on all kernels, but takes longer
// on a machine with many processes.
func treeOfParents() processTree {
	byParent := make(map[int][]int)
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			parent := parentOf(pid)
			byParent[parent] = append(byParent[parent], pid)
		}
	}
	return func(pid int) []int { return byParent[pid] }
}

// parentOf returns the parent of a process, or 0 if it is gone.
func parentOf(pid int) int {
	parent, _ := strconv.Atoi(statusField(pid, "PPid"))
	return parent
}

// childrenInGroup returns the children of a process that are in its process group.
func (tree processTree) childrenInGroup(pid int) (pids []int) {
	group := groupOf(pid)
	for _, child := range tree(pid) {
		if groupOf(child) == group {
			pids = append(pids, child)
		}
	}
	return pids
}
