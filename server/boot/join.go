package boot

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/history"
)

// joinTimeout limits all attempts to join a cluster. dialTimeout limits a single
// connection, since the machine at an address may be gone.
const (
	joinTimeout = 30 * time.Second
	dialTimeout = 2 * time.Second
)

// joiner makes a node with an empty data directory a member of a running cluster.
type joiner struct {
	cfg      *Config
	addrs    *address.Own // join sets the missing fields that it needs
	security *security
	network  network
	openPort func(kind portKind, addr string) (net.Listener, error)
}

// join makes a node with an empty data directory join the cluster in --join.
// Meanwhile, it serves Who on both ports, because a member calls back to check the
// addresses.
func (j *joiner) join() error {
	c := j.cfg
	if c.Join == "" {
		return nil
	}
	if err := datadir.DropUnfounded(c.DataDir, c.Logger); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, datadir.IdentityFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if c.Name == "" {
		return errors.New("--name is missing: the new node needs a name in the cluster")
	}
	incarnation, err := datadir.JoinIncarnation(c.DataDir, c.Name)
	if err != nil {
		return err
	}
	if err := j.network.listenAsFirstMember(j.addrs, c.Cluster, c.Name); err != nil {
		return err
	}
	j.addrs.DerivePeers()
	r := &doozerpb.JoinRequest{Name: c.Name, Incarnation: incarnation, Version: c.Version, Level: newestLevel, OldestLevel: 1}
	srv := grpc.NewServer(grpc.Creds(j.security.listen()), grpc.ConnectionTimeout(handshakeTimeout))
	doozerpb.RegisterOperatorServer(srv, joinServer{incarnation: incarnation})
	var serving sync.WaitGroup
	defer serving.Wait() // a Serve that starts after Stop closes its port only then
	defer srv.Stop()
	for _, p := range []struct {
		kind      portKind
		listen    *string
		advertise string
		to        *string
	}{{clientPort, &j.addrs.Listen, j.addrs.Advertise, &r.Addr}, {peerPort, &j.addrs.PeerListen, j.addrs.PeerAdvertise, &r.PeerAddr}} {
		lis, err := j.openPort(p.kind, *p.listen)
		if err != nil {
			return err
		}
		defer lis.(*port).callers.close() // before srv.Stop, which waits for handshakes
		*p.to = cmp.Or(p.advertise, address.WithHost(dialAddr(*p.listen, lis), r.Addr))
		if _, port, _ := net.SplitHostPort(*p.listen); port == "0" { // Start opens the same port again
			*p.listen = lis.Addr().String()
		}
		serving.Go(func() { _ = srv.Serve(lis) }) // until srv.Stop; a member that can't call back reports why
	}
	resp, err := j.request(r)
	if err != nil {
		return err
	}
	return j.save(r, resp)
}

// joinServer answers the calls that check the addresses of a joining node.
type joinServer struct {
	doozerpb.UnimplementedOperatorServer
	incarnation []byte
}

// Who implements doozerpb.OperatorServer.
func (s joinServer) Who(context.Context, *doozerpb.WhoRequest) (*doozerpb.WhoResponse, error) {
	return &doozerpb.WhoResponse{Incarnation: s.incarnation}, nil
}

// request asks the members in --join in turn until one of them responds.
func (j *joiner) request(r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	targets, err := address.ParseJoin(j.cfg.Join)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	j.cfg.Logger.Info("joining a cluster", "node", r.Name, "by", j.cfg.Join, "clients", r.Addr, "peers", r.PeerAddr)
	lastErrs := map[string]string{} // by address
	for {
		for _, addr := range targets {
			resp, err := j.requestAt(ctx, addr, r)
			switch code := status.Code(err); {
			case err == nil:
				return resp, nil
			case code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.ResourceExhausted:
				return nil, fmt.Errorf("--join: the node at %s refuses: %s%s", addr, plainMessage(err), j.hint(r, code))
			case ctx.Err() == nil && plainMessage(err) != lastErrs[addr]:
				lastErrs[addr] = plainMessage(err)
				j.cfg.Logger.Warn("can't join the cluster yet", "by", addr, "err", lastErrs[addr], "tries_for", joinTimeout)
			}
		}
		select {
		case <-ctx.Done():
			var all []string
			remedy := "; use the client addresses of running nodes, such as h1:8046"
			for _, addr := range targets {
				all = append(all, addr+": "+lastErrs[addr])
				if !strings.HasPrefix(lastErrs[addr], "dial ") { // a node runs there and has reported the problem
					remedy = ""
				}
			}
			return nil, fmt.Errorf("--join: no node admits this one: %s%s", strings.Join(all, "; "), remedy)
		case <-time.After(registerRetry):
		}
	}
}

