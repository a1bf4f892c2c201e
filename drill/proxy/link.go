package proxy

import (
	"cmp"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// Each direction of a connection buffers up to queueLen chunks of chunkSize bytes.
	// Then it stops reading, which blocks the sender.
	chunkSize = 32 << 10
	queueLen  = 64
	// A link carries up to maxConns connections and resets any further ones.
	maxConns  = 4096
	dialLimit = 5 * time.Second
)

// Direction is a direction of traffic through a link.
type Direction int

const (
	// Forward is the direction from the client to the target.
	Forward Direction = iota
	// Back is the direction from the target to the client.
	Back
	// Both stands for both directions.
	Both
)

// Options configures a link. The zero value forwards everything.
type Options struct {
	// Addr is the address to listen on. If it is empty, the link chooses a free
	// loopback port.
	Addr string
	// LoseReply is called with the payload of every HTTP/2 DATA frame that the
	// target sends. If it returns true, the link drops the frame and resets the
	// connection. Calls for different connections run concurrently.
	LoseReply func(payload []byte) bool
}

// Link forwards connections to one target. Its methods are safe for concurrent use.
//
// A link that accepts connections has one goroutine for that. Each connection has one
// goroutine that dials the target, and a reader and a writer for each direction. Close
// stops all of them and waits for them.
type Link struct {
	target   string
	addr     string
	opts     Options
	barriers [2]*barrier
	delay    [2]atomic.Int64 // nanoseconds, per direction
	limits   [2]limiter
	running  sync.WaitGroup

	mu         sync.Mutex
	conns      map[*conn]struct{} // guarded by mu
	closed     bool               // guarded by mu
	ln         net.Listener       // nil while connections are refused; guarded by mu
	targetDown bool               // the target isn't listening; guarded by mu
	cut        bool               // guarded by mu
	// only selects the connections that a cut affects. Nil selects all. It is guarded
	// by mu.
	only func(client *net.TCPConn) bool
}

// New starts a link that forwards connections to target.
func New(target string, o Options) (*Link, error) {
	l := &Link{
		target:   target,
		addr:     o.Addr,
		opts:     o,
		barriers: [2]*barrier{newBarrier(), newBarrier()},
		conns:    map[*conn]struct{}{},
	}
	l.addr = cmp.Or(l.addr, "127.0.0.1:0")
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.listen(); err != nil {
		return nil, err
	}
	l.addr = l.ln.Addr().String()
	return l, nil
}

// listen starts to accept connections. The caller holds mu.
func (l *Link) listen() error {
	ln, err := net.Listen("tcp", l.addr)
	if err != nil {
		return fmt.Errorf("proxy to %s: %w", l.target, err)
	}
	l.ln = ln
	l.running.Add(1)
	go l.accept(ln)
	return nil
}

// Addr returns the link's address, as host:port.
func (l *Link) Addr() string { return l.addr }

// SetTargetDown makes the link refuse connections, as the target does while nothing listens
// there. A cut link still accepts them.
func (l *Link) SetTargetDown() error { return l.update(func() { l.targetDown = true }) }

// SetTargetUp undoes SetTargetDown. It returns an error if another process uses the link's
// address.
func (l *Link) SetTargetUp() error { return l.update(func() { l.targetDown = false }) }

// refuses reports whether the link refuses new connections. The caller holds mu.
func (l *Link) refuses() bool { return l.targetDown && !l.cut }

// update calls fn, which changes the link's state, and then starts or stops
// listening as the new state requires.
func (l *Link) update(fn func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
	refuse := l.refuses()
	switch {
	case l.closed:
	case refuse && l.ln != nil:
		l.ln.Close()
		l.ln = nil
	case !refuse && l.ln == nil:
		return l.listen()
	}
	return nil
}

// Cut stops traffic in the given direction. Connections stay open and their bytes
// are held back. Like SetTargetUp, Cut returns an error if it can't listen.
func (l *Link) Cut(d Direction) error {
	for _, b := range l.barriersOf(d) {
		b.shut()
	}
	return l.update(func() { l.cut = true })
}

