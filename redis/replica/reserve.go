package replica

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Reserve keeps connections to one Redis open, for Target.Dial. With them, an agent
// can open a gate even if other clients have used up maxclients. It is safe for
// concurrent use.
type Reserve struct {
	target Target
	size   func() int
	taken  chan struct{}

	mu    sync.Mutex // guards conns
	conns []net.Conn
}

// NewReserve returns a reserve of size() connections to t. It is empty until Run is
// called.
func NewReserve(t Target, size func() int) *Reserve {
	t.Reserve = nil
	return &Reserve{target: t, size: size, taken: make(chan struct{}, 1)}
}

// Run fills the reserve until ctx is done, and then closes its connections.
func (r *Reserve) Run(ctx context.Context) {
	tick := time.NewTicker(reserveEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		r.fill(ctx)
		select {
		case <-tick.C:
		case <-r.taken:
		case <-ctx.Done():
		}
	}
	r.Drop()
}

// Drop closes the connections that are in the reserve now.
func (r *Reserve) Drop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.conns {
		c.Close()
	}
	r.conns = nil
}

// fill checks the oldest connection and opens the missing ones. Redis may close
// connections that are idle (timeout).
func (r *Reserve) fill(ctx context.Context) {
	r.mu.Lock()
	var oldest net.Conn
	if len(r.conns) > 0 {
		oldest, r.conns = r.conns[0], r.conns[1:]
	}
	missing := r.size() - len(r.conns)
	r.mu.Unlock()
	if oldest != nil && r.add(ctx, oldest) {
		missing--
	}
	for range missing {
		c, err := r.target.Dial(ctx)
		if err != nil || !r.add(ctx, c) {
			return
		}
	}
}

// add adds a connection if Redis has accepted it as a client. Otherwise, it closes
// the connection.
func (r *Reserve) add(ctx context.Context, nc net.Conn) bool {
	c := newConn(nc)
	if _, err := c.Do(ctx, "PING"); !accepted(err) || ctx.Err() != nil {
		c.Close()
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = append(r.conns, nc)
	return true
}

// accepted reports whether Redis has accepted a client whose first PING ended with err. The reply
// can be an error even so, as when a password is missing.
func accepted(err error) bool {
	return err == nil || errors.Is(err, ErrRefused) && !strings.Contains(err.Error(), "max number of clients")
}

// take returns a connection, or nil if the reserve is empty.
func (r *Reserve) take() net.Conn {
	defer sleep.Wake(r.taken)
	for {
		r.mu.Lock()
		n := len(r.conns)
		if n == 0 {
			r.mu.Unlock()
			return nil
		}
		c := r.conns[n-1]
		r.conns = r.conns[:n-1]
		r.mu.Unlock()
		if quiet(c) {
			return c
		}
		c.Close()
	}
}

// quiet reports whether there is nothing to read from a connection. Redis sends
// nothing on an idle connection, so there is something only if it was closed.
func quiet(c net.Conn) bool {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	s, ok := c.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return false
	}
	var found error
	err = raw.Read(func(fd uintptr) bool { // the socket does not block
		_, _, found = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		return true
	})
	return err == nil && errors.Is(found, syscall.EAGAIN)
}
