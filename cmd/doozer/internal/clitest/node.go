package clitest

import (
	"context"
	"io"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

// firstRev is the rev at which a test on a single node begins, so its first write has
// rev 11.
const firstRev = 10

// FirstTime is the simulated time at which a test begins.
var FirstTime = time.Date(2026, 1, 2, 3, 4, 1, 0, time.UTC)

// Node is the first node of a cluster, and the target of a program's command lines.
type Node struct {
	Cluster *doozertest.Cluster
	// Addr is the target of Do and Start.
	Addr string
	// DB is a client for the test itself.
	DB *client.Client
	// Options are added to the options of the clients that the verbs open.
	Options []client.Option

	program Program
	flags   []string // for Do
}

// OnNode calls f with a single node, in simulated time. A --timeout then expires only
// when nothing else can run, so results don't depend on the speed of the machine.
func (p Program) OnNode(t *testing.T, f func(t *testing.T, n *Node)) {
	t.Helper()
	p.OnCluster(t, doozertest.Options{}, f)
}

// OnCluster is like OnNode for any cluster.
func (p Program) OnCluster(t *testing.T, o doozertest.Options, f func(t *testing.T, n *Node)) {
	t.Helper()
	configure := o.Configure
	o.Configure = func(c *boot.Config) {
		time.Sleep(time.Until(FirstTime.Add(-10 * time.Second))) // no node runs yet, so the years pass at once
		c.Version = "v1.2.3"
		if configure != nil {
			configure(c)
		}
	}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
		n := p.newNode(t, c)
		time.Sleep(time.Until(FirstTime))
		f(t, n)
	})
}

// StartNode starts a single node on TCP and in real time, for tests in which other
// processes take part.
func (p Program) StartNode(t *testing.T) *Node {
	t.Helper()
	n := p.newNode(t, doozertest.Start(t, doozertest.Options{}))
	n.flags = longTimeout
	n.Options = append(n.Options, client.WithStatusTimeout(Patience))
	return n
}

func (p Program) newNode(t *testing.T, c *doozertest.Cluster) *Node {
	t.Helper()
	n := &Node{Cluster: c, Addr: c.Nodes()[0].Addr(), DB: c.Client(), program: p}
	n.Options = []client.Option{client.WithDialOptions(grpc.WithContextDialer(c.Dial))}
	// The cluster has used some revs for its own files.
	for rev := int64(0); rev < firstRev-1; {
		rev = n.Write(t, "/padding", "")
	}
	if rev, err := n.DB.Del(t.Context(), "/padding"); err != nil || len(c.Nodes()) == 1 && rev != firstRev {
		t.Fatalf("the test would begin at rev %d instead of %d: %v", rev, firstRev, err)
	}
	return n
}

// Write writes a file, and returns the rev.
func (n *Node) Write(t *testing.T, path, value string) int64 {
	t.Helper()
	rev, err := n.DB.Set(t.Context(), path, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// Run is like Program.Run, with the network of the node.
func (n *Node) Run(ctx context.Context, args, env []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return n.program.run(ctx, n.Options, args, env, stdin, stdout, stderr)
}

// Do runs a command line.
func (n *Node) Do(stdin string, args ...string) *Invocation {
	return do(n.Run, stdin, slices.Concat([]string{"-a", n.Addr}, n.flags, args))
}

// Start runs a command line in the background. It is stopped when the test ends.
func (n *Node) Start(t *testing.T, args ...string) *BackgroundRun {
	return start(t, n.Run, n.Addr, args)
}

// LoseMajority crashes all other nodes, and waits until the node has noticed it.
func (n *Node) LoseMajority() {
	for _, other := range n.Cluster.Nodes()[1:] {
		other.Crash()
	}
	time.Sleep(5 * time.Second)
}

// Others returns the nodes of a cluster except one.
func Others(c *doozertest.Cluster, but *doozertest.Node) []*doozertest.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *doozertest.Node) bool { return n == but })
}

// ThreeNodes is a cluster of three nodes.
var ThreeNodes = doozertest.Options{Nodes: 3}
