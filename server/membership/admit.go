package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

func badRequest(format string, args ...any) *doozerpb.Error {
	return &doozerpb.Error{Code: doozerpb.Code_BAD_REQUEST, Message: fmt.Sprintf(format, args...)}
}

// Join implements server.Members. It admits a node only if it can reach the node at
// both addresses. A repeated request with the same incarnation returns the same id.
func (m *Member) Join(ctx context.Context, by string, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, *doozerpb.Error) {
	if err := address.CheckName(r.GetName()); err != nil {
		return nil, badRequest("--name: %v", err)
	}
	if len(r.GetIncarnation()) != 16 {
		return nil, badRequest("the request lacks the incarnation of the node's data directory")
	}
	if e := m.checkJoinLevel(r); e != nil {
		return nil, e
	}
	for _, a := range []struct{ flag, addr string }{{"--listen or --advertise", r.GetAddr()}, {"--peer-listen or --peer-advertise", r.GetPeerAddr()}} {
		if err := address.Check(a.addr); err != nil {
			return nil, badRequest("%s: %v", a.flag, err)
		}
		e := m.checkReachable(ctx, r, a.flag, a.addr)
		if e != nil && dependsOnDNS(a.addr) {
			// The name may lead to the node later. NO_QUORUM is the code after which joining nodes
			// of all versions log the message and ask again.
			e.Code = doozerpb.Code_NO_QUORUM
		}
		if e != nil {
			return nil, e
		}
	}
	for {
		nodes := m.nodes()
		for _, n := range nodes {
			if n.Incarnation == hexOf(r.GetIncarnation()) {
				return m.joinResponse(n, nodes), nil
			}
		}
		for _, n := range nodes {
			if n.Name != r.GetName() {
				continue
			}
			if addr := m.addrIfRunning(ctx, n); addr != "" {
				return nil, badRequest("node %s runs at %s: choose another --name, or stop that node for good first", n.Name, addr)
			}
		}
		err := m.submit(ctx, by, func(st *store.Store) *store.Command {
			n := ctl.Node{Name: r.GetName(), PeerAddr: r.GetPeerAddr(), Incarnation: hexOf(r.GetIncarnation())}
			return n.JoinCommand(st, m.consensus.Members(), levelOf(r.GetLevel()))
		})
		if e, ok := err.(*store.Error); ok && e.Code == store.RevMismatch { // another node joined at the same time, or the level was raised
			if e := m.checkJoinLevel(r); e != nil {
				return nil, e
			}
			continue
		}
		if err != nil {
			return nil, proposeError(err)
		}
	}
}

// proposeError converts an error of Member.propose. After each of these errors, the
// caller can safely repeat the request.
func proposeError(err error) *doozerpb.Error {
	code := doozerpb.Code_UNKNOWN_OUTCOME
	switch {
	case errors.Is(err, consensus.ErrDeadline):
		code = doozerpb.Code_NO_QUORUM
	case errors.Is(err, consensus.ErrOverloaded):
		code = doozerpb.Code_OVERLOADED
	case errors.Is(err, consensus.ErrStopped):
		code = doozerpb.Code_STOPPING
	}
	if _, ok := errors.AsType[*store.Error](err); ok { // another change was made at the same time
		code = doozerpb.Code_OVERLOADED
	}
	if code == doozerpb.Code_UNKNOWN_OUTCOME {
		return &doozerpb.Error{Code: code, Message: "the change may have been made, or may still be: " + err.Error()}
	}
	return &doozerpb.Error{Code: code, Message: "nothing was changed: " + err.Error()}
}

