package membership

import (
	"context"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// followNodes keeps the addresses of the transport's peers up to date with /ctl/node,
// and stops this node when it is removed. It returns when ctx is done.
func (m *Member) followNodes(ctx context.Context) {
	role := "" // this node's role; "" until it is a member
	for {
		members := m.consensus.Members()
		if isMember := ctl.IsMember(members, m.id.ID); role != "" && !isMember {
			why := ""
			m.machine.View(func(st *store.Store) { why = ctl.ExplainRemoval(st, m.id.ID, members) })
			m.failRemoved(why)
			return
		} else if newRole := ctl.RoleOf(members, m.id.ID); isMember && newRole != role {
			if role != "" || m.id.Joined() {
				m.log.Info("this node is now a "+newRole, "node", m.id.Name)
			}
			role = newRole
		}
		if err := m.updatePeers(members); err != nil {
			m.log.Error("can't save the addresses of the other nodes", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.peersChanged:
		}
	}
}

// updatePeers makes the roster, the transport and spare.json agree with /ctl/node. spare.json holds
// the datadir.RejoinInfo, which the node needs to rejoin if its other files are damaged.
func (m *Member) updatePeers(members consensus.Members) error {
	byID := map[uint64]*ctl.Node{}
	nodes := m.nodes()
	for _, node := range nodes {
		byID[node.ID] = node
		if node.ID == m.id.ID || node.Name == "" || node.PeerAddr == "" {
			continue
		}
		addr, err := m.roster.SetListed(node.ID, node.Name, node.PeerAddr)
		if err != nil {
			return err
		}
		m.transport.SetPeer(node.ID, addr)
	}
	if !m.isListed(byID[m.id.ID]) {
		return nil
	}
	last := uint64(0)
	m.machine.View(func(st *store.Store) { last = ctl.LastID(st, nil, members) })
	for id := range m.roster.Peers() {
		if id <= last && byID[id] == nil && !ctl.IsMember(members, id) { // nodes with higher ids may have joined after this node's state
			m.transport.RemovePeer(id)
			if err := m.roster.Drop(id); err != nil {
				return err
			}
		}
	}
	return m.saveRejoinInfo(nodes)
}
