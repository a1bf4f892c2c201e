package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/ports"
)

// Rejoin makes the cluster of a damaged node admit a successor, which has the same name and
// addresses but a new id. The caller has locked the data directory. Rejoin writes to it only
// after a majority has confirmed that old is a member, and changes no file of old: that is
// left to datadir.FinishRejoin.
func Rejoin(cfg Config, old *datadir.SalvagedFiles) error {
	m := &Member{cfg: cfg, log: cfg.Logger}
	id := old.Identity
	if err := id.UseFlags(m.flags()); err != nil {
		return err
	}
	if old.LogElsewhere {
		return errors.New("its log is not on the file system of its directory, so check that it is mounted")
	}
	if aside := datadir.DamagedDirs(cfg.DataDir); len(aside) >= datadir.MaxDamagedDirs {
		return fmt.Errorf("the disk was damaged %d times before, so replace it, or delete %s", len(aside), strings.Join(aside, " and "))
	}
	by, err := m.awaitMajority(old)
	if err != nil {
		return err
	}
	// The node at another address may belong to another cluster.
	m.cfg.Join = by
	if m.cfg.DataDir, err = datadir.BeginRejoin(cfg.DataDir); err != nil {
		return err
	}
	return m.joinAsSuccessor(id)
}

// awaitMajority returns the address of a node that confirms the membership of old. After a
// power cut, the other nodes may start later than this one.
func (m *Member) awaitMajority(old *datadir.SalvagedFiles) (addr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	given, _ := address.ParseJoin(m.cfg.Join) // validated before, unless it is empty
	for {
		known := old.Members
		if len(known) == 0 {
			known = m.askForAddresses(old)
		}
		var reasons []string
		for _, addr := range slices.Concat(given, known) {
			err := m.confirmMember(old.Identity, addr)
			if err == nil {
				return addr, nil
			}
			reasons = append(reasons, addr+": "+plainMessage(err))
		}
		if sleep.For(ctx, registerRetry) != nil {
			return "", fmt.Errorf("no majority confirms that it is a member (%s)", cmp.Or(strings.Join(reasons, "; "), "it has found no other node"))
		}
	}
}

// askForAddresses returns the client addresses of the peers that welcome old. A data
// directory may lack spare.json, which has them.
func (m *Member) askForAddresses(old *datadir.SalvagedFiles) (addrs []string) {
	if old.Runs == nil {
		return nil
	}
	id := old.Identity
	bootstrap := id.BootstrapID()
	for to, peer := range old.Peers {
		w, err := m.sendHello(peer, &peerpb.Hello{
			From: id.ID, To: to, Name: id.Name, Version: m.cfg.Version, Level: NewestLevel,
			BootstrapId: bootstrap[:], Incarnation: id.IncarnationID(), Past: old.Runs.Message(),
			Protocol: transport.Protocol, OldestProtocol: transport.OldestProtocol,
		})
		if err == nil && w.GetAddr() != "" {
			addrs = append(addrs, w.GetAddr())
		}
	}
	return addrs
}

// sendHello sends a hello to a peer, and closes the connection after the response.
func (m *Member) sendHello(peer datadir.KnownPeer, hello *peerpb.Hello) (*peerpb.Welcome, error) {
	ctx, cancel := context.WithTimeout(context.Background(), whoTimeout)
	defer cancel()
	conn, err := m.dialOnce(peer.Addr(), m.cfg.Keys.DialPeer(peer.Name))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stream, err := peerpb.NewPeerClient(conn).Messages(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&peerpb.Envelope{Hello: hello}) // if it fails, Recv returns the reason
	return stream.Recv()
}

// confirmMember returns nil if the node at addr, backed by a majority, has old as a member
// that is meant to stay. Only old's own cluster knows its incarnation.
func (m *Member) confirmMember(old *datadir.Identity, addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), whoTimeout)
	defer cancel()
	conn, err := m.dialOnce(addr, m.cfg.Keys.Dial())
	if err != nil {
		return err
	}
	defer conn.Close()
	get := func(field string) (*doozerpb.GetResponse, error) {
		r, err := doozerpb.NewDoozerClient(conn).Get(ctx, &doozerpb.GetRequest{Path: ctl.Path(old.ID, field)})
		if status.Code(err) == codes.NotFound {
			return nil, nil
		}
		return r, err
	}
	// A removal deletes both files, so the wish is read first. In the other order, a removal
	// between the reads would look like a member without a wish to leave.
	wish, err := get("wish")
	if err != nil {
		return err
	}
	listed, err := get("incarnation")
	if err != nil {
		return err
	}
	timeline := old.BootstrapID()
	switch {
	case string(listed.GetFile().GetValue()) != old.Incarnation:
		return errors.New("that cluster has removed this node, or never had it")
	case !bytes.Equal(listed.GetHeader().GetHistory(), timeline[:]):
		return errors.New("that cluster was restored or recovered without this node")
	case string(wish.GetFile().GetValue()) == string(members.WishLeave):
		return errors.New("an operator has asked to remove this node")
	}
	return nil
}

// joinAsSuccessor joins at the addresses that old would have with the same flags.
func (m *Member) joinAsSuccessor(old *datadir.Identity) error {
	c := &m.cfg
	incarnation, err := datadir.JoinIncarnation(c.DataDir, old.Name)
	if err != nil {
		return err
	}
	who := &doozerpb.WhoResponse{Incarnation: incarnation}
	c.Network.ChoosePeerListen(c.Addrs, old, c.Cluster)
	clients, err := c.Network.Open(ports.Client, c.Addrs.Listen)
	if err != nil {
		return err
	}
	defer m.serveWho(clients, who)()
	peers, err := c.Network.Open(ports.Peer, c.Addrs.PeerListen)
	if err != nil {
		return err
	}
	defer m.serveWho(peers, who)()
	c.Network.Advertise(c.Addrs, old, c.Cluster, ports.DialAddr(c.Addrs.Listen, clients), ports.DialAddr(c.Addrs.PeerListen, peers))

	r := m.joinRequest(old.Name, incarnation)
	r.Addr = c.Addrs.Advertise
	r.PeerAddr = c.Addrs.PeerAdvertise
	resp, err := m.requestJoin(context.Background(), r)
	if err != nil {
		return err
	}
	id := joinedIdentity(r, resp)
	id.InheritFrom(old, time.Now())
	return m.saveJoin(id, resp)
}

// saveRejoinInfo keeps spare.json up to date with the client addresses in nodes. Only the
// goroutine of followNodes calls it.
func (m *Member) saveRejoinInfo(nodes []*ctl.Node) error {
	m.rejoinInfoMu.Lock()
	defer m.rejoinInfoMu.Unlock()
	var addrs []string
	for _, n := range nodes {
		if n.Name != m.id.Name && n.Addr != "" {
			addrs = append(addrs, n.Addr)
		}
	}
	if m.rejoinInfo != nil && slices.Equal(addrs, m.rejoinInfo.Members) {
		return nil
	}
	info, err := datadir.SaveRejoinInfo(m.cfg.DataDir, m.id, addrs)
	if err != nil {
		return err
	}
	m.rejoinInfo = info
	return nil
}
