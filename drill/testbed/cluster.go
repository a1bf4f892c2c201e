package testbed

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/readiness"
	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/internal/keys"
)

// Options configures a cluster. A zero value leaves the setting to doozerd.
type Options struct {
	// Binary is the doozerd program.
	Binary string
	// Nodes is 1, 3 or 5. 0 means 3.
	Nodes int
	// History is the value of --history.
	History int64
	// CheckpointBytes is the value of --checkpoint-bytes, the bytes of log between
	// checkpoints.
	CheckpointBytes int64
	// Proxy puts a link on each directed connection between nodes.
	Proxy bool
	// ClientProxy puts a link between clients and each node.
	ClientProxy bool
	// LoseReply selects the replies to clients that are lost, as in proxy.Options.
	// It implies ClientProxy. With Keys it can't read the replies.
	LoseReply func(payload []byte) bool
	// Keys gives keys to nodes and clients, as 'doozerd init' does.
	Keys bool
	// PublicWeb makes the web ports listen on all addresses, as in a deployment. It needs
	// Keys. The ports then serve only HTTPS, and refuse Node.Metrics.
	PublicWeb bool
	// Etcd gives each first node a port for programs that were written for etcd.
	Etcd bool
	// Args are additional arguments for every node.
	Args []string
	// Dir is the directory for data and logs. If it is empty, the cluster uses
	// t.TempDir.
	Dir string
	// BeforeStart, if not nil, is called before the nodes start. Their names,
	// addresses and directory names are already set.
	BeforeStart func(*Cluster)
	// NoStart leaves the nodes stopped.
	NoStart bool
}

// Cluster is a group of nodes that belong to one test.
type Cluster struct {
	t     TB
	opts  Options
	bin   string
	http  *http.Client
	nodes []*Node
	// founders are the first members of the cluster.
	founders []*Node
	// retired are nodes that no longer belong to the cluster. joined counts the
	// nodes that were created after the founders.
	retired []*Node
	joined  int
	links   map[[2]string]*proxy.Link // by names of the client node and the server node
	admin   *client.Client            // created on first use
	ports   *Ports                    // nil before the ports are chosen, and after Stop

	clientLog     *slog.Logger // writes the logs of all clients to one file
	clientLogPath string
}

const leaderLimit = 30 * time.Second

// Start starts a cluster and waits until all nodes are ready. At the end of the
// test, it stops the nodes and checks their logs.
func Start(t TB, o Options) *Cluster {
	t.Helper()
	o.Nodes = cmp.Or(o.Nodes, 3)
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	if o.Binary == "" {
		t.Fatalf("Options.Binary is not set")
	}
	c := &Cluster{
		t: t, opts: o, bin: o.Binary,
		http:  &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		links: map[[2]string]*proxy.Link{},
	}
	t.Cleanup(c.Stop)
	if err := c.openClientLog(); err != nil {
		t.Fatalf("%v", err)
	}
	if err := c.createNodes(); err != nil {
		t.Fatalf("%v", err)
	}
	if o.Keys {
		if err := c.makeKeys(); err != nil {
			t.Fatalf("%v", err)
		}
	}
	if o.PublicWeb {
		c.trustNodes()
	}
	if o.BeforeStart != nil {
		o.BeforeStart(c)
	}
	if o.NoStart {
		return c
	}
	for _, n := range c.nodes {
		n.Start()
	}
	for _, n := range c.nodes {
		n.WaitReady()
	}
	return c
}

func (c *Cluster) openClientLog() error {
	c.clientLogPath = filepath.Join(c.opts.Dir, "clients.log")
	f, err := os.Create(c.clientLogPath)
	if err != nil {
		return err
	}
	c.t.Cleanup(func() { f.Close() })
	c.clientLog = slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug}))
	return nil
}

// makeKeys creates the key files of nodes and clients.
func (c *Cluster) makeKeys() error {
	var members []keys.Member
	for _, n := range c.nodes {
		host, _, _ := net.SplitHostPort(n.addr)
		members = append(members, keys.Member{Name: n.Name, Host: host, Client: n.Addr(), Peer: n.peerAddr, Web: n.webAddr})
	}
	return keys.Init(c.opts.Dir, c.KeyFile(), members)
}

