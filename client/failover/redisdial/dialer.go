package redisdial

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/rediserr"
)

const (
	// defaultTimeout bounds the wait for a master if no option sets a limit. It is
	// go-redis's default for DialTimeout.
	defaultTimeout = 5 * time.Second

	// retryDial is the pause before dialing the same master again. A change of the
	// register ends it early.
	retryDial = 50 * time.Millisecond

	// stalePoll is the interval at which a stale view is checked. There is no
	// notification when it becomes fresh.
	stalePoll = 20 * time.Millisecond
)

// ErrNoMaster is returned if a dial finds no master in time.
var ErrNoMaster = errors.New("the group has no master")

// Dialer dials the master of a group. It is safe for concurrent use, also by
// several clients. It has a goroutine while it has connections, so closing the
// redis.Client is enough.
type Dialer struct {
	src failover.ViewSource

	mu    sync.Mutex // guards the fields below
	conns map[*conn]bool
	// stopFollowing stops the goroutine that follows the register. It is nil while there are
	// no connections.
	stopFollowing context.CancelFunc
}

// New returns a Dialer, which can be used as long as src.
func New(src failover.ViewSource) *Dialer {
	return &Dialer{src: src, conns: make(map[*conn]bool)}
}

// Options returns options for a redis.Client that follows the group. The connection
// settings in base apply to each master: TLSConfig, Dialer, DialTimeout, user names
// and passwords. Addr and Network of base are not used.
func Options(src failover.ViewSource, base *redis.Options) *redis.Options {
	return New(src).Options(base)
}

// Options returns options for a redis.Client that dials through d.
func (d *Dialer) Options(base *redis.Options) *redis.Options {
	var opt redis.Options
	if base != nil {
		opt = *base
	}
	dial := opt.Dialer
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	if opt.TLSConfig != nil {
		dial = overTLS(dial, opt.TLSConfig)
	}
	timeout := opt.DialTimeout
	if timeout <= 0 {
		timeout = defaultTimeout
	}
	opt.Addr = d.src.View().Group
	opt.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return d.dial(ctx, dial)
	}
	// d.dial itself retries when that is useful.
	opt.DialerRetries = cmp.Or(opt.DialerRetries, 1)
	// These notifications are for a service that moves its endpoints. A
	// redis-server rejects the request for them on each connection.
	if opt.MaintNotificationsConfig == nil {
		opt.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	}
	return &opt
}

// dialFunc dials one address.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// overTLS adds TLS to the connections of dial. If cfg has no ServerName, the host
// is used.
func overTLS(dial dialFunc, cfg *tls.Config) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		c := cfg
		if c.ServerName == "" {
			host, _, _ := net.SplitHostPort(addr)
			c = c.Clone()
			c.ServerName = host
		}
		tc := tls.Client(nc, c)
		if err := tc.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, err
		}
		return tc, nil
	}
}

// Dial connects to the master. Without a master, it waits until ctx is done, but
// for at most five seconds. The connection is closed when the group gets another
// master.
func (d *Dialer) Dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	return d.dial(ctx, (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext)
}

func (d *Dialer) dial(ctx context.Context, dial dialFunc) (net.Conn, error) {
	var failed error // error of the last attempt
	for {
		changed := d.src.Changed()
		v := d.src.View()
		var again <-chan time.Time
		switch {
		case !v.Fresh:
			again = time.After(stalePoll)
		case v.Register.State == failover.Running: // in a switch, the old master disconnects its clients
			nc, err := dial(ctx, "tcp", v.Register.Addr)
			if err == nil {
				if c := d.track(nc, masterTermOf(v)); c != nil {
					return c, nil
				}
				continue // the master has changed in the meantime
			}
			// A timeout says less than an earlier error.
			if failed == nil || !rediserr.TimedOut(err) && !errors.Is(err, context.Canceled) {
				failed = err
			}
			again = time.After(retryDial)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return nil, noMaster(d.src.View(), failed, ctx.Err())
		}
	}
}

// noMaster returns the error of a dial that did not succeed in time.
func noMaster(v failover.View, failed, cause error) error {
	why := string(v.Register.State)
	switch {
	case !v.Fresh:
		why = "the store has not responded for too long"
	case v.Epoch == 0:
		why = "there never was one"
	case v.Register.Writable() && failed != nil:
		return fmt.Errorf("redis group %s: master %s: %w", v.Group, v.Register.Node, failed)
	}
	return fmt.Errorf("redis group %s: %w: %s: %w", v.Group, ErrNoMaster, why, cause)
}

// errDropped is the error of a dropped connection. It wraps io.EOF, so go-redis
// dials again as after any closed connection.
var errDropped = fmt.Errorf("the group has another master: %w", io.EOF)

// masterTerm identifies the period of one master. If a node is elected again, another term begins.
type masterTerm struct {
	node, addr, runID, replID string
	start                     int64
}

func masterTermOf(v failover.View) masterTerm {
	r := v.Register
	return masterTerm{r.Node, r.Addr, r.RunID, r.ReplID, r.StartOffset}
}

// termEnded reports whether term is over in v. An empty view does not end it.
func termEnded(v failover.View, term masterTerm) bool {
	return v.Epoch != 0 && (!v.Register.Writable() || masterTermOf(v) != term)
}

// conn is a connection to one master.
type conn struct {
	net.Conn
	d       *Dialer
	term    masterTerm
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

// track registers nc with d. If its master has been replaced, track closes nc and
// returns nil.
func (d *Dialer) track(nc net.Conn, term masterTerm) net.Conn {
	c := &conn{Conn: nc, d: d, term: term}
	d.mu.Lock()
	defer d.mu.Unlock()
	// If the register changes after this check, the follow goroutine drops the
	// connection.
	if termEnded(d.src.View(), term) {
		nc.Close()
		return nil
	}
	d.conns[c] = true
	if d.stopFollowing == nil {
		ctx, stop := context.WithCancel(context.Background())
		d.stopFollowing = stop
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
	if len(d.conns) == 0 && d.stopFollowing != nil {
		d.stopFollowing()
		d.stopFollowing = nil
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
			if termEnded(v, c.term) {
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
