package doozertest

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/boot"
)

// patience limits every wait of this package. Only a hang exceeds it.
const patience = 2 * time.Minute

// Options describes a cluster. The zero value is an open cluster of one node.
type Options struct {
	// Nodes is the number of first members. They are called a, b, c and so on. Zero
	// means 1.
	Nodes int
	// Keys gives the cluster keys, as "doozerd init" does. The clients of this package
	// use the administrator's key. Node.URL is for plain HTTP, so requests to it need a
	// token.
	Keys bool
	// Etcd gives each node a port for programs that were written for etcd.
	Etcd bool
	// Configure, if not nil, can change the settings of a node before each start. It
	// must not change Name, Network or the addresses.
	Configure func(*boot.Config)
}

// Cluster is a running cluster. Run and Start create it.
type Cluster struct {
	t       testing.TB
	options Options
	dir     string
	net     *network
	clients *process // opens the connections of Dial
	nodes   []*Node
	members string // the value of --cluster
	log     *slog.Logger
	logs    bytes.Buffer // written by the handler of log; read after the nodes have stopped
}

// Run calls f with a new cluster, in simulated time and on a network in memory. All
// nodes are ready when f begins. f must use its own t, and follow the rules of
// [synctest.Test].
func Run(t *testing.T, o Options, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, start(t, o, inMemory())) })
}

// Start returns a new cluster that uses real time and TCP. All its nodes are ready.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	return start(t, o, overTCP(t))
}

func start(t testing.TB, o Options, w baseNetwork) *Cluster {
	t.Helper()
	if o.Nodes < 0 || o.Nodes > 26 {
		t.Fatalf("doozertest: can't start %d nodes", o.Nodes)
	}
	c := &Cluster{t: t, options: o, dir: t.TempDir(), net: newNetwork(w)}
	c.clients = c.net.newProcess(clientMachine)
	c.log = slog.New(slog.NewTextHandler(&c.logs, nil))
	t.Cleanup(c.close)
	var members []keys.Member
	var list []string
	for i := range max(o.Nodes, 1) {
		m := c.add(string(rune('a' + i))).member
		members = append(members, m)
		list = append(list, m.Name+"="+m.Peer)
	}
	c.members = strings.Join(list, ",")
	if o.Keys {
		c.check(keys.Init(c.dir, c.KeyFile(), members))
	}
	for _, n := range c.nodes {
		n.Restart()
	}
	for _, n := range c.nodes {
		n.WaitReady()
	}
	return c
}

// add adds a node that does not run yet.
func (c *Cluster) add(name string) *Node {
	m := keys.Member{Name: name, Client: c.net.free(), Peer: c.net.free(), Web: c.net.free()}
	m.Host = address.Host(m.Client)
	n := &Node{c: c, member: m, disk: newDisk()}
	c.net.place(name, m.Client, m.Peer, m.Web)
	if c.options.Etcd {
		n.etcd = c.net.free()
		c.net.place(name, n.etcd)
	}
	c.nodes = append(c.nodes, n)
	return n
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("doozertest: %v", err)
	}
}

func (c *Cluster) close() {
	for _, n := range c.nodes {
		n.Crash() // an orderly stop could wait for clients and peers
	}
	c.net.close()
	if c.t.Failed() {
		c.t.Logf("logs of the nodes:\n%s", &c.logs)
	}
}

// Nodes returns all nodes in the order of their creation, including stopped ones.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Join starts a new node with an empty directory, and waits until it is ready. It
// becomes a standby if the cluster has enough voters, which is three by default.
func (c *Cluster) Join(name string) *Node {
	c.t.Helper()
	c.check(address.CheckName(name))
	if slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Name() == name }) {
		c.t.Fatalf("doozertest: there is a node %s already", name)
	}
	leader := c.Leader()
	n := c.add(name)
	n.join = leader.Addr()
	if c.options.Keys {
		_, err := keys.AddNode(c.dir, n.member)
		c.check(err)
	}
	n.Restart()
	n.WaitReady()
	return n
}

// Leader waits until a majority confirms that a node leads, and returns that node.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		for _, n := range c.nodes {
			if n.leads() {
				return n
			}
		}
	}
	c.t.Fatalf("doozertest: no node has become the leader within %v", patience)
	return nil
}