// trustNodes lets Node.Web verify the certificates of the nodes.
func (c *Cluster) trustNodes() {
	pem, err := os.ReadFile(c.KeyFile())
	if err != nil {
		c.t.Fatalf("%v", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	c.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots, ServerName: "doozer"}
}

// KeyFile returns the path of the clients' key, which exists only with Options.Keys. It
// is an administrator's key.
func (c *Cluster) KeyFile() string { return filepath.Join(c.opts.Dir, "key") }

// Credentials returns the credentials for connections to nodes without package
// client.
func (c *Cluster) Credentials() credentials.TransportCredentials {
	if !c.opts.Keys {
		return insecure.NewCredentials()
	}
	k, err := keys.Open(c.KeyFile(), c.clientLog)
	if err != nil {
		c.t.Fatalf("%v", err)
	}
	return k.Dial()
}

// createNodes creates the nodes with their names, ports and links.
func (c *Cluster) createNodes() error {
	free, err := NewPorts()
	if err != nil {
		return err
	}
	c.ports = free
	for i := range c.opts.Nodes {
		name := string(rune('a' + i))
		n := &Node{
			Name: name, c: c,
			dataDir: filepath.Join(c.opts.Dir, name),
			logPath: filepath.Join(c.opts.Dir, name+".log"),
		}
		addrs := []*string{&n.addr, &n.peerAddr, &n.webAddr}
		if c.opts.Etcd {
			addrs = append(addrs, &n.etcdAddr)
		}
		for _, addr := range addrs {
			var err error
			if *addr, err = free.FreeAddr(); err != nil {
				return err
			}
		}
		if c.opts.ClientProxy || c.opts.LoseReply != nil {
			l, err := newLink(free, n.addr, c.opts.LoseReply)
			if err != nil {
				return err
			}
			n.clientLink = l
		}
		c.nodes = append(c.nodes, n)
	}
	c.founders = c.nodes
	if !c.opts.Proxy {
		return nil
	}
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			if from == to {
				continue
			}
			l, err := newLink(free, to.peerAddr, nil)
			if err != nil {
				return err
			}
			c.links[[2]string{from.Name, to.Name}] = l
		}
	}
	return nil
}

// NamesOnly returns a cluster whose nodes have only names, for tests of code that needs
// nothing else.
func NamesOnly(nodes int) *Cluster {
	c := &Cluster{}
	for i := range nodes {
		c.nodes = append(c.nodes, &Node{Name: string(rune('a' + i)), c: c})
	}
	return c
}

// MemberList returns the value of --cluster for n. It lists the founders. n reaches
// the other nodes through its links, if there are any.
func (c *Cluster) MemberList(n *Node) string {
	var parts []string
	for _, m := range c.founders {
		addr := m.peerAddr
		if l := c.links[[2]string{n.Name, m.Name}]; l != nil && !m.moved {
			addr = l.Addr()
		}
		parts = append(parts, m.Name+"="+addr)
	}
	return strings.Join(parts, ",")
}

// TB returns the test to which the cluster belongs.
func (c *Cluster) TB() TB { return c.t }

// Nodes returns all nodes, running or not.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Node returns the node with the given name.
func (c *Cluster) Node(name string) *Node {
	c.t.Helper()
	for _, n := range c.nodes {
		if n.Name == name {
			return n
		}
	}
	c.t.Fatalf("no node %q", name)
	return nil
}

// Others returns all nodes except the given ones.
func (c *Cluster) Others(but ...*Node) []*Node {
	var others []*Node
	for _, n := range c.nodes {
		given := false
		for _, b := range but {
			given = given || b == n
		}
		if !given {
			others = append(others, n)
		}
	}
	return others
}

// URI returns the client URI of the given nodes, or of all nodes if none is given.
func (c *Cluster) URI(nodes ...*Node) string {
	if len(nodes) == 0 {
		nodes = c.nodes
	}
	uri := "doozer:?"
	for i, n := range nodes {
		if i > 0 {
			uri += "&"
		}
		uri += "ca=" + n.Addr()
	}
	if c.opts.Keys {
		uri += "&key=" + url.QueryEscape(c.KeyFile())
	}
	return uri
}

