package doozertest

import (
	"cmp"
	"context"
	"net"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// baseNetwork is a network without faults.
type baseNetwork struct {
	free   func() string // returns an unused address
	listen func(addr string) (net.Listener, error)
	dial   dialFunc
}

func inMemory() baseNetwork {
	n := memnet.Ports{Net: new(memnet.Net)}
	return baseNetwork{n.Free, n.Listen, n.Dial}
}

func overTCP(t testing.TB) baseNetwork {
	return baseNetwork{
		free:   func() string { return loopback.Addr(t) },
		listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
		dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	}
}

// route stands for the connections that the machine of one node opens to another.
type route struct{ from, to string }

func (r route) reverse() route { return route{r.to, r.from} }

// clientMachine is the machine of Cluster.Dial. No node can have this name.
const clientMachine = "(clients)"

// anywhere, as the end of a route, stands for all connections of a machine, including
// those that it accepts.
const anywhere = "*"

// network adds faults to a baseNetwork. It relays each connection of a node, and holds its
// bytes back while its route is silent or slow.
type network struct {
	baseNetwork
	ctx     context.Context // done after close
	cancel  context.CancelFunc
	relays  sync.WaitGroup
	fast    lane      // of all links that are not slow
	buffers sync.Pool // of *[maxPacket]byte

	mu       sync.Mutex
	machines map[string]string // names of nodes by address
	silent   map[route]bool
	holes    map[route]bool  // by the direction of the bytes; see Cluster.BlackHole
	lanes    map[route]*lane // by the direction of the bytes
	// faults is done when the current faults end. heal replaces it.
	faults    context.Context
	endFaults context.CancelFunc
}

func newNetwork(w baseNetwork) *network {
	n := &network{baseNetwork: w, machines: map[string]string{}, silent: map[route]bool{}, holes: map[route]bool{}, lanes: map[route]*lane{}}
	n.buffers.New = func() any { return new([maxPacket]byte) }
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.faults, n.endFaults = context.WithCancel(n.ctx)
	return n
}

// close closes all relayed connections, and waits for their goroutines.
func (n *network) close() {
	n.mu.Lock()
	n.cancel()
	n.mu.Unlock()
	n.relays.Wait()
}

// place records the addresses of a node.
func (n *network) place(name string, addrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, addr := range addrs {
		n.machines[addr] = name
	}
}

func (n *network) routeTo(from, addr string) route {
	n.mu.Lock()
	defer n.mu.Unlock()
	return route{from, n.machines[addr]}
}

func (n *network) silence(r route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent[r] = true
}

// dropLarge makes large packets hang in one direction.
func (n *network) dropLarge(direction route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holes[direction] = true
}

// hole returns nil if large packets pass in the given direction, and otherwise a context
// that heal ends.
func (n *network) hole(direction route) context.Context {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.holes[direction] {
		return n.faults
	}
	return nil
}

// slow puts one link between a machine and all of the given nodes.
func (n *network) slow(l Link, machine string, nodes []*Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	there := &lane{Link: l, ctx: n.faults}
	back := &lane{Link: l, ctx: n.faults}
	for _, node := range nodes {
		r := route{machine, node.Name()}
		n.lanes[r] = there
		n.lanes[r.reverse()] = back
	}
}

// lane returns the lane for bytes that travel in the given direction.
func (n *network) lane(direction route) *lane {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.lanes[direction], &n.fast)
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.silent)
	clear(n.holes)
	clear(n.lanes)
	n.endFaults()
	n.faults, n.endFaults = context.WithCancel(n.ctx)
}

func (n *network) isSilent(r route) bool { return n.blocker(r) != nil }

// blocker returns nil if r is open, and otherwise a channel that heal closes.
func (n *network) blocker(r route) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.silent[r] || n.silent[route{r.from, anywhere}] {
		return n.faults.Done()
	}
	return nil
}

// await waits until r is open.
func (n *network) await(ctx context.Context, r route) error {
	for healed := n.blocker(r); healed != nil; healed = n.blocker(r) {
		select {
		case <-healed:
		case <-ctx.Done():
			return ctx.Err()
		case <-n.ctx.Done():
			return net.ErrClosed
		}
	}
	return nil
}

// start runs a relay on a goroutine that close waits for. It returns false after close.
func (n *network) start(relay func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() != nil {
		return false
	}
	n.relays.Go(relay)
	return true
}
