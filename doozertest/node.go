package doozertest

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/boot"
)

// Node is a node of a Cluster. It keeps its addresses and data when it restarts.
type Node struct {
	c      *Cluster
	member keys.Member
	etcd   string // the address of the etcd port, or ""
	join   string // the value of --join; empty for a first member
	disk   *disk

	// Both are nil while the node does not run.
	running *boot.Node
	process *process
}

// Name returns the name of the node.
func (n *Node) Name() string { return n.member.Name }

// Addr returns the address of the node's client port, as host:port.
func (n *Node) Addr() string { return n.member.Client }

// URL returns the address of the node's web port, as http://host:port.
func (n *Node) URL() string { return "http://" + n.member.Web }

// EtcdAddr returns the address of the node's etcd port, as host:port, or "" without
// Options.Etcd.
func (n *Node) EtcdAddr() string { return n.etcd }

// Dir returns the node's data directory.
func (n *Node) Dir() string { return filepath.Join(n.c.dir, "data", n.Name()) }

// Client returns a new client on the node's machine: Cut, Slow, Isolate and Freeze affect it
// as they affect the node. Its target is this node, and it learns of the others.
func (n *Node) Client(opts ...client.Option) *client.Client {
	n.c.t.Helper()
	return n.c.open(n.c.uri(n), n.c.net.newProcess(n.Name()).Dial, opts)
}

// Restart starts the node again. If the node runs, Restart stops it first. It does not
// wait until the node is ready, which needs a majority.
func (n *Node) Restart() {
	c := n.c
	c.t.Helper()
	n.Stop()
	p := c.net.newProcess(n.Name())
	cfg := boot.Config{
		Name: n.Name(), DataDir: n.Dir(), Join: n.join, Network: p, Logger: c.log.With("at", n.Name()),
		Listen: n.member.Client, PeerListen: n.member.Peer, Web: n.member.Web,
	}
	cfg.Etcd = n.etcd
	cfg.SegmentBytes = segmentBytes
	syncs, endSyncs := context.WithCancel(c.net.ctx)
	n.disk.endSyncs = endSyncs
	cfg.BeforeSync = func() { n.disk.sync(syncs) }
	if n.join == "" {
		cfg.Cluster = c.members
	}
	if c.options.Keys {
		cfg.NodeFile = filepath.Join(c.dir, keys.NodeFile(n.Name()))
	}
	if c.options.Configure != nil {
		c.options.Configure(&cfg)
	}
	running, err := boot.Start(cfg)
	c.check(err)
	n.running, n.process = running, p
}

// WaitReady waits until the node has all acknowledged writes and serves; see
// [boot.Node.Ready].
func (n *Node) WaitReady() {
	n.c.t.Helper()
	if n.running == nil {
		n.c.t.Fatalf("doozertest: node %s does not run", n.Name())
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	n.c.check(n.running.Ready(ctx))
}

// stopTimeout limits the wait of a stopping node for pending requests.
const stopTimeout = 10 * time.Second

// Stop shuts the node down, as SIGTERM does: a leader transfers leadership, and clients
// are sent to other nodes. It does nothing if the node does not run.
func (n *Node) Stop() {
	if n.running == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	context.AfterFunc(ctx, n.disk.endSyncs)
	n.running.Stop(ctx)
	n.process.exit()
	n.running, n.process = nil, nil
}

// Crash closes the node's connections and ports without a warning, as SIGKILL does, and
// stops it. Its files remain whole. Crash does nothing if the node does not run.
//
// To simulate a power cut, of which the others hear nothing, call Freeze first.
func (n *Node) Crash() {
	if n.running == nil {
		return
	}
	n.c.log.Info("doozertest: crash", "at", n.Name())
	n.process.exit()
	n.disk.endSyncs()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	boot.StopAll(ctx, []*boot.Node{n.running}) // without a transfer of leadership
	n.running, n.process = nil, nil
}

// Freeze silences all connections of the node, so it looks like a machine that hangs.
// Unlike such a machine, the node notices that time passes.
func (n *Node) Freeze() { n.c.net.silence(route{n.Name(), anywhere}) }

// Isolate cuts the node off from all other nodes. Clients still reach it.
func (n *Node) Isolate() {
	for _, other := range n.c.nodes {
		if other != n {
			n.c.Cut(n, other)
		}
	}
}

// SlowDisk makes each sync of the node's log take d, also after a restart. Zero ends
// the fault. Checkpoints and other files are not affected.
func (n *Node) SlowDisk(d time.Duration) { n.disk.set(d) }

// HangDisk is like SlowDisk, but no sync returns until the fault ends.
func (n *Node) HangDisk() { n.disk.set(forever) }

// leads reports whether a majority confirms within a second that n is the leader.
func (n *Node) leads() bool {
	c := n.c
	c.t.Helper()
	if n.running == nil || c.net.isSilent(route{n.Name(), anywhere}) {
		return false
	}
	creds := insecure.NewCredentials()
	if c.options.Keys {
		k, err := keys.Open(c.KeyFile(), slog.New(slog.DiscardHandler))
		c.check(err)
		creds = k.Dial()
	}
	conn, err := grpc.NewClient("passthrough:///"+n.Addr(), grpc.WithTransportCredentials(creds), grpc.WithContextDialer(c.net.dial))
	c.check(err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	rpc := doozerpb.NewDoozerClient(conn)
	claims := func() bool {
		r, err := rpc.Status(ctx, &doozerpb.StatusRequest{})
		return err == nil && r.GetRole() == doozerpb.StatusResponse_LEADER
	}
	if !claims() {
		return false
	}
	_, err = rpc.Rev(ctx, &doozerpb.RevRequest{})
	return err == nil && claims() // another leader may have confirmed the read
}
