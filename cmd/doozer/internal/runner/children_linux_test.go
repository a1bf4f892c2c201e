package runner

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// The children of a process can be found without the kernel's lists.
func TestTreeOfParents(t *testing.T) {
	t.Parallel()
	s := newScript(t, "sleep 1000 & echo $! >first; sleep 1000 & echo $! >pid; wait")
	stop := make(chan struct{})
	s.Stop = stop
	s.Started = func(pid int) {
		defer close(stop)
		last := s.program()
		first, _ := strconv.Atoi(s.await("first"))
		tree := treeOfParents()
		if got := tree(pid); len(got) != 2 || !slices.Contains(got, first) || !slices.Contains(got, last) {
			t.Errorf("the script has the children %v, want %d and %d", got, first, last)
		}
		if got := tree(s.guard.cmd.Process.Pid); !slices.Contains(got, pid) {
			t.Errorf("the guard has the children %v, want %d among them", got, pid)
		}
	}
	s.run()
}

// inNamespaces is set for tests that rerun has started. Its value has the flags of unshare.
const inNamespaces = "DOOZER_TEST_NAMESPACES"

// rerun runs the tests that match a pattern under unshare.
func rerun(t *testing.T, flags, tests string) {
	need.Program(t, "unshare")
	args := append(strings.Fields(flags), "--map-root-user", os.Args[0], "-test.v", "-test.run="+tests)
	cmd := exec.Command("unshare", args...)
	cmd.Env = append(os.Environ(), inNamespaces+"="+flags)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("%v:\n%s", err, out)
	}
}

// hideListsIfAsked takes the kernel's lists of children from the guard, under TestNoListsOfChildren.
func (s *script) hideListsIfAsked() {
	if os.Getenv(inNamespaces) != "--mount" {
		return
	}
	tasks := fmt.Sprintf("/proc/%d/task", s.guard.cmd.Process.Pid)
	if err := syscall.Mount(s.t.TempDir(), tasks, "", syscall.MS_BIND, ""); err != nil {
		s.t.Error(err)
	}
}

// Servers stop in the same way on a kernel without CONFIG_PROC_CHILDREN.
func TestNoListsOfChildren(t *testing.T) {
	t.Parallel()
	rerun(t, "--mount", "TestServerStopsItsWorkers/^(server|plain_server|dies_dies_server|forwards_traps_server)$|"+
		"TestInterruptedServer/^server|TestLossStopsWorkers")
}

// A server gets SIGTERM even if /proc shows the processes of another pid namespace.
func TestProcOfAnotherNamespace(t *testing.T) {
	t.Parallel()
	if os.Getenv(inNamespaces) == "" {
		rerun(t, "--pid --kill-child", t.Name())
		return
	}
	s := newScript(t, "trap 'echo TERM >>log; exit' TERM; "+awaitSignal)
	s.IsServer = true
	s.Grace = 20 * time.Second
	stop := make(chan struct{})
	s.Stop = stop
	s.Started = func(int) {
		s.await("ready")
		close(stop)
	}
	s.expect("TERM")
}
