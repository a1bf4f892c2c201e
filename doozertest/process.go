package doozertest

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// process is the boot.Network of one run of a node, or of a client on its machine. It
// knows its listeners and connections, so that it can close them as a kernel does.
type process struct {
	net     *network
	machine string

	mu        sync.Mutex
	exited    bool
	listeners []net.Listener
	conns     map[net.Conn]bool
}

func (n *network) newProcess(machine string) *process {
	return &process{net: n, machine: machine, conns: map[net.Conn]bool{}}
}

// exit closes the listeners and connections, and makes later dials fail. The listeners
// are first, so that a peer that loses its connection finds the port closed.
func (p *process) exit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exited = true
	for _, l := range p.listeners {
		_ = l.Close()
	}
	for c := range p.conns {
		_ = c.Close()
	}
}

// Listen implements boot.Network.
func (p *process) Listen(addr string) (net.Listener, error) {
	l, err := p.net.listen(addr)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners = append(p.listeners, l)
	return listener{l.(deadlineListener), p}, nil
}

// Dial implements boot.Network.
func (p *process) Dial(ctx context.Context, addr string) (net.Conn, error) {
	r := p.net.routeTo(p.machine, addr)
	if err := p.net.await(ctx, r); err != nil {
		return nil, err
	}
	if delay := p.net.lane(r).Delay; delay > 0 {
		if err := sleep.For(ctx, 2*delay); err != nil {
			return nil, err
		}
	}
	c, err := p.net.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return p.relay(c, r)
}

type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

type listener struct {
	deadlineListener
	p *process
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.deadlineListener.Accept()
	if err != nil {
		return nil, err
	}
	return l.p.relay(c, route{l.p.machine, anywhere})
}

// relay returns a connection that leads to far while r is open. It owns far.
func (p *process) relay(far net.Conn, r route) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	own, near := memnet.Pipe(far.LocalAddr(), far.RemoteAddr())
	hangUp := func() { _, _ = near.Close(), far.Close() }
	carry := func(dst, src net.Conn, direction route) {
		f := flow{net: p.net, opened: r, direction: direction, src: src, dst: dst, hangUp: hangUp}
		// If only dst is closed, the other direction may still have bytes to deliver.
		if f.copy() {
			hangUp()
		}
	}
	run := func() {
		defer context.AfterFunc(p.net.ctx, hangUp)()
		var both sync.WaitGroup
		both.Go(func() { carry(far, near, r) })
		carry(near, far, r.reverse())
		both.Wait()
		hangUp()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.conns, own)
	}
	if p.exited || !p.net.start(run) {
		hangUp()
		return nil, net.ErrClosed
	}
	p.conns[own] = true
	return own, nil
}
