package consensus

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// learner is the id of a member for which no node runs.
const learner = 9

// addLearner proposes to add the learner, and retries until a leader accepts the
// change. It asks every node, because one that has failed may still call itself leader.
func (c *cluster) addLearner() {
	c.t.Helper()
	cc := &raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(learner))}
	poll.Until(c.t, "a proposed membership change", func() bool {
		return slices.ContainsFunc(c.ids, func(id uint64) bool {
			n := c.node(id)
			return n != nil && n.proposeAny(cc) == nil
		})
	})
}

// waitForLearner waits until a node lists the learner among the members.
func (c *cluster) waitForLearner(id uint64, when string) {
	c.t.Helper()
	poll.Until(c.t, fmt.Sprintf("the learner on node %d, %s", id, when), func() bool {
		return slices.Equal(c.node(id).storage.confState().GetLearners(), []uint64{learner})
	})
}

// TestSnapshotCarriesMembers sends a membership change to a node in a snapshot. The
// node must know the change even after a restart, and must form a majority when
// another node is lost.
func TestSnapshotCarriesMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		f := makeLagging(t, c)
		c.addLearner()
		l := c.leader()
		c.waitForLearner(l, "while another is away")
		for at := c.hosts[l].log.state().last(); ; {
			behind := true
			for _, id := range c.ids {
				behind = behind && (id == f || c.hosts[id].log.state().base > at)
			}
			if behind {
				break
			}
			c.must(c.leader(), fmt.Sprint("missed ", time.Now()))
		}
		installs := c.hosts[f].machine.installs
		c.start(f)
		c.mustRetry(f, "caught up")
		if c.hosts[f].machine.installs == installs {
			t.Fatal("no snapshot was installed, so the test is void")
		}
		c.waitForLearner(f, "from a snapshot")
		c.stop(f)
		c.start(f)
		c.waitForLearner(f, "after a restart")
		c.leader()
		c.stop(c.followerExcept(f))
		c.mustRetry(f, "without one node")
	})
}

// followerExcept returns a running follower other than f, or the leader if there is
// none.
func (c *cluster) followerExcept(f uint64) uint64 {
	c.t.Helper()
	l := c.leader()
	for _, id := range c.ids {
		if id != f && id != l && c.node(id) != nil {
			return id
		}
	}
	// Only f follows the leader.
	return l
}

// TestCrashAroundConfChange crashes a node before a membership change is in its
// log, while it is in the log but may not be applied, and after it was applied.
// After the restart, all nodes must have the same members, and must continue when
// one is lost.
func TestCrashAroundConfChange(t *testing.T) {
	for _, victim := range []string{"leader", "follower"} {
		for _, moment := range []string{"before it is stored", "after it is stored", "after it is applied"} {
			t.Run(victim+" "+moment, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { crashAroundConfChange(t, victim, moment) })
			})
		}
	}
}

func crashAroundConfChange(t *testing.T, victim, moment string) {
	isChange := func(es []*raftpb.Entry) bool {
		return slices.ContainsFunc(es, func(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange })
	}
	power := errors.New("power cut")
	c := newCluster(t, 3, 1, frequentCheckpoints)
	v := c.leader()
	if victim == "follower" {
		v = c.followers()[0]
	}
	c.must(v, "before")
	stored := false // only used by v's writer
	hook := func(es []*raftpb.Entry) error {
		if stored || moment == "before it is stored" && isChange(es) {
			return power
		}
		stored = isChange(es)
		return nil
	}
	if moment != "after it is applied" {
		c.hosts[v].log.setHook(hook)
	}
	n := c.node(v)
	c.addLearner()
	if moment == "after it is applied" {
		c.waitForLearner(v, "before the crash")
	} else {
		c.writeUntilFailed(n)
	}
	c.stop(v)
	c.start(v)
	c.addLearner() // the crash may have lost the first proposal; adding a member twice is harmless
	for _, id := range c.ids {
		c.waitForLearner(id, "after the restart")
	}
	c.mustRetry(v, "after")
	gone := c.leader()
	c.stop(gone)
	c.mustRetry(c.leader(), "without one node")
	c.start(gone)
	c.waitForLearner(gone, "when it is back")
	c.converge("before")
}

// writeUntilFailed writes on the other nodes until n fails. The disk of n fails at
// the next write or the one after.
func (c *cluster) writeUntilFailed(n *Node) {
	c.t.Helper()
	poll.Until(c.t, "the node to fail", func() bool {
		for _, id := range c.ids {
			if m := c.node(id); m != nil && m.Role() == "leader" {
				c.propose(id, fmt.Sprint("more ", time.Now()), patience)
			}
		}
		select {
		case <-n.Done():
			return true
		default:
			return false
		}
	})
}
