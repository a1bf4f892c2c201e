package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
)

// seekAttempts is the number of attempts after which a node without a leader logs a
// warning, and asks other nodes even if it is connected to all peers.
const seekAttempts = 10

// errUnreachable means that a peer can't reach this node, although this node can
// reach the peer.
var errUnreachable = errors.New("another node can't reach this one")

// seeker finds the other nodes when this node has lost them.
type seeker struct {
	*member
	security        *security
	join            string // --join
	electionTimeout time.Duration
}

// run finds the other nodes after several, or all, of them have moved. While this
// node has no contact with a leader and is not connected to all peers, it asks its
// connected peers and the addresses in --join for the addresses of all nodes. It
// then dials these nodes as peers. That way, both sides authenticate each other and
// learn the other's address. run returns when ctx is done.
func (s *seeker) run(ctx context.Context) {
	var given []string
	if s.join != "" {
		given, _ = address.ParseJoin(s.join) // validated by prepare
	}
	var others sync.WaitGroup
	others.Go(func() { s.warnOtherCluster(ctx, given) })
	defer others.Wait()
	interval := 2 * s.electionTimeout
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	logged := map[string]bool{}
	for attempts := 0; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if !s.founded.Load() || s.consensus.Age() < interval {
			attempts = 0
			continue
		}
		attempts++
		reached, all := s.connectedPeers()
		if all && attempts%seekAttempts != 0 {
			continue
		}
		targets := slices.Concat(given, reached)
		errs := make([]error, len(targets))
		var wg sync.WaitGroup
		for i, addr := range targets {
			wg.Go(func() { errs[i] = s.learnFrom(ctx, addr) })
		}
		wg.Wait()
		answers := func(err error) bool { return err == nil || errors.Is(err, errUnreachable) }
		if attempts == seekAttempts && len(given) == 0 && !slices.ContainsFunc(errs, answers) {
			s.log.Warn("no other node answers at its known address; if they have moved, add --join HOST:PORT with the client address of one of them")
		}
		for i, err := range errs {
			late := errors.Is(err, errUnreachable)
			if err == nil || ctx.Err() != nil || logged[targets[i]+err.Error()] || late && attempts < seekAttempts || !late && i >= len(given) {
				continue
			}
			logged[targets[i]+err.Error()] = true
			s.log.Warn("no leader, and the node at this address could not help to find one", "addr", targets[i], "err", err)
		}
	}
}

// warnOtherCluster warns if --join names a node of another cluster. A node that
// already has data does not join, so an operator might mistake its own store for
// the other cluster.
func (s *seeker) warnOtherCluster(ctx context.Context, given []string) {
	for _, addr := range given {
		r, err := s.network.whoAt(ctx, addr, s.security.dial())
		if err != nil || len(r.GetBootstrapId()) == 0 || bytes.Equal(r.GetIncarnation(), s.id.IncarnationID()) {
			continue
		}
		if err := s.sameCluster(r); err != nil {
			s.log.Warn("--join has no effect: the data directory belongs to another cluster; to join the one at this address, use an empty --data-dir", "addr", addr, "err", err)
		}
	}
}

// connectedPeers returns the client addresses of the connected peers, and reports
// whether all known peers are connected. It prefers the address that a peer itself
// reports, since the state may be older. Peers of older versions don't report one.
func (s *seeker) connectedPeers() (list []string, all bool) {
	files := map[uint64]*ctl.Node{}
	for _, f := range s.nodes() {
		files[f.ID] = f
	}
	all = true
	for id := range s.roster.Peers() {
		if !s.transport.Connected(id) {
			all = false
			continue
		}
		peer, _ := s.transport.Peer(id)
		addr := peer.ClientAddr
		if f := files[id]; addr == "" && f != nil {
			addr = f.Addr
		}
		if addr != "" {
			list = append(list, addr)
		}
	}
	return list, all
}

// learnFrom asks the node at addr for the addresses of all nodes, and saves them.
// It trusts only nodes of this node's own cluster.
func (s *seeker) learnFrom(ctx context.Context, addr string) error {
	r, err := s.network.whoAt(ctx, addr, s.security.dial())
	if err != nil {
		return errors.New(plainMessage(err))
	}
	if bytes.Equal(r.GetIncarnation(), s.id.IncarnationID()) {
		return nil // this node itself: --join may list all nodes
	}
	if err := s.sameCluster(r); err != nil {
		return err
	}
	for _, m := range r.GetMembers() {
		if m.GetId() == s.id.ID && !m.GetConnected() {
			err = fmt.Errorf("%w at %s: correct --peer-advertise or --peer-listen, or allow connections from node %s", errUnreachable, m.GetPeerAddr(), r.GetMembers()[0].GetName())
		}
		if m.GetId() == s.id.ID || s.transport.Connected(m.GetId()) || address.Check(m.GetPeerAddr()) != nil {
			continue
		}
		if was := s.roster.Get(m.GetId()); was.Now != m.GetPeerAddr() {
			s.log.Info("a node has moved", "node", m.GetName(), "peers", m.GetPeerAddr(), "was", was.Now, "by", addr)
		}
		s.updatePeer(m.GetId(), m.GetName(), m.GetPeerAddr())
	}
	return err
}

// sameCluster returns an error unless the response comes from a member of this
// node's cluster.
func (s *seeker) sameCluster(r *doozerpb.WhoResponse) error {
	own := s.id.BootstrapID()
	id, theirs := r.GetHeader().GetNode(), r.GetHeader().GetClusterId()
	is := hexOf(r.GetIncarnation())
	recorded, ok := s.file(ctl.Path(id, "incarnation"))
	switch {
	case len(r.GetBootstrapId()) == 0:
		return errors.New("the node there does not name its cluster: it is about to join one, or needs a newer doozerd")
	case !bytes.Equal(r.GetBootstrapId(), own[:]):
		return errors.New("the node there belongs to a cluster with other members")
	case s.isOtherCluster(theirs):
		return fmt.Errorf("the node there belongs to cluster %x, this node to cluster %x", theirs, s.clusterID())
	case ok && recorded != is || s.book.Has(id) && !s.book.Matches(id, is):
		return fmt.Errorf("the node there has another data directory than node %s had before", s.roster.Name(id))
	}
	return nil
}