// Client returns a client of all nodes. It is closed at the end of the test.
func (c *Cluster) Client(opts ...client.Option) *client.Client {
	c.t.Helper()
	return c.ClientOf(c.URI(), opts...)
}

// ClientOf returns a client for uri. It is closed at the end of the test.
func (c *Cluster) ClientOf(uri string, opts ...client.Option) *client.Client {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), leaderLimit)
	defer cancel()
	opts = append([]client.Option{client.WithLogger(c.clientLog)}, opts...)
	cl, err := client.Open(ctx, uri, opts...)
	if err != nil {
		c.t.Fatalf("open %s: %v", uri, err)
	}
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// ClientAt returns a client that connects only to n, even if it receives other
// addresses.
func (c *Cluster) ClientAt(n *Node, opts ...client.Option) *client.Client {
	c.t.Helper()
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != n.Addr() {
			return nil, fmt.Errorf("this client may connect only to %s", n.Name)
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	return c.ClientOf(c.URI(n), append(opts, client.WithDialOptions(dial), client.WithoutWait())...)
}

// Status returns the status of every node by name. Reachable is false for an
// unreachable node.
func (c *Cluster) Status() map[string]client.NodeStatus {
	c.t.Helper()
	if c.admin == nil {
		c.admin = c.ClientOf(c.URI(), client.WithoutWait())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	all, err := c.admin.Status(ctx)
	if err != nil {
		c.t.Fatalf("status: %v", err)
	}
	byName := map[string]client.NodeStatus{}
	for _, n := range c.nodes {
		for _, s := range all {
			if s.Addr == n.Addr() {
				byName[n.Name] = s
			}
		}
	}
	return byName
}

// StatusLine formats the status of all nodes in one line.
func (c *Cluster) StatusLine(all map[string]client.NodeStatus) string {
	var parts []string
	for _, n := range c.nodes {
		s, ok := all[n.Name]
		switch {
		case !ok:
			parts = append(parts, n.Name+": no status")
		case !s.Reachable:
			parts = append(parts, fmt.Sprintf("%s: %v", n.Name, s.Err))
		default:
			parts = append(parts, fmt.Sprintf("%s: %s term %d rev %d applied %d of %d checkpoint %d hash %x %s",
				n.Name, s.Role, s.Term, s.Rev, s.AppliedIndex, s.LastIndex, s.CheckpointIndex, s.Hash, s.NotReady))
		}
	}
	return strings.Join(parts, "; ")
}

// Leader waits for a leader that a majority follows, and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	Eventually(c.t, leaderLimit, "a majority has a leader", func() (bool, string) {
		all := c.Status()
		leader = c.leaderIn(all)
		return leader != nil, c.StatusLine(all)
	})
	return leader
}

// LeaderWithin is like Leader, but returns nil if there is no such leader within
// limit.
func (c *Cluster) LeaderWithin(limit time.Duration) *Node {
	c.t.Helper()
	var leader *Node
	Poll(limit, func() (bool, string) {
		leader = c.leaderIn(c.Status())
		return leader != nil, ""
	})
	return leader
}

// leaderIn returns the leader that a majority follows, or nil.
func (c *Cluster) leaderIn(all map[string]client.NodeStatus) *Node {
	for _, n := range c.nodes {
		l := all[n.Name]
		if !l.Reachable || l.Role != client.RoleLeader {
			continue
		}
		follow := 0
		for _, s := range all {
			if s.Reachable && s.Term == l.Term && s.Leader == l.ID {
				follow++
			}
		}
		if follow > len(c.nodes)/2 {
			return n
		}
	}
	return nil
}

// WaitEqual waits until the given nodes, or all running nodes if none is given,
// have the same rev and hash. It fails as soon as two nodes have different hashes
// at the same rev. There must be no writes during the call.
func (c *Cluster) WaitEqual(timeout time.Duration, nodes ...*Node) {
	c.t.Helper()
	if err := c.Equal(timeout, nodes...); err != nil {
		c.t.Fatalf("%v", err)
	}
}

