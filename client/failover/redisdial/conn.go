package redisdial

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// errDropped is the error of a dropped connection. It wraps io.EOF, so go-redis
// dials again as after any closed connection.
var errDropped = fmt.Errorf("the group has another master: %w", io.EOF)

// reign identifies the period of one master. If a node is elected again, another
// reign begins.
type reign struct {
	node, addr, runID, replID string
	start                     int64
}

func reignOf(v failover.View) reign {
	r := v.Register
	return reign{r.Node, r.Addr, r.RunID, r.ReplID, r.StartOffset}
}

// ended reports whether the reign r is over in v. An empty view does not end it.
func ended(v failover.View, r reign) bool {
	return v.Epoch != 0 && (!v.Register.Writable() || reignOf(v) != r)
}

// conn is a connection to one master.
type conn struct {
	net.Conn
	d       *Dialer
	reign   reign
	dropped atomic.Bool
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.reason(err)
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.reason(err)
}

// go-redis sets a deadline before each read and write, so these calls may be the
// first to find the connection dropped.

func (c *conn) SetDeadline(t time.Time) error      { return c.reason(c.Conn.SetDeadline(t)) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.reason(c.Conn.SetReadDeadline(t)) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.reason(c.Conn.SetWriteDeadline(t)) }

// reason replaces err with errDropped if the connection was dropped.
func (c *conn) reason(err error) error {
	if err != nil && c.dropped.Load() {
		return errDropped
	}
	return err
}

func (c *conn) Close() error {
	c.d.forget(c)
	return c.Conn.Close()
}

// drop closes the connection at once. It skips the closing message of TLS, since
// the other side may not accept it.
func (c *conn) drop() {
	c.dropped.Store(true)
	c.d.forget(c)
	nc := c.Conn
	if wrapped, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = wrapped.NetConn()
	}
	nc.Close()
}

// NetConn returns the wrapped connection, like tls.Conn.NetConn.
func (c *conn) NetConn() net.Conn { return c.Conn }

// rawConn is a conn with access to its socket. go-redis checks the socket before it
// reuses a pooled connection.
type rawConn struct {
	*conn
	syscall.Conn
}

// adopt registers nc with d. If its master has been replaced, adopt closes nc and
// returns nil.
func (d *Dialer) adopt(nc net.Conn, r reign) net.Conn {
	c := &conn{Conn: nc, d: d, reign: r}
	d.mu.Lock()
	defer d.mu.Unlock()
	// If the register changes after this check, the follow goroutine drops the
	// connection.
	if ended(d.src.View(), r) {
		nc.Close()
		return nil
	}
	d.conns[c] = true
	if d.end == nil {
		ctx, end := context.WithCancel(context.Background())
		d.end = end
		go d.follow(ctx)
	}
	if raw, ok := nc.(syscall.Conn); ok {
		return rawConn{c, raw}
	}
	return c
}

// forget removes a closed connection.
func (d *Dialer) forget(c *conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.conns, c)
	if len(d.conns) == 0 && d.end != nil {
		d.end()
		d.end = nil
	}
}

// follow drops connections to replaced masters, until there are no connections.
func (d *Dialer) follow(ctx context.Context) {
	for {
		changed := d.src.Changed()
		v := d.src.View()
		var old []*conn
		d.mu.Lock()
		for c := range d.conns {
			if ended(v, c.reign) {
				old = append(old, c)
			}
		}
		d.mu.Unlock()
		for _, c := range old {
			c.drop()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
