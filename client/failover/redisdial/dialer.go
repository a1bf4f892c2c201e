package redisdial

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
)

// ErrNoMaster is returned if a dial finds no master in time.
var ErrNoMaster = errors.New("the group has no master")

// Dialer dials the master of a group. It is safe for concurrent use, also by
// several clients.
type Dialer struct {
	src failover.ViewSource

	mu    sync.Mutex // guards the fields below
	conns map[*conn]bool
	// end stops the goroutine that follows the register. It is nil while there are
	// no connections.
	end context.CancelFunc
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
	if opt.DialerRetries == 0 {
		opt.DialerRetries = 1
	}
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
			again = time.After(lookAgain)
		case v.Register.State == failover.Running: // in a switch, the old master disconnects its clients
			nc, err := dial(ctx, "tcp", v.Register.Addr)
			if err == nil {
				if c := d.adopt(nc, reignOf(v)); c != nil {
					return c, nil
				}
				continue // the master has changed in the meantime
			}
			// A timeout says less than an earlier error.
			if failed == nil || !wait.TimedOut(err) && !errors.Is(err, context.Canceled) {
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
