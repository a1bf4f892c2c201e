package readiness

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/doozer-store/doozer/client"
)

// healthy returns the statuses of the voters a, b and c, and of the standby d. All have entry 10.
func healthy() []client.NodeStatus {
	names := []string{"a", "b", "c", "d"}
	var nodes []client.NodeStatus
	for i, name := range names {
		n := client.NodeStatus{
			ID: uint64(i + 1), Name: name, Addr: name + ":1", Reachable: true,
			Role: client.RoleFollower, Term: 5, AppliedIndex: 10, History: []byte("now"), DiskFree: segmentBytes,
		}
		for j, name := range names {
			n.Members = append(n.Members, client.Member{ID: uint64(j + 1), Name: name, Voter: j < 3, Connected: true, Match: 10})
		}
		nodes = append(nodes, n)
	}
	nodes[0].Role = client.RoleLeader
	return nodes
}

func TestClusterStatus(t *testing.T) {
	type nodes = []client.NodeStatus
	const yes = "<nil>"
	for _, c := range []struct {
		change func(n nodes)
		want   string
	}{
		{func(nodes) {}, yes},
		{func(n nodes) { n[3].Reachable = false }, yes},
		{func(n nodes) { n[1].Warning = "the link from b to d at d:2 is broken" }, yes},
		{func(n nodes) { n[1].DiskFree = 0 }, yes}, // unknown
		{func(n nodes) { n[1].DiskFree, n[1].Warning = 0, "make room" }, "b (2) has a full disk, and may exit at any write"},
		{func(n nodes) { n[1].DiskFree, n[1].Warning = 1<<20, "make room" }, "b (2) has a full disk, and may exit at any write"},
		{func(n nodes) { n[3].DiskFree, n[3].Warning = 0, "make room" }, yes},
		{func(n nodes) { n[2].Members[1].Connected = false }, "c (3) has no direct link to b"},
		{func(n nodes) { n[2].Members[1].Relayed = true }, "c (3) has no direct link to b"},
		{func(n nodes) { n[1].Reachable = false }, "b (2) does not answer this machine"},
		{func(n nodes) { n[1].ID = 9 }, "b (2) does not answer this machine"},
		{func(n nodes) { n[1].NotReady = "stopping" }, "b (2) is not ready: stopping"},
		{func(n nodes) { n[2].Role, n[2].Term = client.RoleLeader, 4 }, "c (3) does not follow the leader"},
		{func(n nodes) { n[0] = client.NodeStatus{Addr: "a:1", Err: io.EOF} }, "no leader answers; a:1: EOF"},
		{func(n nodes) { n[0].Role = client.RoleCandidate }, "no leader answers"},
		{func(n nodes) { n[1].History = []byte("old") }, "a:1 and b:1 belong to different clusters or timelines"},
		{func(n nodes) { n[0].Members[2].Voter = false }, "writes need every voter: a, b"},
		{func(n nodes) { n[0].Change = "b, c: promoted to voter" }, "the leader says: b, c: promoted to voter"},
		{func(n nodes) { n[0].Members[0].Match = 9 }, "a (1) has not stored a test write"},
		{func(n nodes) { n[2].AppliedIndex = 9 }, "c (3) has not stored a test write"},
	} {
		n := healthy()
		c.change(n)
		cs, err := newClusterStatus(n)
		if err == nil {
			err = cs.checkVoters()
		}
		if err == nil {
			err = cs.checkStored(10)
		}
		if got := fmt.Sprint(err); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestTooSmall(t *testing.T) {
	for _, c := range []struct {
		asked, members int
		want           bool
	}{{1, 1, true}, {2, 2, true}, {3, 1, false}, {1, 3, false}} {
		n := healthy()[:c.asked]
		n[0].Members = n[0].Members[:c.members]
		cs, err := newClusterStatus(n)
		if err != nil {
			t.Fatal(err)
		}
		if err := cs.checkVoters(); err == nil || errors.Is(err, ErrTooSmall) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
