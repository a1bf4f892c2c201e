package boot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// memberService implements server.Members: it handles the requests of operators and
// of nodes that join.
type memberService struct{ n *Node }

// whoTimeout bounds a request for the identity of the node at an address.
const whoTimeout = 3 * time.Second

func badRequest(format string, args ...any) *doozerpb.Error {
	return &doozerpb.Error{Code: doozerpb.Code_BAD_REQUEST, Message: fmt.Sprintf(format, args...)}
}

// Change implements server.Members.
func (m memberService) Change() string { return *m.n.control.reason.Load() }

// Join implements server.Members. It admits a node only if it can reach the node at
// both addresses. A repeated request with the same incarnation returns the same id.
func (m memberService) Join(ctx context.Context, by string, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, *doozerpb.Error) {
	if err := address.CheckName(r.GetName()); err != nil {
		return nil, badRequest("--name: %v", err)
	}
	if len(r.GetIncarnation()) != 16 {
		return nil, badRequest("the request lacks the incarnation of the node's data directory")
	}
	if e := m.n.checkFirstVersion(); e != nil {
		return nil, e
	}
	if e := m.n.checkJoinLevel(r); e != nil {
		return nil, e
	}
	for _, a := range []struct{ flag, addr string }{{"--listen or --advertise", r.GetAddr()}, {"--peer-listen or --peer-advertise", r.GetPeerAddr()}} {
		if err := address.Check(a.addr); err != nil {
			return nil, badRequest("%s: %v", a.flag, err)
		}
		if e := m.checkReachable(ctx, r, a.flag, a.addr); e != nil {
			return nil, e
		}
	}
	for {
		files := m.n.nodes()
		for _, f := range files {
			if f.Incarnation == hexOf(r.GetIncarnation()) {
				return m.joinResponse(f, files), nil
			}
		}
		for _, f := range files {
			if f.Name != r.GetName() {
				continue
			}
			if addr := m.addrIfRunning(ctx, f); addr != "" {
				return nil, badRequest("node %s runs at %s: choose another --name, or stop that node for good first", f.Name, addr)
			}
		}
		err := m.n.submit(ctx, by, func(st *store.Store) *store.Command {
			f := ctl.Node{Name: r.GetName(), PeerAddr: r.GetPeerAddr(), Incarnation: hexOf(r.GetIncarnation())}
			return f.Admission(st, m.n.consensus.Members(), levelOf(r.GetLevel()))
		})
		if e, ok := err.(*store.Error); ok && e.Code == store.RevMismatch { // another node joined at the same time, or the level was raised
			if e := m.n.checkJoinLevel(r); e != nil {
				return nil, e
			}
			continue
		}
		if err != nil {
			return nil, proposeError(err)
		}
	}
}

// proposeError converts an error of Node.propose. After each of these errors, the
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

// joinResponse returns the response to the admitted node f.
func (m memberService) joinResponse(f *ctl.Node, files []*ctl.Node) *doozerpb.JoinResponse {
	own := m.n.id.BootstrapID()
	r := &doozerpb.JoinResponse{Id: f.ID, BootstrapId: own[:], FirstVoters: m.n.id.Voters()}
	for _, f := range files {
		r.Members = append(r.Members, &doozerpb.Member{Id: f.ID, Name: f.Name, Addr: f.Addr, PeerAddr: f.PeerAddr, Version: f.Version})
	}
	// While a cluster starts, some members have no files in /ctl yet.
	peers := m.n.roster.Peers()
	peers[m.n.id.ID] = m.n.addrs.PeerAdvertise
	for id, addr := range peers {
		if !slices.ContainsFunc(files, func(f *ctl.Node) bool { return f.ID == id && f.PeerAddr != "" }) {
			r.Members = slices.DeleteFunc(r.Members, func(m *doozerpb.Member) bool { return m.GetId() == id })
			r.Members = append(r.Members, &doozerpb.Member{Id: id, Name: m.n.roster.Name(id), PeerAddr: addr})
		}
	}
	return r
}

// checkReachable returns an error unless the joining node itself answers at addr.
func (m memberService) checkReachable(ctx context.Context, r *doozerpb.JoinRequest, flag, addr string) *doozerpb.Error {
	who, err := m.incarnationAt(ctx, r.GetName(), addr)
	switch {
	case err != nil && strings.Contains(err.Error(), handshakeFailed):
		return badRequest("%s", plainMessage(err))
	case err != nil:
		return badRequest("node %s can't be dialled back at %s: %v; correct its %s, or allow connections from node %s", r.GetName(), addr, plainMessage(err), flag, m.n.id.Name)
	case !bytes.Equal(who, r.GetIncarnation()):
		return badRequest("at %s another node, not the new one, answers: correct %s", addr, flag)
	}
	return nil
}

