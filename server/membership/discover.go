package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
)

// discoveryAttempts is the number of attempts after which a node without a leader logs a
// warning, and asks other nodes even if it is connected to all peers.
const discoveryAttempts = 10

// errUnreachable means that a peer can't reach this node, although this node can
// reach the peer.
var errUnreachable = errors.New("another node can't reach this one")

// discoverPeers finds the other nodes after several, or all, of them have moved. While this
// node has no contact with a leader and is not connected to all peers, it asks its
// connected peers and the addresses in --join for the addresses of all nodes. It
// then dials these nodes as peers. That way, both sides authenticate each other and
// learn the other's address. discoverPeers returns when ctx is done.
func (m *Member) discoverPeers(ctx context.Context) {
	var given []string
	if m.cfg.Join != "" {
		given, _ = address.ParseJoin(m.cfg.Join) // validated before
	}
	var others sync.WaitGroup
	others.Go(func() { m.warnOtherCluster(ctx, given) })
	defer others.Wait()
	interval := 2 * m.cfg.ElectionTimeout
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	logged := map[string]bool{}
	for attempts := 0; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if !m.founded.Load() || m.consensus.Age() < interval {
			attempts = 0
			continue
		}
		attempts++
		reached, all := m.connectedPeers()
		if all && attempts%discoveryAttempts != 0 {
			continue
		}
		targets := slices.Concat(given, reached)
		errs := make([]error, len(targets))
		var wg sync.WaitGroup
		for i, addr := range targets {
			wg.Go(func() { errs[i] = m.learnFrom(ctx, addr) })
		}
		wg.Wait()
		answers := func(err error) bool { return err == nil || errors.Is(err, errUnreachable) }
		if attempts == discoveryAttempts && len(given) == 0 && !slices.ContainsFunc(errs, answers) {
			m.log.Warn("no other node answers at its known address; if they have moved, add --join HOST:PORT with the client address of one of them")
		}
		for i, err := range errs {
			unreachable := errors.Is(err, errUnreachable)
			// Log each error once. errUnreachable counts only after discoveryAttempts, and other
			// errors only for the addresses in --join.
			if err == nil || ctx.Err() != nil || logged[targets[i]+err.Error()] || unreachable && attempts < discoveryAttempts || !unreachable && i >= len(given) {
				continue
			}
			logged[targets[i]+err.Error()] = true
			m.log.Warn("no leader, and the node at this address could not help to find one", "addr", targets[i], "err", err)
		}
	}
}

// warnOtherCluster warns if --join names a node of another cluster. A node that
// already has data does not join, so an operator might mistake its own store for
// the other cluster.
func (m *Member) warnOtherCluster(ctx context.Context, given []string) {
	for _, addr := range given {
		r, err := m.whoAt(ctx, addr, m.cfg.Keys.Dial())
		if err != nil || len(r.GetBootstrapId()) == 0 || bytes.Equal(r.GetIncarnation(), m.id.IncarnationID()) {
			continue
		}
		if err := m.sameCluster(r); err != nil {
			m.log.Warn("--join has no effect: the data directory belongs to another cluster; "+
				"to join the one at this address, use an empty --data-dir", "addr", addr, "err", err)
		}
	}
}

// connectedPeers returns the client addresses of the connected peers, and reports
// whether all known peers are connected. It uses the addresses that the peers report,
// since the state may be older.
func (m *Member) connectedPeers() (list []string, all bool) {
	all = true
	for id := range m.roster.Peers() {
		if !m.transport.Connected(id) {
			all = false
			continue
		}
		if peer, _ := m.transport.Peer(id); peer.ClientAddr != "" {
			list = append(list, peer.ClientAddr)
		}
	}
	return list, all
}

