package boot

import (
	"fmt"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// newestLevel is the newest level that this program supports. A level is a single
// number for all formats on disk, in the log and between nodes, and for their
// meaning. Nodes write in the format of the cluster's level. An operator raises the
// level when all nodes support the next one; until then, each node can return to
// the previous version. To introduce a format, increase newestLevel, and write the
// format only from that level on.
const newestLevel = 2 // all older levels are supported too

// checkLevel returns an error if this program does not support the level of its
// cluster.
func (n *Node) checkLevel() error {
	level := 0
	n.machine.View(func(st *store.Store) { level = ctl.Level(st) })
	if level <= newestLevel {
		return nil
	}
	return fmt.Errorf("data directory %s: the cluster has level %d, and this doozerd speaks up to level %d: use a newer one%s",
		n.cfg.DataDir, level, newestLevel, n.otherVersions())
}

// levelOf returns the level in a message, where 0 means 1.
func levelOf(n uint32) int { return max(1, int(n)) }

// checkJoinLevel rejects a joining node that does not support the level of this
// cluster.
func (n *Node) checkJoinLevel(r *doozerpb.JoinRequest) *doozerpb.Error {
	now := 0
	n.machine.View(func(st *store.Store) { now = ctl.Level(st) })
	switch newest, oldest := levelOf(r.GetLevel()), levelOf(r.GetOldestLevel()); {
	case newest < now:
		return badRequest("the cluster has level %d, and doozerd %s speaks up to level %d: use a newer one, such as %s, which node %s runs",
			now, r.GetVersion(), newest, n.cfg.Version, n.id.Name)
	case oldest > now:
		return badRequest("the cluster has level %d, and doozerd %s needs level %d: use an older one, such as %s, which node %s runs, or raise the level first",
			now, r.GetVersion(), oldest, n.cfg.Version, n.id.Name)
	}
	return nil
}

// levelReminder returns a reminder if this node leads and the level can be raised.
func (n *Node) levelReminder() (what string) {
	if n.consensus.Leader() == n.id.ID {
		n.machine.View(func(st *store.Store) { what = ctl.LevelReminder(st) })
	}
	return what
}

// checkFirstVersion rejects membership changes while a node of the first version is
// connected. That version knows only the first members; as the leader, it would
// send nothing to a new node.
func (n *Node) checkFirstVersion() *doozerpb.Error {
	for _, f := range n.nodes() {
		if p, ok := n.transport.Peer(f.ID); ok && p.Past == nil && n.transport.Connected(f.ID) {
			return badRequest("node %s runs doozerd %s, which supports only the first members: upgrade it first", f.Name, f.Version)
		}
	}
	return nil
}
