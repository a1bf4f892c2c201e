package address

import (
	"cmp"
	"net"
	"strconv"
)

// NodeAddrs has the addresses of a node. An empty field means that its flag is missing and
// no default has been chosen yet.
type NodeAddrs struct {
	// Listen and PeerListen are the addresses of the listeners.
	Listen, PeerListen string
	// Advertise and PeerAdvertise are the addresses that clients and peers dial.
	Advertise, PeerAdvertise string
	// Web is the address at which other machines reach the web port, or "" if they
	// can't.
	Web string
	// Etcd is the address at which clients reach the etcd port, or "" if there is none.
	Etcd string
}

// AdvertiseWeb chooses Web. given is the value of --web; web, clients and peers are
// the addresses of the listeners. A loopback address is never advertised, because a
// program on another machine would connect to its own machine. If given has no host,
// Web gets the host of Advertise or PeerAdvertise. A host that forwards another port
// to the listener does not qualify, because it may not forward the web port.
func (addrs *NodeAddrs) AdvertiseWeb(given, web, clients, peers string) {
	addrs.Web = ""
	if IsLoopback(web) || IsLoopback(given) {
		return
	}
	_, port := Split(web)
	if host := Host(given); !IsUnspecified(host) {
		addrs.Web = net.JoinHostPort(host, strconv.Itoa(port))
		return
	}
	for _, a := range [...]struct{ dialled, listener string }{{addrs.Advertise, clients}, {addrs.PeerAdvertise, peers}} {
		host, dialled := Split(a.dialled)
		if _, listens := Split(a.listener); dialled == listens && !IsLoopback(a.dialled) && !IsUnspecified(host) {
			addrs.Web = net.JoinHostPort(host, strconv.Itoa(port))
			return
		}
	}
}

// DerivePeers derives the peer address from the client address if --peer-listen is
// missing: the same host, and a port that is higher by 10. If the advertised client
// address differs from the listening one, the advertised peer address differs in the
// same way.
func (addrs *NodeAddrs) DerivePeers() {
	host, listen := Split(addrs.Listen)
	if addrs.PeerListen == "" && listen == 0 {
		addrs.PeerListen = net.JoinHostPort(host, "0")
	}
	addrs.PeerListen = cmp.Or(addrs.PeerListen, net.JoinHostPort(host, strconv.Itoa(listen+10)))
	_, peers := Split(addrs.PeerListen)
	if addrs.PeerAdvertise == "" && addrs.Advertise != "" && peers != 0 {
		host, advertised := Split(addrs.Advertise)
		addrs.PeerAdvertise = net.JoinHostPort(host, strconv.Itoa(peers+advertised-listen))
	}
}

// PeerAddrIfMember returns the address that peers would dial if this node were a member:
// --peer-listen, or the default peer port on the host of --listen. It returns "" if
// they can't reach the node.
func (addrs *NodeAddrs) PeerAddrIfMember() string {
	if addrs.PeerListen != "" {
		if _, port := Split(addrs.PeerListen); port == 0 {
			return ""
		}
		return addrs.PeerListen
	}
	if IsLoopback(addrs.Listen) {
		return ""
	}
	_, port := Split(DefaultPeers)
	return net.JoinHostPort(Host(addrs.Listen), strconv.Itoa(port))
}

// ClusterEntry describes a node's own peer address in --cluster, as its data directory remembers
// it.
type ClusterEntry struct {
	// Given is the node's address in --cluster. It may lead to the node through a
	// forwarded port.
	Given string
	// Listened is the address at which the node listened when Given last changed, or
	// "" if that is unknown.
	Listened string
	// PeersDialIt means that other first members dial Given.
	PeersDialIt bool
	// FlagIsSet means that --cluster is set, so Given is not from an earlier start.
	FlagIsSet bool
}

// AdvertisePeers chooses PeerAdvertise if --peer-advertise is missing. The default is
// the address in --cluster. listens, the address of the listener, is used if
// --cluster is missing too, or if the node used to listen at Given and now has
// another --peer-listen. AdvertisePeers reports whether the choice is a guess.
func (addrs *NodeAddrs) AdvertisePeers(entry ClusterEntry, listens string) (guess bool) {
	if addrs.PeerAdvertise != "" {
		return false
	}
	addrs.PeerAdvertise = entry.Given
	before := cmp.Or(entry.Listened, entry.Given)
	switch {
	case entry.PeersDialIt && addrs.PeerListen == before:
		return false
	case !entry.PeersDialIt, !entry.FlagIsSet, reaches(entry.Given, before):
		addrs.PeerAdvertise = WithHost(listens, addrs.Advertise, entry.Given)
		return false
	}
	return true
}

// reaches reports whether a connection to addr arrives at a listener on listen
// without port forwarding.
func reaches(addr, listen string) bool {
	_, port := Split(addr)
	host, at := Split(listen)
	return addr == listen || IsUnspecified(host) && port == at
}
