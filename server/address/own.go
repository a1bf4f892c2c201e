package address

import (
	"cmp"
	"net"
	"strconv"
)

// Own has the addresses of a node. An empty field means that its flag is missing and
// no default has been chosen yet.
type Own struct {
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
func (o *Own) AdvertiseWeb(given, web, clients, peers string) {
	o.Web = ""
	if IsLoopback(web) || IsLoopback(given) {
		return
	}
	_, port := Split(web)
	if host := Host(given); !IsAny(host) {
		o.Web = net.JoinHostPort(host, strconv.Itoa(port))
		return
	}
	for _, a := range [...]struct{ dialled, listener string }{{o.Advertise, clients}, {o.PeerAdvertise, peers}} {
		host, dialled := Split(a.dialled)
		if _, listens := Split(a.listener); dialled == listens && !IsLoopback(a.dialled) && !IsAny(host) {
			o.Web = net.JoinHostPort(host, strconv.Itoa(port))
			return
		}
	}
}

// DerivePeers derives the peer address from the client address if --peer-listen is
// missing: the same host, and a port that is higher by 10. If the advertised client
// address differs from the listening one, the advertised peer address differs in the
// same way.
func (o *Own) DerivePeers() {
	host, listen := Split(o.Listen)
	if o.PeerListen == "" && listen == 0 {
		o.PeerListen = net.JoinHostPort(host, "0")
	}
	o.PeerListen = cmp.Or(o.PeerListen, net.JoinHostPort(host, strconv.Itoa(listen+10)))
	_, peers := Split(o.PeerListen)
	if o.PeerAdvertise == "" && o.Advertise != "" && peers != 0 {
		host, advertised := Split(o.Advertise)
		o.PeerAdvertise = net.JoinHostPort(host, strconv.Itoa(peers+advertised-listen))
	}
}

// AsMember returns the address that peers would dial if this node were a member:
// --peer-listen, or the default peer port on the host of --listen. It returns "" if
// they can't reach the node.
func (o *Own) AsMember() string {
	if o.PeerListen != "" {
		if _, port := Split(o.PeerListen); port == 0 {
			return ""
		}
		return o.PeerListen
	}
	if IsLoopback(o.Listen) {
		return ""
	}
	_, port := Split(DefaultPeers)
	return net.JoinHostPort(Host(o.Listen), strconv.Itoa(port))
}

// Home describes the peer address of a node that has a data directory.
type Home struct {
	// Given is the node's address in --cluster. It may lead to the node through a
	// forwarded port.
	Given string
	// Listened is the address at which the node listened when Given last changed, or
	// "" if that is unknown.
	Listened string
	// Dialled means that other first members dial Given.
	Dialled bool
	// Current means that --cluster is set, so Given is not from an earlier start.
	Current bool
}

// AdvertisePeers chooses PeerAdvertise if --peer-advertise is missing. The default is
// the address in --cluster. listens, the address of the listener, is used if
// --cluster is missing too, or if the node used to listen at Given and now has
// another --peer-listen. AdvertisePeers reports whether the choice is a guess.
func (o *Own) AdvertisePeers(h Home, listens string) (guess bool) {
	if o.PeerAdvertise != "" {
		return false
	}
	o.PeerAdvertise = h.Given
	before := cmp.Or(h.Listened, h.Given)
	switch {
	case h.Dialled && o.PeerListen == before:
		return false
	case !h.Dialled, !h.Current, reaches(h.Given, before):
		o.PeerAdvertise = WithHost(listens, o.Advertise, h.Given)
		return false
	}
	return true
}

// reaches reports whether a connection to addr arrives at a listener on listen
// without port forwarding.
func reaches(addr, listen string) bool {
	_, port := Split(addr)
	host, at := Split(listen)
	return addr == listen || IsAny(host) && port == at
}