// WaitMayStop waits until 'doozer cluster ready' would allow the stop of the next node.
func (c *Cluster) WaitMayStop() {
	c.t.Helper()
	db := c.Client(client.WithoutWait())
	defer db.Close()
	Eventually(c.t, RecoverLimit, "a node may be stopped", func() (bool, string) {
		_, err := readiness.Check(context.Background(), db)
		return err == nil, fmt.Sprint(err)
	})
}

// Equal is like WaitEqual, but returns an error instead of failing the test.
func (c *Cluster) Equal(timeout time.Duration, nodes ...*Node) error {
	c.t.Helper()
	if len(nodes) == 0 {
		for _, n := range c.nodes {
			if n.Running() {
				nodes = append(nodes, n)
			}
		}
	}
	var differ error
	state, ok := Poll(timeout, func() (bool, string) {
		all := c.Status()
		equal := true
		for _, n := range nodes {
			a, b := all[nodes[0].Name], all[n.Name]
			if a.Reachable && b.Reachable && a.Rev == b.Rev && a.Hash != b.Hash {
				differ = fmt.Errorf("nodes have different hashes at the same rev: %s", c.StatusLine(all))
			}
			equal = equal && a.Reachable && b.Reachable && a.Rev == b.Rev
		}
		return equal || differ != nil, c.StatusLine(all)
	})
	if !ok {
		return fmt.Errorf("the nodes did not reach the same rev within %v\nlast state: %s", timeout, state)
	}
	return differ
}

// saveState writes the logs, and the goroutines and metrics of the running nodes,
// to a subdirectory of dir.
func (c *Cluster) saveState(dir string) {
	c.t.Helper()
	dir = filepath.Join(dir, strings.ReplaceAll(c.t.Name(), "/", "_")+time.Now().Format("-150405"))
	files := map[string]string{"clients.log": Tail(c.clientLogPath, math.MaxInt)}
	for _, n := range c.nodes {
		files[n.Name+".log"] = n.Tail(math.MaxInt)
		if n.Running() {
			n.Resume()
			_, files[n.Name+".goroutines"] = n.Web("/debug/pprof/goroutine?debug=2")
			files[n.Name+".metrics"] = n.Metrics()
		}
	}
	err := os.MkdirAll(dir, 0o755)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	if err != nil {
		c.t.Logf("save logs: %v", err)
		return
	}
	c.t.Logf("logs, goroutines and metrics of the nodes are in %s", dir)
}

// badLine matches lines that never appear in the log of a healthy node.
var badLine = regexp.MustCompile(`(?m)^.*(panic:|DATA RACE|fatal error:).*$`)

const tailLines = 30

// Stop stops all nodes and checks their logs. The test fails if a node exited
// unexpectedly. If the test has failed, Stop prints the end of each log. It may be
// called more than once.
func (c *Cluster) Stop() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.mu.Lock()
		n.checkExit()
		n.mu.Unlock()
	}
	if keep := os.Getenv("DOOZER_TEST_KEEP"); keep != "" && c.t.Failed() {
		c.saveState(keep)
	}
	for _, n := range slices.Concat(c.nodes, c.retired) {
		if n.Running() {
			n.Resume()
			n.Kill()
		}
		if n.clientLink != nil {
			n.clientLink.Close()
		}
	}
	for _, l := range c.links {
		l.Close()
	}
	for _, n := range slices.Concat(c.nodes, c.retired) {
		b, err := os.ReadFile(n.logPath)
		if err != nil {
			continue // never started
		}
		if m := badLine.Find(b); m != nil {
			c.t.Errorf("node %s logged %q; its log:\n%s", n.Name, m, n.Tail(200))
		} else if c.t.Failed() {
			c.t.Logf("end of the log of node %s:\n%s", n.Name, n.Tail(tailLines))
		}
	}
	if c.t.Failed() && len(c.nodes) > 0 {
		c.t.Logf("end of the log of the clients:\n%s", Tail(c.clientLogPath, tailLines))
	}
	if c.ports != nil {
		c.ports.Close()
	}
	c.nodes = nil
	c.retired = nil
	c.links = nil
	c.ports = nil
}
