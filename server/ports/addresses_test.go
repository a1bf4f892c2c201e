package ports

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
)

// TestDialled checks that a node advertises the host name or IP address that it was
// given, with the actual port.
func TestDialled(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	addr := lis.Addr().String()
	_, port, _ := net.SplitHostPort(addr)
	for given, want := range map[string]string{
		"localhost:0": "localhost:" + port, "h1:8046": "h1:" + port, "127.0.0.1:0": addr, "[::1]:0": "[::1]:" + port,
		":0": addr, "0.0.0.0:0": addr, "[::]:0": addr,
	} {
		if got := DialAddr(given, lis); got != want {
			t.Errorf("%s is advertised as %s, want %s", given, got, want)
		}
	}
}

// TestTellLoopback checks the warning of a node that advertises a loopback address
// to clients, in a cluster on several machines.
func TestTellLoopback(t *testing.T) {
	for _, c := range []struct {
		clients, peers string
		want           bool
	}{
		{"127.0.0.1:8046", "h2:8056", true},
		{"localhost:8046", "10.0.0.2:8056", true},
		{"h1:8046", "h2:8056", false},
		{"127.0.0.1:8046", "127.0.0.1:8057", false},
	} {
		var log output.Buffer
		n := Network{Log: slog.New(slog.NewTextHandler(&log, nil))}
		n.WarnLoopback(&address.NodeAddrs{Advertise: c.clients}, &datadir.Identity{Addresses: map[string]string{"b": c.peers}})
		if (log.String() != "") != c.want {
			t.Errorf("clients dial %s, a peer is at %s: logged %q", c.clients, c.peers, log.String())
		}
	}
}

// TestToldPeers checks the default of --peer-advertise: the address in --cluster,
// until the node gets another --peer-listen.
func TestToldPeers(t *testing.T) {
	type flags struct{ Cluster, Listen, PeerListen, Join string }
	const list = "a=h1:8056,b=h2:8056,c=h3:8056"
	const far = "a=192.0.2.1:8056,b=192.0.2.2:8056,c=192.0.2.3:8056" // not addresses of this machine
	for _, c := range []struct {
		name          string
		first, now    flags
		clients, want string
		warns         bool
	}{
		{"nothing is new", flags{Cluster: list}, flags{Cluster: list}, "h1:8046", "h1:8056", false},
		{"another port", flags{Cluster: list}, flags{Cluster: list, PeerListen: "h1:9056"}, "h1:8046", "h1:9056", false},
		{"without --cluster", flags{Cluster: list}, flags{PeerListen: "h4:8056"}, "h4:8046", "h4:8056", false},
		{"with --join", flags{Cluster: list}, flags{PeerListen: "h4:8056", Join: "h5:8046"}, "h4:8046", "h4:8056", false},
		{"all addresses, as before", flags{Cluster: list, PeerListen: ":8056"}, flags{Cluster: list, PeerListen: ":8056"}, "h1:8046", "h1:8056", false},
		{"all addresses, another port", flags{Cluster: list, PeerListen: ":8056"},
			flags{Cluster: list, PeerListen: "0.0.0.0:9056"}, "h1:8046", "h1:9056", false},
		{"all addresses, of another machine", flags{Cluster: list}, flags{Cluster: list, PeerListen: ":8056"}, "h4:8046", "h4:8056", false},
		{"all addresses, and clients are here", flags{Cluster: list}, flags{Cluster: list, PeerListen: ":9056"}, "127.0.0.1:8046", "h1:9056", false},
		{"a forwarded port", flags{Cluster: list, PeerListen: "10.0.0.1:9"}, flags{Cluster: list, PeerListen: "10.0.0.1:9"}, "h1:8046", "h1:8056", false},
		{"another behind it", flags{Cluster: list, PeerListen: "10.0.0.1:9"}, flags{Cluster: list, PeerListen: "10.0.0.2:9"}, "h1:8046", "h1:8056", true},
		{"moved by --cluster", flags{Cluster: list}, flags{Cluster: "a=h4:8056,b=h2:8056,c=h3:8056", PeerListen: "10.0.0.1:9"}, "h1:8046", "h4:8056", false},
		{"a store of one node", flags{}, flags{PeerListen: "h1:8056"}, "h1:8046", "h1:8056", false},
		{"a store of one node that others may join", flags{}, flags{Listen: "h1:8046"}, "h1:8046", "h1:8056", false},
		{"on loopback", flags{}, flags{Listen: DefaultListen}, DefaultListen, address.DefaultPeers, false},
		{"another machine", flags{Cluster: far}, flags{Cluster: far, Listen: "h4:8046"}, "h4:8046", "h4:8056", false},
		{"another machine, of which nothing is said", flags{Cluster: far}, flags{Cluster: far, Listen: DefaultListen}, DefaultListen, "192.0.2.1:8056", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var logs output.Buffer
			dir := t.TempDir()
			start := func(cfg flags) (told string) {
				id, err := datadir.OpenIdentity(datadir.Flags{DataDir: dir, Name: "a", Cluster: cfg.Cluster, PeerListen: cfg.PeerListen})
				if err != nil {
					t.Fatal(err)
				}
				id.Ready = strings.Contains(id.Addresses["a"], "192.0.2.")
				o := address.NodeAddrs{Listen: cfg.Listen, PeerListen: cfg.PeerListen}
				n := Network{Log: slog.New(slog.NewTextHandler(&logs, nil))}
				n.ChoosePeerListen(&o, id, cfg.Cluster)
				n.Advertise(&o, id, cfg.Cluster, c.clients, o.PeerListen)
				return o.PeerAdvertise
			}
			start(c.first)
			for range 2 { // the second start must give the same result
				if got := start(c.now); got != c.want {
					t.Errorf("advertises %s, want %s", got, c.want)
				}
			}
			if warned := strings.Contains(logs.String(), "--peer-advertise"); warned != c.warns {
				t.Errorf("warned: %v, want %v", warned, c.warns)
			}
		})
	}
}
