package names

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
)

// Dialer opens connections. A *net.Dialer is one.
type Dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// Dial opens a TCP connection to addr, which is HOST:PORT. The error wraps ECONNREFUSED
// only if all usable addresses of the host refuse, so it still means that no process listens.
func (c *Cache) Dial(ctx context.Context, d Dialer, addr string) (net.Conn, error) {
	host, port, ok := splitName(addr)
	if !ok {
		return d.DialContext(ctx, "tcp", addr)
	}
	c.lookUpSpares(host)
	ips, err := c.Host(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return dialAny(ctx, d, ips, port)
}

// DialOption makes a gRPC client of addr use the cache. It has no effect on an IP address.
func (c *Cache) DialOption(addr string) grpc.DialOption {
	if _, _, ok := splitName(addr); !ok {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return c.Dial(ctx, new(net.Dialer), addr)
	})
}

// Prepare waits until the host of addr has been looked up, so that a Dial with a short
// timeout doesn't spend it on the first lookup. Dial reports the errors.
func (c *Cache) Prepare(ctx context.Context, addr string) {
	if host, _, ok := splitName(addr); ok {
		_, _ = c.Host(ctx, host)
	}
}

// Listen is like net.Listen for TCP. If addr has a name, it prefers an IPv4 address too.
func (c *Cache) Listen(ctx context.Context, addr string) (net.Listener, error) {
	if host, port, ok := splitName(addr); ok {
		ips, err := c.Host(ctx, host)
		if err != nil {
			return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
		}
		first := slices.IndexFunc(ips, func(ip string) bool { return !strings.Contains(ip, ":") })
		addr = net.JoinHostPort(ips[max(first, 0)], port)
	}
	return net.Listen("tcp", addr)
}

// splitName splits an address, and reports whether its host has to be looked up.
func splitName(addr string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return "", "", false
	}
	_, err = netip.ParseAddr(host)
	return host, port, err != nil
}

// dialAny returns the first connection that opens. Some addresses may be silent, because a
// pod was deleted or IPv6 has no route. So each dial starts when the previous one has
// failed or is late, as in RFC 8305.
func dialAny(ctx context.Context, d Dialer, ips []string, port string) (winner net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	for pending := 0; pending > 0 || len(ips) > 0; {
		var late <-chan time.Time
		if len(ips) > 0 {
			addr := net.JoinHostPort(ips[0], port)
			late = time.After(timeSlice(ctx, len(ips)))
			ips = ips[1:]
			pending++
			go func() {
				conn, err := d.DialContext(ctx, "tcp", addr)
				results <- result{conn, err}
			}()
		}
		select {
		case <-late:
		case r := <-results:
			pending--
			switch {
			case r.err == nil && winner == nil:
				winner = r.conn
				ips = nil
				cancel()
			case r.err == nil:
				_ = r.conn.Close()
			case weight(r.err) > weight(err):
				err = r.err
			}
		}
	}
	if winner != nil {
		return winner, nil
	}
	return nil, err
}

// weight ranks the errors of a host's addresses. Dial returns the first of the highest weight.
func weight(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EAFNOSUPPORT):
		return 1 // this machine can't use the address, as with ::1 while IPv6 is off
	case errors.Is(err, syscall.ECONNREFUSED):
		return 2
	}
	return 3 // a process may listen there
}