// joinResponse returns the response to the admitted node n.
func (m *Member) joinResponse(n *ctl.Node, nodes []*ctl.Node) *doozerpb.JoinResponse {
	own := m.id.BootstrapID()
	r := &doozerpb.JoinResponse{Id: n.ID, BootstrapId: own[:], FirstVoters: m.id.Voters()}
	for _, n := range nodes {
		r.Members = append(r.Members, &doozerpb.Member{Id: n.ID, Name: n.Name, Addr: n.Addr, PeerAddr: n.PeerAddr, Version: n.Version})
	}
	// While a cluster starts, some members have no files in /ctl yet.
	peers := m.roster.Peers()
	peers[m.id.ID] = m.cfg.Addrs.PeerAdvertise
	for id, addr := range peers {
		if !slices.ContainsFunc(nodes, func(n *ctl.Node) bool { return n.ID == id && n.PeerAddr != "" }) {
			r.Members = slices.DeleteFunc(r.Members, func(p *doozerpb.Member) bool { return p.GetId() == id })
			r.Members = append(r.Members, &doozerpb.Member{Id: id, Name: m.roster.Name(id), PeerAddr: addr})
		}
	}
	return r
}

// checkReachable returns an error unless the joining node itself answers at addr.
func (m *Member) checkReachable(ctx context.Context, r *doozerpb.JoinRequest, flag, addr string) *doozerpb.Error {
	who, err := m.incarnationAt(ctx, r.GetName(), addr)
	switch {
	case err != nil && strings.Contains(err.Error(), handshakeFailed):
		return badRequest("%s", plainMessage(err))
	case err != nil:
		return badRequest("node %s can't be dialled back at %s: %v; correct its %s, or allow connections from node %s",
			r.GetName(), addr, plainMessage(err), flag, m.id.Name)
	case !bytes.Equal(who, r.GetIncarnation()):
		return badRequest("at %s another node, not the new one, answers: correct %s", addr, flag)
	}
	return nil
}

// dependsOnDNS reports whether a node that does not answer at addr may do so later, without a
// change of its flags. The name of a new pod is unknown at first, or still has the address of
// the old pod, at which another node may run by now.
func dependsOnDNS(addr string) bool {
	_, err := netip.ParseAddr(address.Host(addr))
	return err != nil && !address.IsLoopback(addr)
}

// addrIfRunning returns the address at which a node answers, or "" if it does not
// answer.
func (m *Member) addrIfRunning(ctx context.Context, n *ctl.Node) string {
	if n.ID == m.id.ID {
		return m.cfg.Addrs.PeerAdvertise
	}
	for _, addr := range []string{n.Addr, n.PeerAddr} {
		if addr == "" {
			continue
		}
		who, err := m.incarnationAt(ctx, n.Name, addr)
		if err == nil && hexOf(who) == n.Incarnation {
			return cmp.Or(n.PeerAddr, addr)
		}
	}
	return ""
}

// incarnationAt asks the node at addr for the incarnation of its data directory. If
// the cluster has keys, the node must have the given name.
func (m *Member) incarnationAt(ctx context.Context, name, addr string) ([]byte, error) {
	r, err := m.whoAt(ctx, addr, m.cfg.Keys.DialPeer(name))
	return r.GetIncarnation(), err
}

// levelOf returns the level in a message, where 0 means 1.
func levelOf(n uint32) int { return max(1, int(n)) }

// checkJoinLevel rejects a joining node that does not support the level of this
// cluster.
func (m *Member) checkJoinLevel(r *doozerpb.JoinRequest) *doozerpb.Error {
	now := 0
	m.machine.View(func(st *store.Store) { now = ctl.Level(st) })
	switch newest, oldest := levelOf(r.GetLevel()), levelOf(r.GetOldestLevel()); {
	case newest < now:
		return badRequest("the cluster has level %d, and doozerd %s speaks up to level %d: use a newer one, such as %s, which node %s runs",
			now, r.GetVersion(), newest, m.cfg.Version, m.id.Name)
	case oldest > now:
		return badRequest("the cluster has level %d, and doozerd %s needs level %d: use an older one, such as %s, which node %s runs, or raise the level first",
			now, r.GetVersion(), oldest, m.cfg.Version, m.id.Name)
	}
	return nil
}
