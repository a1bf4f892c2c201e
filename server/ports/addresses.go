package ports

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"

	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
)

// DefaultListen is the default address for clients.
const DefaultListen = "127.0.0.1:8046"

// DialAddr returns the address that others dial to reach lis: the given host, and
// the actual port. It keeps a host name, because the IP address that the name has
// here may not be reachable from elsewhere.
func DialAddr(given string, lis net.Listener) string {
	host, _, _ := net.SplitHostPort(given) // validated before
	if address.IsUnspecified(host) {
		return lis.Addr().String()
	}
	_, port, _ := net.SplitHostPort(lis.Addr().String())
	return net.JoinHostPort(host, port)
}

// ChoosePeerListen sets PeerListen if --peer-listen is missing. The default is this
// node's address in --cluster. A node that joined, a single node that others may
// join, and a node that has moved to another machine derive it from their client port
// instead.
func (n Network) ChoosePeerListen(addrs *address.NodeAddrs, id *datadir.Identity, cluster string) {
	own := id.Addresses[id.Name]
	joined := id.Joined() && !id.Inherited
	if joined {
		_ = n.ListenAsFirstMember(addrs, cluster, id.Name) // the list was parsed before
	}
	moved := (id.Ready || id.Inherited) && addrs.PeerListen == "" && n.isElsewhere(own)
	if addrs.Listen != DefaultListen && (moved || joined || cluster == "" && len(id.Members) == 1) {
		addrs.DerivePeers()
	}
	addrs.PeerListen = cmp.Or(addrs.PeerListen, own)
}

// ListenAsFirstMember sets the PeerListen of a node that joins or has joined, if it
// is missing. It uses the address that --cluster has for the node's name, unless
// that belongs to another machine.
func (n Network) ListenAsFirstMember(addrs *address.NodeAddrs, cluster, name string) error {
	if cluster == "" || addrs.PeerListen != "" {
		return nil
	}
	members, err := address.ParseCluster(cluster)
	if addr := address.ByName(members)[name]; addr != "" && !n.isElsewhere(addr) {
		addrs.PeerListen = addr
	}
	return err
}

// Advertise sets the addresses in addrs that flags leave open. clients and peers are the
// addresses of the listeners.
func (n Network) Advertise(addrs *address.NodeAddrs, id *datadir.Identity, cluster, clients, peers string) {
	addrs.Advertise = cmp.Or(addrs.Advertise, clients)
	entry := address.ClusterEntry{Given: id.Addresses[id.Name], Listened: id.Listened, PeersDialIt: id.Dialled(), FlagIsSet: cluster != ""}
	if addrs.AdvertisePeers(entry, peers) {
		n.Log.Warn("--peer-listen has changed, but the other nodes still dial this node's address in --cluster; "+
			"if that does not lead here, add --peer-advertise HOST:PORT",
			"address", entry.Given, "peer-listen", addrs.PeerListen, "was", cmp.Or(entry.Listened, entry.Given))
	}
}

// isElsewhere reports whether the host of an address certainly belongs to another
// machine.
func (n Network) isElsewhere(addr string) bool {
	lis, err := n.listen(net.JoinHostPort(address.Host(addr), "0"))
	if err == nil {
		_ = lis.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// WarnLoopback warns if a node of a cluster on several machines advertises a
// loopback address to clients.
func (n Network) WarnLoopback(addrs *address.NodeAddrs, id *datadir.Identity) {
	elsewhere := slices.ContainsFunc(slices.Collect(maps.Values(id.Addresses)), func(addr string) bool { return !address.IsLoopback(addr) })
	if elsewhere && address.IsLoopback(addrs.Advertise) {
		n.Log.Warn("clients on other machines can't reach this node, which advertises a loopback address; "+
			"add --listen HOST:PORT or --advertise HOST:PORT", "clients", addrs.Advertise)
	}
}