// learnFrom asks the node at addr for the addresses of all nodes, and saves them.
// It trusts only nodes of this node's own cluster.
func (m *Member) learnFrom(ctx context.Context, addr string) error {
	r, err := m.whoAt(ctx, addr, m.cfg.Keys.Dial())
	if err != nil {
		return errors.New(plainMessage(err))
	}
	if bytes.Equal(r.GetIncarnation(), m.id.IncarnationID()) {
		return nil // this node itself: --join may list all nodes
	}
	if err := m.sameCluster(r); err != nil {
		return err
	}
	for _, p := range r.GetMembers() {
		if p.GetId() == m.id.ID && !p.GetConnected() {
			err = fmt.Errorf("%w at %s: correct --peer-advertise or --peer-listen, or allow connections from node %s",
				errUnreachable, p.GetPeerAddr(), r.GetMembers()[0].GetName())
		}
		if p.GetId() == m.id.ID || m.transport.Connected(p.GetId()) || address.Check(p.GetPeerAddr()) != nil {
			continue
		}
		// The field Now is the address that the peer has last reported.
		if was := m.roster.Get(p.GetId()); was.Now != p.GetPeerAddr() {
			m.log.Info("a node has moved", "node", p.GetName(), "peers", p.GetPeerAddr(), "was", was.Now, "by", addr)
		}
		m.updatePeer(p.GetId(), p.GetName(), p.GetPeerAddr())
	}
	return err
}

// sameCluster returns an error unless the response comes from a member of this
// node's cluster.
func (m *Member) sameCluster(r *doozerpb.WhoResponse) error {
	own := m.id.BootstrapID()
	id, theirs := r.GetHeader().GetNode(), r.GetHeader().GetClusterId()
	theirIncarnation := hexOf(r.GetIncarnation())
	recorded, ok := m.readFile(ctl.Path(id, "incarnation"))
	switch {
	case len(r.GetBootstrapId()) == 0:
		return errors.New("the node there does not name its cluster: it is about to join one")
	case !bytes.Equal(r.GetBootstrapId(), own[:]):
		return errors.New("the node there belongs to a cluster with other members")
	case m.isOtherCluster(theirs):
		return fmt.Errorf("the node there belongs to cluster %x, this node to cluster %x", theirs, m.clusterID())
	case ok && recorded != theirIncarnation || m.incarnations.Has(id) && !m.incarnations.Matches(id, theirIncarnation):
		return fmt.Errorf("the node there has another data directory than node %s had before", m.roster.Name(id))
	}
	return nil
}

// updatePeer saves the address of a node, as reported by the node itself or by
// another member.
func (m *Member) updatePeer(id uint64, name, addr string) {
	to, err := m.roster.SetReported(id, name, addr)
	if err != nil {
		m.log.Error("can't save the new address of a peer", "peer", id, "err", err)
	}
	m.transport.SetPeer(id, to)
	sleep.Wake(m.peersChanged) // the report may be about a node that has been removed
}

// wrongAddress returns a remedy if another node reaches this one but can't be
// reached at its known address. Otherwise it returns "".
func (m *Member) wrongAddress(id uint64) string {
	if !m.transport.AddrSeemsWrong(id) {
		return ""
	}
	at := m.roster.Get(id)
	remedy := "correct its address in the --cluster of " + m.id.Name
	// at.Given is the address in --cluster, and at.Addr is the one that this node dials.
	if _, worked := m.transport.Peer(id); worked || at.Addr() != at.Given {
		remedy = fmt.Sprintf("start it with --peer-advertise HOST:PORT, where %s can reach it", m.id.Name)
	}
	return fmt.Sprintf("node %s reaches %s but can't be reached at %s: check the network, or %s", m.roster.Name(id), m.id.Name, at.Addr(), remedy)
}

// Who implements server.Members.
func (m *Member) Who() *doozerpb.WhoResponse {
	own := m.id.BootstrapID()
	r := &doozerpb.WhoResponse{Incarnation: m.id.IncarnationID(), BootstrapId: own[:]}
	r.Members = append(r.Members, &doozerpb.Member{
		Id:        m.id.ID,
		Name:      m.id.Name,
		Addr:      m.cfg.Addrs.Advertise,
		PeerAddr:  m.cfg.Addrs.PeerAdvertise,
		Version:   m.cfg.Version,
		Connected: true,
	})
	for id := range m.roster.Peers() {
		if h := m.transport.Incoming(id); h.GetPeerAddr() != "" {
			r.Members = append(r.Members, &doozerpb.Member{
				Id:        id,
				Name:      h.GetName(),
				PeerAddr:  h.GetPeerAddr(),
				Version:   h.GetVersion(),
				Connected: m.transport.Connected(id),
			})
		}
	}
	return r
}