// handshakeFailed is the prefix that gRPC adds to an error about a node's key.
const handshakeFailed = "authentication handshake failed: "

// plainMessage returns the message of a gRPC error without the prefixes that gRPC
// adds to the reason why a node can't be reached.
func plainMessage(err error) string {
	if status.Code(err) == codes.DeadlineExceeded {
		return "no answer in time"
	}
	text := status.Convert(err).Message()
	if quoted, ok := strings.CutPrefix(text, "connection error: desc = "); ok {
		if inner, err := strconv.Unquote(quoted); err == nil {
			text = inner
		}
	}
	for _, wrap := range []string{"transport: ", "Error while dialing: ", handshakeFailed} {
		text = strings.TrimPrefix(text, wrap)
	}
	return text
}

// addrIfRunning returns the address at which a node answers, or "" if it does not
// answer.
func (m memberService) addrIfRunning(ctx context.Context, f *ctl.Node) string {
	if f.ID == m.n.id.ID {
		return m.n.addrs.PeerAdvertise
	}
	for _, addr := range []string{f.Addr, f.PeerAddr} {
		if addr == "" {
			continue
		}
		who, err := m.incarnationAt(ctx, f.Name, addr)
		if err == nil && hexOf(who) == f.Incarnation || status.Code(err) == codes.Unimplemented && m.n.transport.Connected(f.ID) {
			return cmp.Or(f.PeerAddr, addr)
		}
	}
	return ""
}

// incarnationAt asks the node at addr for the incarnation of its data directory. If
// the cluster has keys, the node must have the given name.
func (m memberService) incarnationAt(ctx context.Context, name, addr string) ([]byte, error) {
	r, err := m.n.network.whoAt(ctx, addr, m.n.security.dialNode(name))
	return r.GetIncarnation(), err
}

// Wish implements server.Members.
func (m memberService) Wish(ctx context.Context, by string, r *doozerpb.WishRequest) (*doozerpb.WishResponse, *doozerpb.Error) {
	w := ctl.NewWishes(m.n.nodes(), m.n.consensus.Members().Voters, func(id uint64) bool { return id == m.n.id.ID || m.n.transport.Connected(id) })
	var err error
	_, level := r.GetWish().(*doozerpb.WishRequest_Level)
	switch wish := r.GetWish().(type) {
	case *doozerpb.WishRequest_Size:
		err = w.SetSize(int(wish.Size))
	case *doozerpb.WishRequest_Remove:
		err = w.Remove(wish.Remove)
	case *doozerpb.WishRequest_Swap:
		err = w.Swap(wish.Swap.GetOut(), wish.Swap.GetIn())
	case *doozerpb.WishRequest_Keep:
		err = w.Keep(wish.Keep)
	case *doozerpb.WishRequest_Level:
		m.n.machine.View(func(st *store.Store) { err = w.Raise(st, int(wish.Level)) })
	default:
		err = errors.New("the request has no wish: it must ask for one change")
	}
	if err != nil {
		return nil, badRequest("%v", err)
	}
	if !level {
		if e := m.n.checkFirstVersion(); e != nil {
			return nil, e
		}
	}
	changed := false
	err = m.n.submit(ctx, by, func(st *store.Store) *store.Command {
		cmd := w.Command(st)
		cmd.Message, changed = r.GetMessage(), len(cmd.Ops) > 0
		return cmd
	})
	if err != nil {
		return nil, proposeError(err)
	}
	if !changed {
		return &doozerpb.WishResponse{}, nil
	}
	return &doozerpb.WishResponse{Rev: m.n.machine.Rev()}, nil
}

// Who implements server.Members.
func (m memberService) Who() *doozerpb.WhoResponse {
	n := m.n
	own := n.id.BootstrapID()
	r := &doozerpb.WhoResponse{Incarnation: n.id.IncarnationID(), BootstrapId: own[:]}
	r.Members = append(r.Members, &doozerpb.Member{Id: n.id.ID, Name: n.id.Name, Addr: n.addrs.Advertise, PeerAddr: n.addrs.PeerAdvertise, Version: n.cfg.Version, Connected: true})
	for id := range n.roster.Peers() {
		if h := n.transport.Incoming(id); h.GetPeerAddr() != "" {
			r.Members = append(r.Members, &doozerpb.Member{Id: id, Name: h.GetName(), PeerAddr: h.GetPeerAddr(), Version: h.GetVersion(), Connected: n.transport.Connected(id)})
		}
	}
	return r
}