// LimitCutsTo makes cuts affect only the connections for which selects returns true. Its
// argument is the link's side of the connection to the client. While the link is cut,
// selects is called for each chunk.
func (l *Link) LimitCutsTo(selects func(client *net.TCPConn) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.only = selects
}

// affects reports whether cuts affect a connection.
func (l *Link) affects(client *net.TCPConn) bool {
	l.mu.Lock()
	only := l.only
	l.mu.Unlock()
	return only == nil || only(client)
}

// Heal resumes traffic in both directions and removes the delay and the limit.
func (l *Link) Heal() {
	l.Delay(Both, 0)
	l.Limit(Both, 0)
	for _, b := range l.barriers {
		b.open()
	}
	_ = l.update(func() { l.cut = false }) // can't fail: it never starts to listen
}

// Delay delays each chunk that is read from now on in the given direction. by is
// the minimum delay. Throughput is not limited.
func (l *Link) Delay(d Direction, by time.Duration) {
	for i := range l.delay {
		if d == Both || int(d) == i {
			l.delay[i].Store(int64(by))
		}
	}
}

// Limit limits the rate in the given direction, for all connections together. Zero
// means no limit.
func (l *Link) Limit(d Direction, bitsPerSecond int) {
	for i := range l.limits {
		if d == Both || int(d) == i {
			l.limits[i].set(bitsPerSecond)
		}
	}
}

// Reset resets all open connections. The link still accepts new connections.
func (l *Link) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.reset()
	}
}

// Forget ends the traffic of all open connections for good, as a balancer or NAT does that
// has lost its state. New connections work. If resets is set, a forgotten connection is reset
// when its client sends something. Otherwise it stays silent.
func (l *Link) Forget(resets bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.resetsOnUse.Store(resets)
		c.forgotten.Store(true)
	}
}

// Close closes the link and all its connections, and waits for its goroutines. It
// may be called more than once.
func (l *Link) Close() {
	l.mu.Lock()
	l.closed = true
	if l.ln != nil {
		l.ln.Close()
	}
	for c := range l.conns {
		c.reset()
	}
	l.mu.Unlock()
	l.running.Wait()
}

func (l *Link) barriersOf(d Direction) []*barrier {
	if d == Both {
		return l.barriers[:]
	}
	return l.barriers[d : d+1]
}

func (l *Link) accept(ln net.Listener) {
	defer l.running.Done()
	for {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		l.Carry(nc.(*net.TCPConn))
	}
}

// Carry forwards a connection as if the link had accepted it, and closes it at the end.
// It returns at once.
func (l *Link) Carry(client *net.TCPConn) {
	c := &conn{link: l, near: client, done: make(chan struct{})}
	if !l.add(c) {
		c.reset()
		return
	}
	go func() {
		defer l.running.Done()
		c.run()
		l.remove(c)
	}()
}

// add registers c and counts its goroutine in running. It returns false if the link
// is closed or full, or has begun to refuse connections since it accepted c.
func (l *Link) add(c *conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.refuses() || len(l.conns) >= maxConns {
		return false
	}
	l.conns[c] = struct{}{}
	l.running.Add(1)
	return true
}

func (l *Link) remove(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// barrier blocks goroutines while it is shut.
type barrier struct {
	mu sync.Mutex
	ch chan struct{} // closed while the barrier is open; guarded by mu
}

func newBarrier() *barrier {
	b := &barrier{ch: make(chan struct{})}
	close(b.ch)
	return b
}

func (b *barrier) shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if sleep.IsClosed(b.ch) {
		b.ch = make(chan struct{})
	}
}

func (b *barrier) open() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !sleep.IsClosed(b.ch) {
		close(b.ch)
	}
}

func (b *barrier) isOpen() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return sleep.IsClosed(b.ch)
}

// pass waits until the barrier is open. It returns false if done is closed first.
func (b *barrier) pass(done <-chan struct{}) bool {
	b.mu.Lock()
	ch := b.ch
	b.mu.Unlock()
	if sleep.IsClosed(done) {
		return false
	}
	select {
	case <-ch:
		return true
	case <-done:
		return false
	}
}
