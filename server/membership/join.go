package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/ports"
	"github.com/doozer-store/doozer/server/timeline"
)

// joinTimeout limits all attempts to join a cluster.
const joinTimeout = 30 * time.Second

// dnsLag is added to joinTimeout if the new node has a host name. A cache may keep the old
// answer for that long: 30 s are usual in Kubernetes, after the name server has the new one.
const dnsLag = time.Minute

// joinCluster makes a node with an empty data directory join the cluster in --join.
// Meanwhile, it serves Who on both ports, because a member calls back to check the
// addresses.
func (m *Member) joinCluster() error {
	c := m.cfg
	if c.Name == "" {
		return errors.New("--name is missing: the new node needs a name in the cluster")
	}
	incarnation, err := datadir.JoinIncarnation(c.DataDir, c.Name)
	if err != nil {
		return err
	}
	if err := c.Network.ListenAsFirstMember(c.Addrs, c.Cluster, c.Name); err != nil {
		return err
	}
	c.Addrs.DerivePeers()
	r := m.joinRequest(c.Name, incarnation)
	for _, p := range []struct {
		kind      ports.Kind
		listen    *string
		advertise string
		to        *string
	}{{ports.Client, &c.Addrs.Listen, c.Addrs.Advertise, &r.Addr}, {ports.Peer, &c.Addrs.PeerListen, c.Addrs.PeerAdvertise, &r.PeerAddr}} {
		lis, err := c.Network.Open(p.kind, *p.listen)
		if err != nil {
			return err
		}
		defer m.serveWho(lis, &doozerpb.WhoResponse{Incarnation: incarnation})()
		*p.to = cmp.Or(p.advertise, address.WithHost(ports.DialAddr(*p.listen, lis), r.Addr))
		if _, port, _ := net.SplitHostPort(*p.listen); port == "0" { // the node opens the same port again
			*p.listen = ports.DialAddr(*p.listen, lis)
		}
	}
	resp, err := m.requestJoin(context.Background(), r)
	if err != nil {
		return err
	}
	return m.saveJoin(joinedIdentity(r, resp), resp)
}

// joinRequest returns the request of a new node, without its addresses.
func (m *Member) joinRequest(name string, incarnation []byte) *doozerpb.JoinRequest {
	return &doozerpb.JoinRequest{Name: name, Incarnation: incarnation, Version: m.cfg.Version, Level: NewestLevel, OldestLevel: 1}
}

// requestJoin asks the members in --join in turn until one of them responds.
func (m *Member) requestJoin(ctx context.Context, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	targets, err := address.ParseJoin(m.cfg.Join)
	if err != nil {
		return nil, err
	}
	timeout := joinTimeout
	if dependsOnDNS(r.Addr) || dependsOnDNS(r.PeerAddr) {
		timeout += dnsLag
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m.log.Info("joining a cluster", "node", r.Name, "by", m.cfg.Join, "clients", r.Addr, "peers", r.PeerAddr)
	lastErrs := map[string]error{} // by address
	warned := false
	for {
		for _, addr := range targets {
			resp, err := m.requestJoinAt(ctx, addr, r)
			switch code := status.Code(err); {
			case err == nil:
				return resp, nil
			case code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.ResourceExhausted:
				return nil, fmt.Errorf("--join: the node at %s refuses: %s%s", addr, plainMessage(err), m.joinHint(r, code))
			case sleep.Err(ctx) == nil && plainMessage(err) != plainMessage(lastErrs[addr]):
				lastErrs[addr] = err
				m.log.Warn("can't join the cluster yet", "by", addr, "err", plainMessage(err), "tries_for", timeout)
			}
		}
		remedy := joinRemedy(targets, lastErrs)
		if remedy == remedyNoStore && !warned {
			m.log.Warn(remedy)
			warned = true
		}
		select {
		case <-ctx.Done():
			var all []string
			for _, addr := range targets {
				all = append(all, addr+": "+plainMessage(lastErrs[addr]))
			}
			if remedy != "" {
				all = append(all, remedy)
			}
			return nil, fmt.Errorf("--join: no node admits this one: %s", strings.Join(all, "; "))
		case <-time.After(registerRetry):
		}
	}
}

// The errors for an address in --join whose node has no store.
var (
	errJoinsItself = status.Error(codes.Unavailable, "that is this node itself: use the address of a running member")
	errJoinsToo    = status.Error(codes.Unavailable, "that node is about to join, too: use the address of a running member")
)

// remedyNoStore covers all causes, because a new store and a lost one look alike to an empty node.
const remedyNoStore = "found no store to join: start a node that has the data, or restore a backup if none has; " +
	"if the cluster has never run, omit --join (in Kubernetes, founded.yaml was listed too early)"

// joinRemedy returns advice for the last errors of all targets. It returns "" if one of them
// may be a member, whose error then has the problem.
func joinRemedy(targets []string, lastErrs map[string]error) string {
	remedy := "use the client addresses of running nodes, such as h1:8046"
	for _, addr := range targets {
		switch err := lastErrs[addr]; {
		case errors.Is(err, errJoinsItself), errors.Is(err, errJoinsToo):
			remedy = remedyNoStore
		case !strings.HasPrefix(plainMessage(err), "dial "): // gRPC keeps only the text of a failed dial
			return ""
		}
	}
	return remedy
}

// joinHint returns the command that admits a node with a certificate of the user's
// own PKI, if that was the reason for the refusal.
func (m *Member) joinHint(r *doozerpb.JoinRequest, refused codes.Code) string {
	if !m.cfg.PKI || refused != codes.PermissionDenied {
		return ""
	}
	return fmt.Sprintf("; allow it with 'doozer access add %s --admin --cert %s'", r.Name, address.Host(r.Addr))
}

// requestJoinAt asks the node at addr to admit this one. It first calls Who, which
// needs no majority. An error with the code Unavailable is worth a retry.
func (m *Member) requestJoinAt(ctx context.Context, addr string, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout/2)
	defer cancel()
	who, err := m.whoAt(ctx, addr, m.cfg.Keys.Dial())
	h := who.GetHeader()
	switch {
	case status.Code(err) == codes.Unimplemented:
		return nil, status.Error(codes.Unimplemented,
			"this is its peer port: use its client address, such as h1:8046")
	case err != nil:
		return nil, err
	case bytes.Equal(who.GetIncarnation(), r.GetIncarnation()): // a name may resolve to another address next time
		return nil, errJoinsItself
	case h == nil:
		return nil, errJoinsToo
	case h.GetLeader() == 0 && h.GetAgeMs() >= uint64(timeline.LeaderTimeout.Milliseconds()):
		return nil, status.Error(codes.Unavailable,
			"it has no leader: start the voters that are down; if the disks of a majority are lost, see 'doozerd recover --help'")
	}
	conn, err := m.dialOnce(addr, m.cfg.Keys.Dial())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return doozerpb.NewOperatorClient(conn).Join(ctx, r)
}

