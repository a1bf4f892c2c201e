package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// inject injects a fault into a system call of a running node until undo is called.
// It skips the test if the machine doesn't support this.
func inject(t *testing.T, n *testbed.Node, fault string) (undo func()) {
	t.Helper()
	undo, err := n.Inject(fault)
	if errors.Is(err, testbed.ErrNoInject) {
		need.Skip(t, err.Error())
	} else if err != nil {
		t.Fatal(err)
	}
	return undo
}

// TestStalledDisk delays every fdatasync of the leader for many seconds. The leader
// must give up leadership, and the other nodes must continue.
func TestStalledDisk(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	const stall = 30 * time.Second
	c := start(t, testbed.Options{})
	load := startLoad(loadOptions{writers: 8, clients: clients(c, 2)})
	load.await(t, 200)
	leader := c.Leader()
	var undo func()
	gap := load.gap(t, 200, func() {
		undo = inject(t, leader, fmt.Sprintf("fdatasync:delay_enter=%d", stall.Microseconds()))
		// Until another node leads, the other two nodes can still commit entries
		// that the stalled leader sends them.
		testbed.Eventually(t, stall, "another node leads", func() (bool, string) {
			now := c.Leader()
			return now != leader, "node " + now.Name + " leads"
		})
	})
	t.Logf("fdatasync of the leader takes %v: %v without a successful write", stall, gap.Round(time.Millisecond))
	if gap >= stall {
		t.Errorf("writes waited for the stalled disk: %v", gap)
	}
	undo()
	load.await(t, 200)
	verify(c, c.Client(), loadDir, load.stop())
}
