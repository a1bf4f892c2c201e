package boot

import (
	"context"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// ErrRemoved is wrapped by the error of a node that was removed from its cluster.
// Its data directory is useless, and restarting the node does not help.
var ErrRemoved = datadir.ErrRemoved

// notifyMembers wakes the follower, the controller, the registrar and the server's
// health check after a possible change of the members, or of the files below
// /ctl/node or /ctl/cluster. It does not block.
func (n *Node) notifyMembers() { wake(n.peersChanged, n.control.wake, n.registrar.wake, n.newLeaders) }

// onMembers is called when the members have changed. It does not block.
func (n *Node) onMembers(m consensus.Members) {
	n.verifier.voters.Store(&m.Voters)
	wake(n.clocks.wake)
	n.notifyMembers()
}

// follower applies changes of the members to this node.
type follower struct {
	*member
	stop stopper
}

// run keeps the addresses of the transport's peers up to date with /ctl/node,
// and stops this node when it is removed. It returns when ctx is done.
func (f *follower) run(ctx context.Context) {
	role := "" // this node's role; "" until it is a member
	for {
		m := f.consensus.Members()
		if is := ctl.IsMember(m, f.id.ID); role != "" && !is {
			why := ""
			f.machine.View(func(st *store.Store) { why = ctl.OwnRemoval(st, f.id.ID, m) })
			f.stop.failRemoved(why)
			return
		} else if now := ctl.RoleOf(m, f.id.ID); is && now != role {
			if role != "" || f.id.Joined() {
				f.log.Info("this node is now a "+now, "node", f.id.Name)
			}
			role = now
		}
		if err := f.update(m); err != nil {
			f.log.Error("can't save the addresses of the other nodes", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-f.peersChanged:
		}
	}
}

func (f *follower) update(m consensus.Members) error {
	files := map[uint64]*ctl.Node{}
	for _, node := range f.nodes() {
		files[node.ID] = node
		if node.ID == f.id.ID || node.Name == "" || node.PeerAddr == "" {
			continue
		}
		addr, err := f.roster.SetListed(node.ID, node.Name, node.PeerAddr)
		if err != nil {
			return err
		}
		f.transport.SetPeer(node.ID, addr)
	}
	if !f.isListed(files[f.id.ID]) {
		return nil
	}
	last := uint64(0)
	f.machine.View(func(st *store.Store) { last = ctl.LastID(st, nil, m) })
	for id := range f.roster.Peers() {
		if id <= last && files[id] == nil && !ctl.IsMember(m, id) { // nodes with higher ids may have joined after this node's state
			f.transport.RemovePeer(id)
			if err := f.roster.Drop(id); err != nil {
				return err
			}
		}
	}
	return nil
}