// joinedIdentity returns the identity that the cluster has assigned to this node.
func joinedIdentity(r *doozerpb.JoinRequest, resp *doozerpb.JoinResponse) *datadir.Identity {
	return &datadir.Identity{
		Format: datadir.IdentityFormat, Name: r.Name, ID: resp.GetId(), Addresses: map[string]string{r.Name: r.PeerAddr},
		Incarnation: hex.EncodeToString(r.Incarnation), Bootstrap: hex.EncodeToString(resp.GetBootstrapId()), First: resp.GetFirstVoters(),
	}
}

// saveJoin saves the identity of a node that was admitted, and the members in the response.
func (m *Member) saveJoin(id *datadir.Identity, resp *doozerpb.JoinResponse) error {
	peers := map[uint64]datadir.KnownPeer{}
	info := &datadir.RejoinInfo{Identity: id}
	for _, p := range resp.GetMembers() {
		if p.GetId() != id.ID {
			peers[p.GetId()] = datadir.KnownPeer{Name: p.GetName(), Said: p.GetPeerAddr(), Now: p.GetPeerAddr()}
		}
		if p.GetName() != id.Name && p.GetAddr() != "" {
			info.Members = append(info.Members, p.GetAddr())
		}
	}
	if !id.Valid() || len(peers) == 0 {
		return fmt.Errorf("--join: the cluster sent an invalid response: %v", resp)
	}
	// Write the identity last: it completes the join.
	if err := datadir.SaveRoster(m.cfg.DataDir, peers); err != nil {
		return err
	}
	if err := info.Save(m.cfg.DataDir); err != nil {
		return err
	}
	if err := id.Save(m.cfg.DataDir); err != nil {
		return err
	}
	m.log.Info("admitted to the cluster; catching up", "node", id.Name, "id", id.ID)
	return nil
}

// progressInterval is the interval between log messages about the progress of a new
// node.
const progressInterval = 2 * time.Second

// notStandbyYet is reported by an admitted node until the leader has made it a standby.
const notStandbyYet = "waiting for the leader to make this node a standby; to see why, run 'doozer cluster' against another node"

// logCatchUp logs the progress of a node that has just joined, until it is ready or ctx
// is done.
func (m *Member) logCatchUp(ctx context.Context, ready func(context.Context) error) {
	start := time.Now()
	lastLog := time.Now()
	warned := false
	isReady := func() bool {
		ctx, cancel := context.WithTimeout(ctx, progressInterval)
		defer cancel()
		return ready(ctx) == nil
	}
	for !isReady() {
		if sleep.For(ctx, registerRetry) != nil {
			return
		}
		if time.Since(lastLog) < progressInterval {
			continue
		}
		lastLog = time.Now()
		if m.NotReady() != notStandbyYet {
			s := m.consensus.Status()
			m.log.Info("catching up", "snapshot_bytes", m.snapshotBytes.Load(), "applied", s.Applied, "of", max(s.Commit, s.Last),
				"log_bytes", s.LogSize, "since", time.Since(start).Round(time.Second))
		} else if !warned {
			m.log.Warn(notStandbyYet)
			warned = true
		}
	}
	m.log.Info("caught up: this node has all data", "node", m.id.Name, "after", time.Since(start).Round(time.Millisecond))
}

// byteCounter is an io.Writer that only counts the bytes written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}