// Cut silences the connections between two nodes. After about two seconds, they reach each
// other through other nodes, if they can.
func (c *Cluster) Cut(a, b *Node) {
	c.CutOneWay(a, b)
	c.CutOneWay(b, a)
}

// CutOneWay silences the connections that from opens to the node to, as a firewall
// does. Nodes send their messages on their own connections, so from still hears to.
func (c *Cluster) CutOneWay(from, to *Node) { c.net.silence(route{from.Name(), to.Name()}) }

// BlackHole makes the link between two nodes pass small messages, but no large ones, as a
// path with a wrong MTU does. A connection hangs at the first message of over 1400 bytes.
// After two seconds it is closed, as Linux does with the connections of a node.
func (c *Cluster) BlackHole(a, b *Node) {
	c.net.dropLarge(route{a.Name(), b.Name()})
	c.net.dropLarge(route{b.Name(), a.Name()})
}

// CutClients silences the connections of Client, HTTPClient and Dial to the given nodes,
// or to all current nodes if none is given.
func (c *Cluster) CutClients(nodes ...*Node) {
	for _, n := range c.orAll(nodes) {
		c.net.silence(route{clientMachine, n.Name()})
	}
}

// Slow replaces the link between two nodes with l, also for open connections.
func (c *Cluster) Slow(l Link, a, b *Node) {
	c.t.Helper()
	c.slow(l, a.Name(), b)
}

// SlowClients makes Client, HTTPClient and Dial reach the given nodes through l, or all
// current nodes if none is given. The connections to these nodes share the one link. For
// a client that stays fast, use [Node.Client].
func (c *Cluster) SlowClients(l Link, nodes ...*Node) {
	c.t.Helper()
	c.slow(l, clientMachine, c.orAll(nodes)...)
}

func (c *Cluster) slow(l Link, machine string, nodes ...*Node) {
	c.t.Helper()
	if l.Delay < 0 || l.BitsPerSecond < 0 {
		c.t.Fatalf("doozertest: the link %+v has a negative delay or rate", l)
	}
	c.net.slow(l, machine, nodes)
}

func (c *Cluster) orAll(nodes []*Node) []*Node {
	if len(nodes) == 0 {
		return c.nodes
	}
	return nodes
}

// Heal ends all faults of links and disks, including Isolate and Freeze. It does not wait
// for the nodes to reconnect.
func (c *Cluster) Heal() {
	c.net.heal()
	for _, n := range c.nodes {
		n.disk.set(0)
	}
}

// KeyFile returns the path of the administrator's key, or "" if the cluster has no
// keys.
func (c *Cluster) KeyFile() string {
	if !c.options.Keys {
		return ""
	}
	return filepath.Join(c.dir, "admin.key")
}

// URI returns the addresses of all nodes and the administrator's key, as a target for
// client.Open or DOOZER_URI.
func (c *Cluster) URI() string { return c.uri(c.nodes...) }

func (c *Cluster) uri(nodes ...*Node) string {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	if !c.options.Keys {
		return strings.Join(addrs, ",")
	}
	return "doozer:?" + url.Values{"ca": addrs, "key": {c.KeyFile()}}.Encode()
}

// Client returns a new client of all nodes. It runs on a separate machine, so faults of
// the links between nodes don't affect it.
func (c *Cluster) Client(opts ...client.Option) *client.Client {
	c.t.Helper()
	return c.open(c.URI(), c.Dial, opts)
}

func (c *Cluster) open(target string, dial dialFunc, opts []client.Option) *client.Client {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	db, err := client.Open(ctx, target, append([]client.Option{client.WithDialOptions(grpc.WithContextDialer(dial))}, opts...)...)
	c.check(err)
	c.t.Cleanup(func() { _ = db.Close() })
	return db
}

// HTTPClient returns a new client that can reach the URL of each node.
func (c *Cluster) HTTPClient() *http.Client {
	t := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Dial(ctx, addr) }}
	c.t.Cleanup(t.CloseIdleConnections)
	return &http.Client{Transport: t}
}

// Dial connects to a port of a node. Any goroutine may call it. A program under test
// that opens its own client needs this option in Run:
//
//	client.WithDialOptions(grpc.WithContextDialer(c.Dial))
func (c *Cluster) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return c.clients.Dial(ctx, addr)
}
