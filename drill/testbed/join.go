package testbed

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/doozer-store/doozer/internal/keys"
)

// Join starts a new node that joins the cluster through the other nodes. It does
// not wait until the node is ready. The new node replaces a retired node of the
// same name. It has no links to other nodes.
func (c *Cluster) Join(name string) *Node {
	c.t.Helper()
	n := c.newNode(name)
	n.join = c.URI()
	c.nodes = append(slices.Clone(c.nodes), n)
	n.Start()
	return n
}

// JoinArgs returns the arguments for a new node that joins the cluster, followed by
// extra, and the path of the node's log. The new node is not added to the cluster.
func (c *Cluster) JoinArgs(name string, extra ...string) (args []string, logPath string) {
	c.t.Helper()
	n := c.newNode(name)
	n.join = c.URI()
	return n.Args(extra...), n.logPath
}

// FreeAddr returns an unused loopback address.
func (c *Cluster) FreeAddr() string {
	c.t.Helper()
	addr, err := c.ports.FreeAddr()
	if err != nil {
		c.t.Fatalf("%v", err)
	}
	return addr
}

// newNode returns a new node with its own directory and ports.
func (c *Cluster) newNode(name string) *Node {
	c.t.Helper()
	c.joined++
	base := fmt.Sprintf("%s-%d", name, c.joined)
	n := &Node{Name: name, c: c, dataDir: filepath.Join(c.opts.Dir, base), logPath: filepath.Join(c.opts.Dir, base+".log")}
	n.addr, n.peerAddr, n.webAddr = c.FreeAddr(), c.FreeAddr(), c.FreeAddr()
	if !c.opts.Keys {
		return n
	}
	if _, err := os.Stat(filepath.Join(c.opts.Dir, keys.NodeFile(name))); err != nil { // a replacement uses the key of the old node
		host, _, _ := net.SplitHostPort(n.addr)
		if _, err := keys.AddNode(c.opts.Dir, keys.Member{Name: name, Host: host, Client: n.addr, Peer: n.peerAddr}); err != nil {
			c.t.Fatalf("create a key for node %s: %v", name, err)
		}
	}
	return n
}

// Retire removes a node from the cluster. Its process must have exited. Stop still
// checks its log.
func (c *Cluster) Retire(n *Node) {
	c.t.Helper()
	if n.Running() {
		c.t.Fatalf("retire node %s: it is still running", n.Name)
	}
	c.nodes = slices.DeleteFunc(slices.Clone(c.nodes), func(o *Node) bool { return o == n })
	c.retired = append(c.retired, n)
}

// Move gives the node a new peer address, which no link leads to. Its process must
// have exited.
func (n *Node) Move() {
	n.c.t.Helper()
	if n.Running() {
		n.c.t.Fatalf("move node %s: it is still running", n.Name)
	}
	n.peerAddr = n.c.FreeAddr()
	n.moved = true
}

// JoinAgain wipes the node, whose process must have exited. At its next start, the
// node joins the cluster of another node (by) under its old name. The node keeps
// its addresses, but connects to other nodes without links.
func (n *Node) JoinAgain(by *Node) {
	n.c.t.Helper()
	n.Wipe()
	n.join = n.c.URI(by)
	n.moved = true
}

// FindClusterAt makes the node start with --join and the client address of other, instead
// of --cluster.
func (n *Node) FindClusterAt(other *Node) { n.join = n.c.URI(other) }

// StartBeside starts a separate cluster of one node in dir, with the same program and
// settings. prepare can fill the node's data directory before the node starts.
func (c *Cluster) StartBeside(dir string, prepare func(*Node)) *Cluster {
	c.t.Helper()
	o := c.opts
	o.Dir = dir
	o.Nodes = 1
	o.Proxy = false
	o.LoseReply = nil
	o.BeforeStart = func(other *Cluster) { prepare(other.Nodes()[0]) }
	return Start(c.t, o)
}
