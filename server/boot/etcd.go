package boot

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/etcd"
	"github.com/doozer-store/doozer/server/ports"
)

// listenEtcd opens the port for programs that were written for etcd, and chooses the address
// that the node publishes for it.
func (n *Node) listenEtcd() (err error) {
	if n.cfg.Etcd == "" {
		return nil
	}
	if n.etcdLis, err = n.network.Open(ports.Etcd, n.cfg.Etcd); err != nil {
		return err
	}
	n.addrs.Etcd = ports.DialAddr(n.cfg.Etcd, n.etcdLis)
	if host, port, _ := net.SplitHostPort(n.addrs.Etcd); address.IsUnspecified(host) {
		n.addrs.Etcd = net.JoinHostPort(address.Host(n.addrs.Advertise), port)
	}
	return nil
}

// openEtcd starts to serve the etcd port, as a client of this node alone. It is the last step
// of open.
func (n *Node) openEtcd() error {
	if n.etcdLis == nil {
		return nil
	}
	target := "doozer:?" + url.Values{"ca": {n.clientLis.Addr().String()}, "stay": {string(keys.StayNamed)}}.Encode()
	db, err := client.Open(context.Background(), target, client.WithoutWait(),
		client.WithDialOptions(grpc.WithTransportCredentials(n.cfg.keys.Dial()), grpc.WithAuthority(n.addrs.Advertise), n.network.DialOption()))
	if err != nil {
		return fmt.Errorf("--etcd: %w", err)
	}
	cfg := etcd.Config{
		Listener: n.etcdLis, Surplus: n.etcdLis.Surplus, Identify: identifyConn, Admission: n.server.InProcessAPI().Admission(), Limits: n.cfg.limits, Store: db,
		Name: n.id.Name, State: n.machine, Node: n.server.InProcessAPI(), Fresh: n.server.InProcessAPI().Freshness(),
		HasData: n.member.HasData, Raft: n.consensus.Status, DBSize: func() int64 { return CheckpointSize(n.cfg.DataDir) },
		ElectionTimeout: n.cfg.ElectionTimeout, Metrics: n.metrics.Registry(), Log: n.cfg.Logger,
	}
	if n.cfg.keys != nil {
		cfg.TLS = n.cfg.keys.Etcd()
	}
	s := etcd.Start(cfg)
	n.stopEtcd = func(ctx context.Context) {
		s.Stop(ctx)
		db.Close()
	}
	return nil
}

// loopbackAuthInfo is the AuthInfo of a connection that stays on this machine. It may send a token
// without TLS.
type loopbackAuthInfo struct{ credentials.AuthInfo }

func identifyConn(remote net.Addr, state *tls.ConnectionState) credentials.AuthInfo {
	if address.IsLoopback(remote.String()) {
		return loopbackAuthInfo{keys.CallerOf(state)}
	}
	return keys.CallerOf(state)
}

// EtcdAddr returns the advertised address of the etcd port, or "" if it is disabled.
func (n *Node) EtcdAddr() string { return n.addrs.Etcd }