// hint returns the command that admits a node with a certificate of the user's
// own PKI, if that was the reason for the refusal.
func (j *joiner) hint(r *doozerpb.JoinRequest, refused codes.Code) string {
	if !j.security.pki || refused != codes.PermissionDenied {
		return ""
	}
	return fmt.Sprintf("; allow it with 'doozer access add %s --admin --cert %s'", r.Name, address.Host(r.Addr))
}

// requestAt asks the node at addr to admit this one. It first calls Who, which
// needs no majority. An error with the code Unavailable is worth a retry.
func (j *joiner) requestAt(ctx context.Context, addr string, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout/2)
	defer cancel()
	who, err := j.network.whoAt(ctx, addr, j.security.dial())
	h := who.GetHeader()
	switch {
	case status.Code(err) == codes.Unimplemented:
		return nil, status.Error(codes.Unimplemented, "this is its peer port, or its version is too old: use its client address, such as h1:8046, or upgrade the cluster first")
	case err != nil:
		return nil, err
	case bytes.Equal(who.GetIncarnation(), r.GetIncarnation()): // a name may resolve to another address next time
		return nil, status.Error(codes.Unavailable, "that is this node itself: use the address of a running member")
	case h == nil:
		return nil, status.Error(codes.Unavailable, "that node is about to join, too: use the address of a running member")
	case h.GetLeader() == 0 && h.GetAgeMs() >= uint64(history.LeaderTimeout.Milliseconds()):
		return nil, status.Error(codes.Unavailable, "it has no leader: start the voters that are down; if the disks of a majority are lost, see 'doozerd recover --help'")
	}
	conn, err := j.network.dialOnce(addr, j.security.dial())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return doozerpb.NewOperatorClient(conn).Join(ctx, r)
}

// dialOnce returns a connection for a single call to a node.
func (n network) dialOnce(addr string, creds credentials.TransportCredentials) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy(), n.dialOption(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: dialTimeout}))
}

// whoAt asks the node at addr for its identity. It takes at most whoTimeout.
func (n network) whoAt(ctx context.Context, addr string, creds credentials.TransportCredentials) (*doozerpb.WhoResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, whoTimeout)
	defer cancel()
	conn, err := n.dialOnce(addr, creds)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return doozerpb.NewOperatorClient(conn).Who(ctx, &doozerpb.WhoRequest{})
}

// save saves the identity that the cluster has assigned to this node.
func (j *joiner) save(r *doozerpb.JoinRequest, a *doozerpb.JoinResponse) error {
	id := &datadir.Identity{
		Format: datadir.IdentityFormat, Name: r.Name, ID: a.GetId(), Addresses: map[string]string{r.Name: r.PeerAddr},
		Incarnation: hex.EncodeToString(r.Incarnation), Bootstrap: hex.EncodeToString(a.GetBootstrapId()), First: a.GetFirstVoters(),
	}
	places := map[uint64]datadir.KnownPeer{}
	for _, m := range a.GetMembers() {
		if m.GetId() != id.ID {
			places[m.GetId()] = datadir.KnownPeer{Name: m.GetName(), Said: m.GetPeerAddr(), Now: m.GetPeerAddr()}
		}
	}
	if !id.Valid() || len(places) == 0 {
		return fmt.Errorf("--join: the cluster sent an invalid response: %v", a)
	}
	// Write the identity last: it completes the join.
	if err := datadir.SaveRoster(j.cfg.DataDir, places); err != nil {
		return err
	}
	if err := id.Save(j.cfg.DataDir); err != nil {
		return err
	}
	j.cfg.Logger.Info("admitted to the cluster; catching up", "node", id.Name, "id", id.ID)
	return nil
}
