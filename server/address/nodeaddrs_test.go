package address

import "testing"

// TestBesideClients checks the default peer addresses, which are derived from the
// client addresses.
func TestBesideClients(t *testing.T) {
	for _, c := range []struct{ listen, advertise, peers, wantListen, wantAdvertise string }{
		{"h4:8046", "", "", "h4:8056", ""},
		{"h4:0", "", "", "h4:0", ""},
		{":8046", "h4:8046", "", ":8056", "h4:8056"},
		{":8046", "h4:8046", ":7777", ":7777", "h4:7777"},
		{":8046", "h4:18046", "", ":8056", "h4:18056"}, // forwarded ports of a container
		{"h4:8046", "", "h4:7777", "h4:7777", ""},
	} {
		o := NodeAddrs{Listen: c.listen, Advertise: c.advertise, PeerListen: c.peers}
		o.DerivePeers()
		if o.PeerListen != c.wantListen || o.PeerAdvertise != c.wantAdvertise {
			t.Errorf("%+v: listens at %q, advertises %q", c, o.PeerListen, o.PeerAdvertise)
		}
	}
}

func TestMemberAddress(t *testing.T) {
	for _, c := range []struct{ listen, peers, want string }{
		{"127.0.0.1:8046", "", ""},
		{"localhost:8046", "", ""},
		{"[::1]:8046", "", ""},
		{"127.0.0.1:0", "127.0.0.1:0", ""},
		{"127.0.0.1:8046", "127.0.0.1:9056", "127.0.0.1:9056"},
		{"h1:8046", "", "h1:8056"},
		{"h1:9046", "h1:9056", "h1:9056"},
		{":8046", "", ":8056"},
		{"0.0.0.0:8046", "", "0.0.0.0:8056"},
		{"[2001:db8::1]:8046", "", "[2001:db8::1]:8056"},
	} {
		if got := (&NodeAddrs{Listen: c.listen, PeerListen: c.peers}).PeerAddrIfMember(); got != c.want {
			t.Errorf("--listen %s --peer-listen %q: peers would dial %q, want %q", c.listen, c.peers, got, c.want)
		}
	}
}

// TestAdvertiseWeb checks that a node publishes the address of its web port only if
// other machines can dial it.
func TestAdvertiseWeb(t *testing.T) {
	for _, c := range []struct {
		name, given, web, advertise, clients, peerAdvertise, peers, want string
	}{
		{"default", "127.0.0.1:8000", "127.0.0.1:8000", "h1:8046", "10.0.0.1:8046", "h1:8056", "10.0.0.1:8056", ""},
		{"one machine", "127.0.0.1:8001", "127.0.0.1:8001", "127.0.0.1:8047", "127.0.0.1:8047", "127.0.0.1:8057", "127.0.0.1:8057", ""},
		{"own name on loopback", "h1:8000", "127.0.1.1:8000", "h1:8046", "127.0.1.1:8046", "h1:8056", "127.0.1.1:8056", ""},
		{"host", "h1:8000", "10.0.0.1:8000", "127.0.0.1:8046", "127.0.0.1:8046", "h1:8056", "10.0.0.1:8056", "h1:8000"},
		{"any port", "h1:0", "10.0.0.1:4711", "h1:8046", "10.0.0.1:8046", "h1:8056", "10.0.0.1:8056", "h1:4711"},
		{"all addresses", ":8000", "[::]:8000", "h1:8046", "10.0.0.1:8046", "h1:8056", "10.0.0.1:8056", "h1:8000"},
		{"IPv6", "[::]:8000", "[::]:8000", "[2001:db8::1]:8046", "[2001:db8::1]:8046", "h1:8056", "10.0.0.1:8056", "[2001:db8::1]:8000"},
		{"clients on loopback", "0.0.0.0:8000", "0.0.0.0:8000", "127.0.0.1:8046", "127.0.0.1:8046", "h1:8056", "10.0.0.1:8056", "h1:8000"},
		{"forwarded client port", ":8000", "[::]:8000", "gate:18046", "[::]:8046", "h1:8056", "[::]:8056", "h1:8000"},
		{"forwarded ports", ":8000", "[::]:8000", "gate:18046", "[::]:8046", "gate:18056", "[::]:8056", ""},
		{"no name", ":8000", "[::]:8000", "127.0.0.1:8046", "127.0.0.1:8046", "127.0.0.1:8056", "127.0.0.1:8056", ""},
		{"no host", ":8000", "[::]:8000", "[::]:8046", "[::]:8046", "[::]:8056", "[::]:8056", ""},
	} {
		o := NodeAddrs{Advertise: c.advertise, PeerAdvertise: c.peerAdvertise}
		o.AdvertiseWeb(c.given, c.web, c.clients, c.peers)
		if o.Web != c.want {
			t.Errorf("%s: advertises %q, want %q", c.name, o.Web, c.want)
		}
	}
}
